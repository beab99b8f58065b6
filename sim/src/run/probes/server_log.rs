//! Checks the members' log after the run (P27).

use crate::run::context::RunContext;
use crate::run::credentials::key_files::ExpectedKeyLogLines;
use crate::run::credentials::password::PASSWORD_MARKER;
use crate::support::captured_log::{CapturedLog, LogLine};
use gatehouse_judge::property::Property;
use gatehouse_judge::record::{Event as HistoryEvent, HistoryEventKind};
use gatehouse_judge::verdict::Verdict;
use std::collections::BTreeMap;

/// Checks the captured lines against the events of the run, the tokens that its clients got, and the lines that
/// its JWT key files require. Returns the first violation.
pub(in crate::run) fn check(log: &CapturedLog, context: &RunContext) -> Option<Verdict> {
    let (lines, recorder) = (log.lines(), &context.recorder);
    let keys = context.cluster.jwt_keys().expected_log_lines();
    let sentence = first_secret(&lines, &recorder.tokens())
        .or_else(|| recorder.with_events(|events| first_wrong_user(&lines, events)))
        .or_else(|| missing_key_lines(&lines, keys))?;
    Some(Verdict::violation(Property::P27, sentence))
}

fn first_secret(lines: &[LogLine], tokens: &[String]) -> Option<String> {
    let markers = [
        (PASSWORD_MARKER, "a password"),
        ("$2a$", "a password hash"),
        ("$2b$", "a password hash"),
    ];
    let tokens = tokens.iter().map(|token| (token.as_str(), "a token"));
    let secrets: Vec<_> = markers.into_iter().chain(tokens).collect();
    let mut fields = lines.iter().flat_map(|line| &line.fields);
    fields.find_map(|(name, value)| {
        let (_, kind) = secrets
            .iter()
            .find(|(secret, _)| value.len() >= secret.len() && value.contains(secret))?;
        Some(format!("a member logged {kind} in the field \"{name}\""))
    })
}

/// Finds a call whose log line names another user than its raft log entry.
fn first_wrong_user(lines: &[LogLine], events: &[HistoryEvent]) -> Option<String> {
    let (mut calls, mut users) = (BTreeMap::new(), BTreeMap::new());
    for event in events {
        match &event.what {
            HistoryEventKind::Proposed {
                call, request_id, ..
            } => drop(calls.insert(*request_id, *call)),
            HistoryEventKind::Applied(entry) if !entry.user.is_empty() => {
                users.extend(
                    calls
                        .get(&entry.request_id)
                        .map(|call| (*call, entry.user.as_str())),
                );
            }
            _ => {}
        }
    }
    let mut call_lines = lines
        .iter()
        .filter(|line| line.fields.contains_key("rpc") && line.fields.contains_key("user"));
    call_lines.find_map(|line| {
        let (call, logged) = (line.field("request_id").parse().ok()?, line.field("user"));
        let user = users.get(&call).filter(|user| **user != logged)?;
        Some(format!(
            "call {call} was made by {user}, but its log line names the user \"{logged}\""
        ))
    })
}

fn missing_key_lines(lines: &[LogLine], expected: ExpectedKeyLogLines) -> Option<String> {
    let minimums = [
        ("loaded the JWT keys", u64::from(expected.has_key_files)),
        ("reloaded the JWT keys", expected.reloads),
        ("skipped a key of the JWKS file", expected.skipped_keys),
    ];
    minimums.into_iter().find_map(|(message, minimum)| {
        let count = lines
            .iter()
            .filter(|line| line.field("message") == message)
            .count() as u64;
        (count < minimum).then(|| {
            format!("the members logged \"{message}\" {count} times instead of at least {minimum}")
        })
    })
}
