//! Judges by what members recorded: whether every decision was right where it stands in their log.
//!
//! Each stage knows only those before it. [`evidence`] says what happened and whether that fits together. [`replay`] steps a
//! model through the agreed log, holds every entry against it, and gives the [`pass`] that it made; at each state on its way
//! [`views`], [`windows`] and [`watches`] look at what was answered there without an entry, [`queues`] at who has which lock, and [`observers`] at what observers of elections hear. [`member_status`] checks what members say about themselves. What needs the whole pass comes
//! last: [`lifetimes`] holds the tokens' ages against virtual time, [`expiry`] those of signed tokens against the clocks of members, [`lease_times`] those of leases, [`staleness`] measures
//! how long revocations took, [`retention`] what the cluster forgets by itself, [`local`] looks for another index behind local reads that do not fit. [`blame`] names the property. What each finds goes
//! to [`findings`], and the earliest in the history's own order wins; [`state_shown`] adds the state around it.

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

/// A history whose calls are known, so that it can be judged.
pub(crate) struct Case<'h> {
    history: &'h History,
    run: Run<'h>,
}

impl<'h> Case<'h> {
    /// Makes calls of the history's events.
    ///
    /// # Errors
    /// The verdict on a history that contradicts itself or leaves out what the answer needs.
    pub(crate) fn open(history: &'h History) -> Result<Case<'h>, Verdict> {
        match Run::read(history) {
            Ok(run) => Ok(Case { history, run }),
            Err(defect) => Err(findings::undecided(defect, Vec::new())),
        }
    }

    /// Judges by what members recorded.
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
