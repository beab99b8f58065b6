//! Indexes a history and runs the checks that need no model.
//!
//! [`run`] assembles events into calls, [`log`] merges the members' records into one agreed log, [`bounds`] checks each
//! call's log position against real-time order, and [`reach`] tracks each member's applied index. Contradictions
//! between these, and responses without a log entry or view, are reported here.

mod backing;
mod bounds;
pub(crate) mod describe;
mod log;
mod probes;
mod reach;
mod run;
mod snapshots;
mod standstill;

pub(crate) use bounds::{Bounds, Window, place};
pub(crate) use log::{Entry, Log, OWN_KINDS};
pub(crate) use reach::Reach;
pub(crate) use run::{Call, Moment, Run};

use crate::checker::findings::Findings;
use crate::clocks::Clocks;
use crate::record::{History, Op, TokenRules};

/// The calls, agreed log, real-time bounds and clocks of a run. All checks share this read-only data.
#[derive(Debug)]
pub(crate) struct Evidence<'h> {
    pub(crate) history: &'h History,
    pub(crate) run: &'h Run<'h>,
    pub(crate) log: Log<'h>,
    pub(crate) bounds: Bounds,
    pub(crate) reach: Reach,
    pub(crate) clocks: Clocks,
}

impl<'h> Evidence<'h> {
    /// Indexes the history and reports inconsistencies to `findings`.
    pub(crate) fn gather(
        history: &'h History,
        run: &'h Run<'h>,
        findings: &mut Findings,
    ) -> Evidence<'h> {
        let log = Log::agree(history, run, findings);
        let bounds = Bounds::sweep(history, run, &log, findings);
        backing::check(run, &log, findings);
        probes::check(history, &log, findings);
        snapshots::check(history, &log, findings);
        let reach = Reach::of(history);
        standstill::check(history, run, &log, &reach, findings);
        Evidence {
            history,
            run,
            log,
            bounds,
            reach,
            clocks: Clocks::of(&history.events),
        }
    }

    /// Returns the token TTL and the limits on the number of tokens.
    pub(crate) fn rules(&self) -> TokenRules {
        self.history.header.tokens
    }

    /// Returns the index of the view that served `call`, if the state at that index determines the expected response.
    pub(crate) fn view(&self, call: &Call<'_>) -> Option<u64> {
        if self.log.decisive(call.number).is_some() || matches!(call.op, Op::Login { .. }) {
            return None;
        }
        let decided_there = call.tells_of_state() && (call.is_read() || !call.is_ok());
        decided_there.then_some(call.served?.index)
    }
}
