//! Checks the single responses on a watch stream of Gatehouse, and that its client can resume it.

use super::{events, old_compactions, streams};
use crate::facts::gatehouse::ClientCall;
use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::model::{Keyspace, Refusal};
use crate::property::Property;
use crate::record::{WatchResponse, words};

/// Checks the single responses on the stream of `call`, and returns the problem.
pub(super) fn check_stream(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    states: &[&Keyspace],
    responses: &[WatchResponse],
) -> Option<String> {
    let (keys, watch) = (pass.model.keys(), call.op.as_watch()?);
    // By the middle of its time, the client has cancelled the twins and has requested progress.
    let middle_us = call
        .sent_us
        .saturating_add(watch.for_ms.saturating_mul(500))
        .max(call.last_served_us);
    let response = pass.evidence.deadlines.response_to(call);
    let is_due =
        response.due(middle_us) < call.ended_us && response.is_calm(call.sent_us, call.ended_us);
    // `docs/auth.md`: the watch "names the oldest revision that is available". After an old compaction, that is the next one.
    if let Some((detail, problem)) = streams::check(states, responses, is_due)
        && !(detail == "compact-revision"
            && old_compactions::may_follow(pass.evidence, u64::MAX, call))
    {
        return Some(problem);
    }
    // A watch that waits for a future revision gets no response.
    if is_due
        && watch.options.progress
        && watch.start_revision <= call.reply()?.revision
        && !streams::answers_progress_request(responses)
    {
        return Some("had no response to its progress requests".to_owned());
    }
    streams::twins(responses, &events::expected(keys, watch, 1)).find_map(|(created, received)| {
        let first = events::first_revision(watch, created.revision);
        let wrong = events::first_wrong(
            received.iter().collect(),
            &events::expected(keys, watch, first),
        )?;
        (!old_compactions::precedes(pass.evidence, first, call))
            .then(|| format!("had a twin with the ID {} that {wrong}", created.watch_id))
    })
}

/// Checks that the client can resume a watch that has ended for a reason which a new login can cure.
pub(super) fn check_resumable(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    responses: &[WatchResponse],
) -> Option<(Property, String)> {
    let is_cured = |cause: &Refusal| match cause {
        Refusal::InvalidToken => pass.evidence.history.header.resumes_after_login,
        cause => *cause == Refusal::UserEmpty,
    };
    let cause = Refusal::from_message(call.stream_error()?).filter(is_cured)?;
    let mut own = responses
        .iter()
        .filter(|it| !it.created && it.watch_id <= 0);
    if cause == Refusal::InvalidToken && own.clone().any(|it| it.canceled) {
        let problem =
            "was cancelled for its invalid token, so its client would not log in and resume it";
        return Some((Property::P13, problem.to_owned()));
    }
    // Without a response, the client resumes the watch at the revision of its creation.
    let (watch, created) = (call.op.as_watch()?, call.reply()?.revision);
    if watch.start_revision != 0 || own.next().is_some() {
        return None;
    }
    let changes = events::expected(pass.model.keys(), watch, created);
    let earlier = words::change(changes.first().filter(|it| it.revision == created)?);
    let problem = format!(
        "ended without a progress notification, so its client would resume it with {earlier}"
    );
    Some((Property::P11, problem))
}
