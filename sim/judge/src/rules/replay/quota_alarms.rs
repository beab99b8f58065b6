//! Checks that a member raises NOSPACE only for a write that is permitted at the alarm's position in the log (P2).

use crate::facts::evidence::pass::RaftLogReplayState;
use crate::facts::evidence::{AgreedLogEntry, ClientCall};
use crate::finding::Subjects;
use crate::model::{Refusal, adds_data};
use crate::property::Property;
use crate::record::Outcome;
use crate::report::coverage::Rule;
use crate::report::findings::CheckFindings;

/// Checks the alarm `entry` of `member`. The model has the state before it.
pub(super) fn check(
    pass: &RaftLogReplayState<'_>,
    entry: &AgreedLogEntry<'_>,
    member: u64,
    findings: &mut CheckFindings,
) {
    let (index, event) = (entry.applied.index, entry.first_applied.event);
    let may_be_cause = |call: &&ClientCall<'_>| {
        let is_rejected = match call.known_outcome() {
            Some((_, Outcome::Refused { message, .. })) => {
                Refusal::from_message(message) == Some(Refusal::NoSpace)
            }
            outcome => outcome.is_none(),
        };
        call.member == member
            && call.sent < event
            && !call.proposed
            && is_rejected
            && (adds_data(call.op) || call.op.place().is_some())
    };
    let causes = Vec::from_iter(pass.evidence.run.calls.values().filter(may_be_cause));
    // The token of a call in progress may expire.
    let is_permitted = |call: &&ClientCall<'_>| {
        let decision = pass.model.decide(call.caller().waiting(), call.op);
        !matches!(
            decision,
            Err(Refusal::UserEmpty | Refusal::InvalidToken | Refusal::PermissionDenied)
        )
    };
    findings.coverage.count(Rule::QuotaAlarm, true);
    if !causes.iter().any(is_permitted) {
        let reason = match causes.last() {
            Some(call) => format!("{} was no longer permitted there", ***call),
            None => "it had rejected no write".to_owned(),
        };
        let sentence = format!("n{member} raised the alarm NOSPACE at index {index}, but {reason}");
        let subjects =
            Subjects::at(&[member], Some(index)).with_calls(causes.last().map(|call| call.number));
        findings.violation(event, Property::P2, &sentence, subjects);
    }
}
