//! Result of replaying one entry.

use crate::checker::evidence::{Call, Entry, describe};
use crate::checker::findings::Findings;

/// Result of replaying one entry. An error stops the replay.
pub(super) type Step = Result<(), Diverged>;

/// Error that stops the replay because the model no longer matches the cluster. The cause has already been reported.
#[derive(Debug)]
pub(super) struct Diverged;

/// Reports as undecided a decision that the model does not know, or that this kind of entry cannot have.
pub(super) fn strange(findings: &mut Findings, entry: &Entry<'_>, call: &Call<'_>) -> Diverged {
    let decision = entry.applied.decision.escape_debug();
    let sentence = format!(
        "{} was decided as `{decision}` at index {}, which the model does not know",
        describe::call(call),
        entry.applied.index
    );
    findings.doubt(entry.seen.event, sentence, vec![call.number]);
    Diverged
}
