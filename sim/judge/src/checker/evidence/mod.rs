//! What a history tells before any rule is asked: [`run`] makes calls of events, [`log`] joins the members' records into one
//! agreed log, [`bounds`] holds every call's place in that log against real time, and [`reach`] knows how far each member was.
//! Where these contradict each other, or an answer has nothing behind it, no model is needed to say so.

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

/// All that is known of a run, for those who judge it. Nobody changes it.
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
    /// Puts together what the history tells, and reports what does not fit.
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

    /// How long tokens live, and how many there may be.
    pub(crate) fn rules(&self) -> TokenRules {
        self.history.header.tokens
    }

    /// The index from whose view a call was answered, if the state there says what the answer must be.
    pub(crate) fn view(&self, call: &Call<'_>) -> Option<u64> {
        if self.log.decisive(call.number).is_some() || matches!(call.op, Op::Login { .. }) {
            return None;
        }
        let decided_there = call.tells_of_state() && (call.is_read() || !call.is_ok());
        decided_there.then_some(call.served?.index)
    }
}
