//! Log-based checker: verifies that each decision which the members recorded is correct at its position in the log.
//!
//! Each stage depends only on earlier ones:
//!
//! 1. [`evidence`] indexes the history and checks that it is consistent.
//! 2. [`replay`] runs the model over the agreed log, checks every entry and returns the resulting [`pass`].
//! 3. At each replayed state, [`views`], [`windows`] and [`watches`] check responses that have no log entry, [`queues`]
//!    checks lock holders, and [`observers`] checks election observers.
//! 4. [`member_status`] checks the members' reports about themselves.
//! 5. The last checks need the complete replay. [`lifetimes`] checks the expiry of simple tokens in virtual time,
//!    [`expiry`] that of JWTs on the members' clocks, and [`lease_times`] that of leases. [`staleness`] measures how
//!    long revocations took. [`retention`] checks automatic compaction. [`local`] looks for another index that explains
//!    a mismatched serializable read.
//!
//! [`blame`] determines the violated property. All checks report to [`findings`], which keeps the earliest finding in
//! history order. [`state_shown`] adds the state around a violation to the verdict.

mod blame;
mod calm;
mod evidence;
mod expiry;
mod findings;
mod lease_times;
mod lifetimes;
mod local;
mod member_status;
mod observers;
mod pass;
mod queues;
mod replay;
mod retention;
mod staleness;
mod state_shown;
#[cfg(test)]
mod statistics;
mod views;
mod watches;
mod windows;

#[cfg(test)]
mod tests;

pub use staleness::Staleness;
#[cfg(test)]
pub(crate) use statistics::{Counts, count};

use crate::record::History;
use crate::verdict::{Verdict, VerdictKind};
use evidence::{Evidence, Run};
use findings::Findings;
use observers::Observers;
use queues::Queues;
use views::Views;
use watches::Watches;
use windows::Windows;

/// A well-formed history together with its calls, ready to be checked.
pub(crate) struct Case<'h> {
    history: &'h History,
    run: Run<'h>,
}

impl<'h> Case<'h> {
    /// Assembles the history's events into calls.
    ///
    /// # Errors
    /// Returns an `Undecided` verdict if the history is inconsistent or incomplete.
    pub(crate) fn open(history: &'h History) -> Result<Case<'h>, Verdict> {
        match Run::read(history) {
            Ok(run) => Ok(Case { history, run }),
            Err(defect) => Err(findings::undecided(defect, Vec::new())),
        }
    }

    /// Checks the history against the members' records. Returns the verdict and the staleness of revocations.
    pub(crate) fn judge(&self) -> (Verdict, Staleness) {
        let mut findings = Findings::default();
        let evidence = Evidence::gather(self.history, &self.run, &mut findings);
        let mut windows = Windows::of(&evidence, &mut findings);
        let mut views = Views::of(&evidence, &mut findings);
        let mut watches = Watches::of(&evidence);
        let mut queues = Queues::of(&evidence);
        let mut observers = Observers::of(&evidence);
        let pass = replay::replay(&evidence, &mut findings, |pass, indices, findings| {
            views.look(pass, indices.clone(), findings);
            windows.look(pass, indices.clone(), findings);
            watches.look(pass, indices.clone());
            observers.look(pass, indices.clone());
            queues.look(pass, indices, findings);
        });
        views.give_up(&pass, &mut findings);
        watches.settle(&pass, &mut findings);
        observers.settle(&pass, &mut findings);
        member_status::check(&evidence, &mut findings);
        lifetimes::check(&pass, pass.uses.iter().chain(&views.uses), &mut findings);
        expiry::check(&pass, pass.uses.iter().chain(&views.uses), &mut findings);
        lease_times::check(&pass, &mut findings);
        retention::check(&pass, &mut findings);
        let staleness = staleness::measure(&evidence, &views.stale, &mut findings);
        local::settle(&evidence, views.suspects, &mut findings);
        let mut verdict = findings.verdict();
        if verdict.kind == VerdictKind::Violation {
            let at = state_shown::around(&evidence, &verdict.calls);
            verdict.explanation.extend(at);
        }
        (verdict, staleness)
    }
}
