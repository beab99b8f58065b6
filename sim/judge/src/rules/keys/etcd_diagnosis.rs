//! Names the cause of a response that contradicts the log: a stale state, one entry that its member did not apply, or one
//! that it should have rejected.

use super::etcd_responses::{deciding_indices, expected, fits, is_explained};
use crate::facts::calls::call_facts::CallFacts;
use crate::facts::etcd::ReplayedLog;
use crate::model::Refusal;
use crate::record::calls::Call;
use crate::record::operations::may_write;
use crate::record::words;
use crate::report::causes::{self, DetailedCause};
use crate::report::findings::CheckFindings;

/// Number of the latest writes that are tried as the cause. Each try replays the log from that write on.
const SUSPECTS_MAX: usize = 100;

/// Number of a member's responses, from the wrong one on, by which a cause is confirmed.
const WITNESSES_MAX: usize = 16;

/// Reports the wrong response to `call`.
pub(crate) fn report(
    indexed: &CallFacts<'_>,
    log: &ReplayedLog<'_>,
    call: &Call<'_>,
    findings: &mut CheckFindings,
) {
    let (first, last) = deciding_indices(log, call).into_inner();
    let expected = match expected(&log.states[last], call) {
        Ok(reply) => words::reply(&reply),
        Err(refusal) => format!("`{}`", refusal.text()),
    };
    let observed = call.reply().map(words::reply);
    let observed = observed.map_or_else(String::new, |it| format!("its response is {it}, and "));
    let mut objection = format!("{observed}at index {last} the log gives {expected}");
    let is_read = log.index_of(call).is_none();
    let stale = (0..first).rfind(|index| is_read && fits(&log.states[*index], call));
    let suspect = find_misapplied(indexed, log, call);
    // A read cannot tell a lost write from one that its member will apply later. The member's next responses can.
    let (cause, index, how) = match (suspect, stale) {
        (Some(index), _) if log.entry(index).is_executed => {
            (causes::LOST_WRITE.into(), index, "has lost")
        }
        (Some(index), _) => (cause_of_applied(log, index), index, "has wrongly applied"),
        (None, Some(index)) => (causes::STALE_READ.into(), index + 1, "answered without"),
        (None, None) => {
            let reached = log.states[first].model.keys().revision();
            let is_low = call.op.is_data() && call.reply().is_some_and(|it| it.revision < reached);
            let cause = causes::WRONG_RESPONSE
                .of_call(call)
                .with_if(is_low, "low-revision");
            return findings.add_call(cause, call, &objection, &[]);
        }
    };
    let entry = log.entry(index);
    let write = match entry.call {
        Some(number) => indexed.calls[&number].to_string(),
        None => entry.op.map(words::describe_op).unwrap_or_default(),
    };
    objection += &format!("; n{} {how} {write}, at index {index}", call.member);
    findings.add_call(cause, call, &objection, entry.call.as_slice());
}

/// Returns the index of the entry whose opposite result best explains the responses of the member of `call`.
fn find_misapplied(
    indexed: &CallFacts<'_>,
    log: &ReplayedLog<'_>,
    call: &Call<'_>,
) -> Option<usize> {
    let later = indexed.calls.values().filter(|other| {
        other.member == call.member
            && other.ended > call.ended
            && is_explained(log, &log.states, other).is_some()
    });
    let witnesses: Vec<&Call<'_>> = later.take(WITNESSES_MAX).collect();
    let last_index = |call: &Call<'_>| *deciding_indices(log, call).end();
    let end = witnesses
        .iter()
        .chain([&call])
        .map(|it| last_index(it))
        .max()?;
    let score = |states: &[_]| {
        let explained = |other: &&&Call<'_>| is_explained(log, states, other) == Some(true);
        witnesses.iter().filter(explained).count()
    };
    let entries = log.entries().rev();
    let suspects = entries
        .filter(|(index, entry)| *index <= last_index(call) && entry.op.is_some_and(may_write));
    let (mut states, mut best) = (log.states.clone(), None);
    let unchanged = score(&states);
    // The suspects come in descending order, so each replay overwrites all that the previous one has changed.
    for (suspect, _) in suspects.take(SUSPECTS_MAX) {
        for index in suspect..=end {
            let (entry, mut state) = (log.entry(index), states[index - 1].clone());
            if let Some(op) = entry.op.filter(|_| entry.is_executed != (index == suspect)) {
                state.perform(op);
            }
            states[index] = state;
        }
        if is_explained(log, &states, call) == Some(true) {
            best = best.max(Some((score(&states), suspect)));
        }
    }
    best.filter(|(score, _)| *score >= unchanged)
        .map(|(_, index)| index)
}

/// Returns the cause to report if a member has applied the entry at `index`, which it should have rejected.
fn cause_of_applied(log: &ReplayedLog<'_>, index: usize) -> DetailedCause {
    let entry = log.entry(index);
    let state = &log.states[index - 1];
    let missing = (entry.op).and_then(|op| state.missing_permission(&entry.committed.user, op));
    match (entry.refusal, missing) {
        // A missing check has the same cause whether or not the caller got its response.
        (Some(Refusal::PermissionDenied), Some(missing)) => missing.cause.into(),
        (Some(Refusal::Compacted | Refusal::FutureRevision), _) => {
            causes::REJECTED_WRITE_APPLIED.with("unreadable-revision")
        }
        _ => causes::REJECTED_WRITE_APPLIED.into(),
    }
}
