//! Result of replaying one log entry.

use crate::checker::evidence::{AgreedLogEntry, ClientCall, describe};
use crate::checker::findings::CheckFindings;

/// Result of replaying one log entry. An error stops the replay.
pub(super) type ReplayResult = Result<(), ModelDivergence>;

/// Error that stops the replay because the model no longer matches the cluster. The cause has already been reported.
#[derive(Debug)]
pub(super) struct ModelDivergence;

/// Records an `Undecided` finding because the members reported a result for `entry` that the model does not know, or
/// that this kind of log entry cannot have.
pub(super) fn report_unknown_decision(
    findings: &mut CheckFindings,
    entry: &AgreedLogEntry<'_>,
    call: &ClientCall<'_>,
) -> ModelDivergence {
    let decision = entry.applied.decision.escape_debug();
    let sentence = format!(
        "{} had the result `{decision}` at index {}, which the model does not know",
        describe::call(call),
        entry.applied.index
    );
    findings.undecided(entry.first_applied.event, sentence, vec![call.number]);
    ModelDivergence
}
