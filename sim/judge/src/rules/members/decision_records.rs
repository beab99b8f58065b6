//! Checks that every successful call has either a log entry or a record of the state from which it was served, and that
//! no member retries a call endlessly.

use crate::facts::gatehouse::{ClientCall, GatehouseFacts, describe};
use crate::property::Property;
use crate::record::Op;
use crate::record::operations::is_read;
use crate::report::findings::CheckFindings;

/// Maximum number of times that a member may evaluate one call against its current state. A higher count indicates an
/// endless retry loop.
///
/// Most calls are evaluated only once. A member may retry a login, but gives up after this many attempts.
const EVALUATIONS_MAX: u64 = 8;

/// Checks that the history records where each successful call was decided. The call must have a log entry, or a member
/// must have recorded the state from which it served the call.
///
/// The function also checks that no member evaluated a call more than `EVALUATIONS_MAX` times.
pub(crate) fn check(evidence: &GatehouseFacts<'_>, findings: &mut CheckFindings) {
    for call in evidence.run.calls.values() {
        if call.evaluations > EVALUATIONS_MAX {
            let sentence = format!(
                "{} was evaluated {} times on n{}; the member appears to be in an endless retry loop",
                describe::call(call),
                call.evaluations,
                call.member
            );
            let detected_at = call.returned().map_or(call.invoked(), |(end, _)| end);
            findings.violation(
                detected_at.event,
                Property::P17,
                &sentence,
                vec![call.number],
            );
        } else if call.is_ok() {
            check_call(call, evidence, findings);
        }
    }
}

fn check_call(call: &ClientCall<'_>, evidence: &GatehouseFacts<'_>, findings: &mut CheckFindings) {
    let Some((end, _)) = call.returned() else {
        return;
    };
    let calls = vec![call.number];
    match evidence.log.deciding_entry(call.number) {
        Some(entry) if entry.first_applied > end => {
            let sentence = format!(
                "{} was answered at {}, before any member had applied it",
                describe::call(call),
                describe::time(end)
            );
            findings.violation(end.event, Property::Lin, &sentence, calls);
        }
        Some(_) => {} // The replay checks the response.
        None if is_read(call.op) && call.served.is_some() => {}
        // A health check reveals no state.
        None if matches!(call.op, Op::Health { .. }) => {}
        // A member executes a Lock or Election call as several raft proposals. The history records each of them as a
        // separate call.
        None if call.op.place().is_some() => {}
        // A history with limits records every proposal.
        None if call.proposed || !is_read(call.op) && evidence.history.header.limits.is_some() => {
            let sentence = format!(
                "{} was acknowledged at {}, but no member ever applied it",
                describe::call(call),
                describe::time(end)
            );
            findings.violation(end.event, Property::P11, &sentence, calls);
        }
        None => {
            let sentence = format!(
                "the history does not record where {} was decided: it has no log entry, and no member recorded serving it",
                describe::call(call)
            );
            findings.undecided(end.event, sentence, calls);
        }
    }
}
