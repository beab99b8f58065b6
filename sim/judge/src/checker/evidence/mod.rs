//! Indexes a history and runs the checks that need no model.
//!
//! [`run`] assembles events into calls, [`log`] merges the members' records into one agreed log, [`bounds`] checks each
//! call's log position against real-time order, and [`applied_indices`] tracks each member's applied index. Contradictions
//! between these, and responses without a log entry or view, are reported here.

mod applied_indices;
mod bounds;
mod decision_records;
pub(crate) mod describe;
mod log;
mod probes;
mod run;
mod snapshots;
mod stalls;

pub(crate) use applied_indices::AppliedIndices;
pub(crate) use bounds::{IndexWindow, RealTimeBounds, log_position};
pub(crate) use log::{AgreedEntry, AgreedLog, INTERNAL_KINDS};
pub(crate) use run::{ClientCall, EventPosition, RunCalls};

use crate::checker::findings::Findings;
use crate::clocks::MemberClocks;
use crate::record::{History, Op, TokenRules};

/// The calls, agreed log, real-time bounds and clocks of a run. All checks share this read-only data.
#[derive(Debug)]
pub(crate) struct RunEvidence<'h> {
    pub(crate) history: &'h History,
    pub(crate) run: &'h RunCalls<'h>,
    pub(crate) log: AgreedLog<'h>,
    pub(crate) bounds: RealTimeBounds,
    pub(crate) applied_indices: AppliedIndices,
    pub(crate) clocks: MemberClocks,
}

impl<'h> RunEvidence<'h> {
    /// Indexes the history and reports inconsistencies to `findings`.
    pub(crate) fn gather(
        history: &'h History,
        run: &'h RunCalls<'h>,
        findings: &mut Findings,
    ) -> RunEvidence<'h> {
        let log = AgreedLog::merge(history, run, findings);
        let bounds = RealTimeBounds::sweep(history, run, &log, findings);
        decision_records::check(run, &log, findings);
        probes::check(history, &log, findings);
        snapshots::check(history, &log, findings);
        let applied_indices = AppliedIndices::of(history);
        stalls::check(history, run, &log, &applied_indices, findings);
        RunEvidence {
            history,
            run,
            log,
            bounds,
            applied_indices,
            clocks: MemberClocks::of(&history.events),
        }
    }

    /// Returns the token TTL and the limits on the number of tokens.
    pub(crate) fn token_rules(&self) -> TokenRules {
        self.history.header.tokens
    }

    /// Returns the index of the view that served `call`, if the state at that index determines the expected response.
    pub(crate) fn view_index(&self, call: &ClientCall<'_>) -> Option<u64> {
        if self.log.deciding_entry(call.number).is_some() || matches!(call.op, Op::Login { .. }) {
            return None;
        }
        let decided_there = call.reveals_state() && (call.is_read() || !call.is_ok());
        decided_there.then_some(call.served?.index)
    }
}
