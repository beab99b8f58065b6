//! Result of replaying one log entry.

use crate::facts::gatehouse::{AgreedLogEntry, ClientCall, describe};
use crate::report::findings::CheckFindings;

/// Result of replaying one log entry. An error stops the replay.
pub(super) type ReplayResult = Result<(), ModelDivergence>;

/// Error that stops the replay of the raft log, because the reference model's state no longer matches the cluster's
/// state. The code that returns this error has already reported the cause.
#[derive(Debug)]
pub(super) struct ModelDivergence;

/// Reports that the checker cannot interpret the result that the members recorded for `entry`. Either the reference
/// model does not know this result, or this kind of log entry cannot have it. The report makes the verdict `Undecided`
/// unless a violation is found.
pub(super) fn report_unknown_decision(
    findings: &mut CheckFindings,
    entry: &AgreedLogEntry<'_>,
    call: &ClientCall<'_>,
) -> ModelDivergence {
    let decision = entry.applied.decision.escape_debug();
    let sentence = format!(
        "{} had the result `{decision}` at index {}, but the checker's reference model does not know this result",
        describe::call(call),
        entry.applied.index
    );
    findings.undecided(entry.first_applied.event, sentence, vec![call.number]);
    ModelDivergence
}
