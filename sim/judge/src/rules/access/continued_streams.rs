//! Checks that a RangeStream or a backup gets no further chunk once its member has made a revocation visible (P13).
//! `docs/auth.md`: such a call "ends when the member applies the change".
//!
//! A history shows the time of a chunk only if the plan holds the call before it.

use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::facts::gatehouse::{GatehouseFacts, describe};
use crate::facts::timeline::events;
use crate::finding::Subjects;
use crate::model::WatcherIdentity;
use crate::property::Property;
use crate::record::{CallStage, HistoryEventKind, Op};
use crate::report::findings::CheckFindings;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// The successful calls that have such a chunk, by number.
pub(crate) struct ContinuedStreamChecker(BTreeMap<u64, ContinuedStream>);

#[derive(Default)]
struct ContinuedStream {
    /// Number of the event after which the member read the last such chunk.
    event: usize,
    /// The caller, once the replay has reached the state that answered the call. A backup of `root` has none.
    caller: Option<WatcherIdentity>,
    /// Log index from which no state that the member reached during the call permits it.
    denied_since: Option<u64>,
}

impl ContinuedStreamChecker {
    pub(crate) fn of(evidence: &GatehouseFacts<'_>) -> ContinuedStreamChecker {
        let mut streams = BTreeMap::<u64, ContinuedStream>::new();
        for (at, what) in events(evidence.history) {
            if let HistoryEventKind::Stage { call, stage, .. } = what
                && *stage == CallStage::Streaming
                && evidence.run.calls.get(call).is_some_and(|it| it.is_ok())
            {
                streams.entry(*call).or_default().event = at.event;
            }
        }
        ContinuedStreamChecker(streams)
    }

    /// `indices` are the log indices that have the state in `pass.model`.
    pub(crate) fn visit_state(
        &mut self,
        pass: &RaftLogReplayState<'_>,
        indices: RangeInclusive<u64>,
    ) {
        let (run, accounts) = (pass.evidence.run, pass.model.accounts());
        for (number, stream) in &mut self.0 {
            let call = run.call(*number);
            let runs_to_end = matches!(call.op, Op::Snapshot {})
                && accounts.is_enabled()
                && accounts.is_admin(run.user_of(call));
            if indices.contains(&call.last_served_index) && !runs_to_end {
                stream.caller = Some(pass.model.watcher(call.caller()));
            }
            if let Some(caller) = &stream.caller
                && *indices.start() <= pass.evidence.applied_indices.max_during(call)
            {
                let is_denied = pass.model.check_watch(caller, call.op).is_err();
                stream.denied_since =
                    is_denied.then(|| stream.denied_since.unwrap_or(*indices.start()));
            }
        }
    }

    pub(crate) fn finish(&self, evidence: &GatehouseFacts<'_>, findings: &mut CheckFindings) {
        for (number, stream) in &self.0 {
            let (call, applied) = (evidence.run.call(*number), &evidence.applied_indices);
            if let Some(index) = stream.denied_since
                && let Some(visible) =
                    applied.first_published_beyond(call.member, index.saturating_sub(1))
                && visible.event < stream.event
            {
                let sentence = format!(
                    "{} got a further chunk after n{} had applied the loss of its access at index {index}",
                    describe::call(call),
                    call.member
                );
                let subjects = Subjects::at(&[], Some(index)).with_calls([*number]);
                findings.violation(call.ended, Property::P13, &sentence, subjects);
            }
        }
    }
}
