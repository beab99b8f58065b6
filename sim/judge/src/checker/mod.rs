//! Log-based checker: verifies that each decision which the members recorded is correct at its position in the log.
//!
//! Each stage depends only on earlier ones:
//!
//! 1. [`evidence`] indexes the history and checks that it is consistent.
//! 2. [`replay`] runs the model over the agreed log, checks every entry and returns the resulting [`pass`].
//! 3. At each replayed state, [`view_reads`], [`rejections`] and [`watches`] check responses that have no log entry, [`queues`]
//!    checks lock holders, and [`observers`] checks election observers.
//! 4. [`member_status`] checks the members' reports about themselves.
//! 5. The last checks need the complete replay. [`token_lifetimes`] checks the expiry of simple tokens in virtual time,
//!    [`jwt_expiry`] that of JWTs on the members' clocks, and [`lease_expiry`] that of leases. [`staleness`] measures how
//!    long revocations took. [`retention`] checks automatic compaction. [`serializable_reads`] looks for another index that explains
//!    a mismatched serializable read.
//!
//! [`attribution`] determines the violated property. All checks report to [`findings`], which keeps the earliest finding in
//! history order. [`state_summary`] adds the state around a violation to the verdict.

mod attribution;
mod disturbances;
mod evidence;
mod findings;
mod jwt_expiry;
mod lease_expiry;
mod member_status;
mod observers;
mod pass;
mod queues;
mod rejections;
mod replay;
mod retention;
mod serializable_reads;
mod staleness;
mod state_summary;
#[cfg(test)]
mod statistics;
mod token_lifetimes;
mod view_reads;
mod watches;

#[cfg(test)]
mod tests;

pub use staleness::Staleness;
#[cfg(test)]
pub(crate) use statistics::{CallCounts, count};

use crate::record::History;
use crate::verdict::{Verdict, VerdictKind};
use evidence::{RunCalls, RunEvidence};
use findings::Findings;
use observers::ObserverChecker;
use queues::QueueChecker;
use rejections::RejectionChecker;
use view_reads::ViewReadChecker;
use watches::WatchChecker;

/// A well-formed history together with its calls, ready to be checked.
pub(crate) struct ParsedHistory<'h> {
    history: &'h History,
    run: RunCalls<'h>,
}

impl<'h> ParsedHistory<'h> {
    /// Assembles the history's events into calls.
    ///
    /// # Errors
    /// Returns an `Undecided` verdict if the history is inconsistent or incomplete.
    pub(crate) fn parse(history: &'h History) -> Result<ParsedHistory<'h>, Verdict> {
        match RunCalls::read(history) {
            Ok(run) => Ok(ParsedHistory { history, run }),
            Err(defect) => Err(findings::undecided(defect, Vec::new())),
        }
    }

    /// Checks the history against the members' records. Returns the verdict and the staleness of revocations.
    pub(crate) fn check(&self) -> (Verdict, Staleness) {
        let mut findings = Findings::default();
        let evidence = RunEvidence::gather(self.history, &self.run, &mut findings);
        let mut rejections = RejectionChecker::of(&evidence, &mut findings);
        let mut view_reads = ViewReadChecker::of(&evidence, &mut findings);
        let mut watches = WatchChecker::of(&evidence);
        let mut queues = QueueChecker::of(&evidence);
        let mut observers = ObserverChecker::of(&evidence);
        let pass = replay::replay(&evidence, &mut findings, |pass, indices, findings| {
            view_reads.visit_state(pass, indices.clone(), findings);
            rejections.visit_state(pass, indices.clone(), findings);
            watches.visit_state(pass, indices.clone());
            observers.visit_state(pass, indices.clone());
            queues.visit_state(pass, indices, findings);
        });
        view_reads.finish(&pass, &mut findings);
        watches.finish(&pass, &mut findings);
        observers.finish(&pass, &mut findings);
        member_status::check(&evidence, &mut findings);
        token_lifetimes::check(
            &pass,
            pass.uses.iter().chain(&view_reads.uses),
            &mut findings,
        );
        jwt_expiry::check(
            &pass,
            pass.uses.iter().chain(&view_reads.uses),
            &mut findings,
        );
        lease_expiry::check(&pass, &mut findings);
        retention::check(&pass, &mut findings);
        let staleness = staleness::measure(&evidence, &view_reads.stale, &mut findings);
        serializable_reads::recheck(&evidence, view_reads.mismatches, &mut findings);
        let mut verdict = findings.verdict();
        if verdict.kind == VerdictKind::Violation {
            let at = state_summary::around(&evidence, &verdict.calls);
            verdict.explanation.extend(at);
        }
        (verdict, staleness)
    }
}
