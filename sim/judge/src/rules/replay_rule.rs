//! The interface of the rules that need the model's state during the replay of Gatehouse's log.

use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::report::findings::CheckFindings;
use std::ops::RangeInclusive;

/// A rule that checks responses without a log entry, such as reads and watch events.
pub(crate) trait ReplayRule {
    /// Visits one state of the model, which the cluster had at the log `indices`.
    fn visit_state(
        &mut self,
        pass: &RaftLogReplayState<'_>,
        indices: RangeInclusive<u64>,
        findings: &mut CheckFindings,
    );

    /// Runs after the last state.
    fn finish(&mut self, _: &RaftLogReplayState<'_>, _: &mut CheckFindings) {}
}
