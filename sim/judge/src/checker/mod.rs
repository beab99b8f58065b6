//! Log-based checker: replays the raft log through the reference model, and verifies that the members correctly
//! accepted or rejected each request.
//!
//! The check has five steps, each of which depends only on earlier ones:
//!
//! 1. [`evidence`] indexes the history, merges the members' records into one log and checks that they are consistent.
//! 2. [`replay`] applies that log to the model and checks every log entry. The module [`pass`] holds the state of the
//!    replay.
//! 3. After each replayed entry, [`view_reads`], [`rejections`] and [`watches`] check responses that have no log entry,
//!    [`queues`] checks lock holders, [`observers`] election observers, [`running_backups`] long backups, and
//!    [`range_streams`] reads that end between two chunks.
//! 4. [`member_status`] checks the members' status and health responses, and [`response_headers`] all headers.
//! 5. The last checks need the complete replay. [`token_lifetimes`] checks the expiry of simple tokens in virtual time,
//!    [`jwt_expiry`] the expiry of JWTs on the members' clocks, and [`lease_expiry`] the expiry of leases.
//!    [`key_rotation`] checks JWTs against the keys that each member has loaded, and [`provider_expiry`] the
//!    calls that outlast a provider's token.
//!    [`staleness`] measures how long revocations took to reach all members. [`retention`] checks automatic compaction.
//!    If a serializable read does not match the state at its reported log index, [`serializable_reads`] looks for
//!    another index that it matches. [`audit_log`], [`audit_calls`] and [`audit_denials`] check the audit logs, and
//!    [`login_timeouts`] the logins that a member gave up.
//!
//! [`attribution`] determines which property a wrong decision violates. All checks report to [`findings`], which keeps
//! the problem that occurs first in the history. [`state_summary`] adds the expected state before and after a violation
//! to the verdict.

mod attribution;
mod audit_calls;
mod audit_denials;
mod audit_log;
mod audit_targets;
mod disturbances;
mod evidence;
mod findings;
mod ignored_tokens;
mod jwt_expiry;
mod key_rotation;
mod lease_expiry;
mod login_timeouts;
mod member_status;
mod observers;
mod pass;
mod provider_expiry;
mod queues;
mod range_streams;
mod rejections;
mod replay;
mod response_headers;
mod retention;
mod running_backups;
mod serializable_reads;
mod staleness;
mod state_summary;
#[cfg(test)]
mod statistics;
mod token_lifetimes;
mod token_traffic;
mod view_reads;
pub(crate) mod watches;

#[cfg(test)]
mod tests;

pub(crate) use disturbances::{ClusterInstabilityPeriods, SLACK_US, check_faults_are_known};
pub use staleness::RevokedAccessStats;
#[cfg(test)]
pub(crate) use statistics::{CallCounts, count};

use crate::finding::RunFinding;
use crate::property::Property;
use crate::record::History;
use crate::verdict::{Verdict, VerdictKind};
use audit_denials::MissingPermissions;
use evidence::{ClientCallTable, IndexedHistory, decision_records, probes, snapshots, stalls};
use findings::CheckFindings;
use observers::ElectionObserveRpcChecker;
use queues::LockQueueChecker;
use rejections::RejectedCallChecker;
use running_backups::RunningBackupChecker;
use std::collections::BTreeSet;
use view_reads::ReadResponseChecker;
use watches::WatchChecker;

/// A history that has passed validation, together with the calls that were assembled from its events. It is ready to be
/// checked.
pub(crate) struct ParsedHistory<'h> {
    history: &'h History,
    run: ClientCallTable<'h>,
}

impl<'h> ParsedHistory<'h> {
    /// Assembles the history's events into calls.
    ///
    /// # Errors
    /// Returns an `Undecided` verdict if the history is inconsistent or incomplete.
    pub(crate) fn parse(history: &'h History) -> Result<ParsedHistory<'h>, Verdict> {
        match ClientCallTable::read(history) {
            Ok(run) => Ok(ParsedHistory { history, run }),
            Err(defect) => Err(RunFinding::undecided(Property::History, defect).verdict),
        }
    }

    /// Checks the clients' calls against the events that the members recorded, such as applied log entries. Returns the
    /// verdict, and measurements of how long a revoked permission or token remained usable.
    pub(crate) fn check(&self) -> (RunFinding, RevokedAccessStats) {
        let mut findings = CheckFindings::default();
        let evidence = IndexedHistory::gather(self.history, &self.run, &mut findings);
        let (history, run, log) = (self.history, &self.run, &evidence.log);
        decision_records::check(run, log, &mut findings);
        probes::check(history, log, &mut findings);
        snapshots::check(history, log, &mut findings);
        stalls::check(history, run, log, &evidence.applied_indices, &mut findings);
        let mut rejections = RejectedCallChecker::of(&evidence, &mut findings);
        let mut view_reads = ReadResponseChecker::of(&evidence, &mut findings);
        let mut watches = WatchChecker::of(&evidence);
        let mut queues = LockQueueChecker::of(&evidence);
        let mut observers = ElectionObserveRpcChecker::of(&evidence);
        let mut backups = RunningBackupChecker::of(&evidence);
        let mut missing = MissingPermissions::of(&evidence);
        let pass = replay::replay(&evidence, &mut findings, |pass, indices, findings| {
            view_reads.visit_state(pass, indices.clone(), findings);
            rejections.visit_state(pass, indices.clone(), findings);
            watches.visit_state(pass, indices.clone());
            observers.visit_state(pass, indices.clone());
            backups.visit_state(pass, indices.clone());
            missing.visit_state(pass, indices.clone());
            queues.visit_state(pass, indices, findings);
        });
        view_reads.finish(&pass, &mut findings);
        watches.finish(&pass, &mut findings);
        observers.finish(&pass, &mut findings);
        backups.finish(&pass, &mut findings);
        member_status::check(&evidence, &mut findings);
        response_headers::check(&evidence, &mut findings);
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
        let uses = pass.uses.iter().chain(&view_reads.uses);
        key_rotation::check(&evidence, uses, &mut findings);
        provider_expiry::check(&evidence, &mut findings);
        lease_expiry::check(&pass, &mut findings);
        login_timeouts::check(&pass, &mut findings);
        retention::check(&pass, &mut findings);
        audit_log::check(&evidence, &mut findings);
        audit_calls::check(
            &evidence,
            &missing,
            &view_reads.ended_streams,
            &mut findings,
        );
        let staleness = staleness::measure(&evidence, &view_reads.stale, &mut findings);
        serializable_reads::recheck(&evidence, view_reads.mismatches, &mut findings);
        let mut finding = findings.into_finding(&self.history.events);
        if let (VerdictKind::Violation, Some(subjects)) =
            (finding.verdict.kind, &mut finding.subjects)
        {
            finding.verdict.explanation = state_summary::around(&evidence, &subjects.calls);
            let users = subjects
                .calls
                .iter()
                .map(|call| self.run.user_of(self.run.call(*call)));
            let users = BTreeSet::from_iter(users.filter(|user| !user.is_empty()));
            subjects.users = users.into_iter().map(str::to_owned).collect();
        }
        let unknown_fault = check_faults_are_known(self.history).unwrap_or_default();
        (unknown_fault.or(finding), staleness)
    }
}
