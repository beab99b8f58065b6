//! Log-based checker: replays the raft log through the reference model, and verifies that the members correctly
//! accepted or rejected each request.
//!
//! The check has three steps:
//!
//! 1. [`GatehouseFacts`] merges the members' records into one log, and [`members`] checks that they are consistent.
//! 2. [`replay`] applies that log to the model and checks every log entry. After each entry, the rules that need the
//!    model's state visit it. They check the responses that have no log entry, such as reads and watch events.
//! 3. The remaining rules, such as those for expiry, run after the replay.
//!
//! All rules report to [`CheckFindings`], which keeps the problem that occurs first in the history. [`state_summary`]
//! adds the expected state before and after a violation to the verdict.

mod state_summary;
#[cfg(test)]
mod statistics;

#[cfg(test)]
mod tests;

#[cfg(test)]
pub(crate) use statistics::{CallCounts, count};

use crate::facts::disturbances::check_faults_are_known;
use crate::facts::gatehouse::{ClientCallTable, GatehouseFacts};
use crate::finding::RunFinding;
use crate::passes::replay::view_reads::ReadResponseChecker;
use crate::passes::replay::{self, serializable_reads};
use crate::record::History;
use crate::report::coverage::RuleCoverage;
use crate::report::findings::CheckFindings;
use crate::rules::access::cluster_errors::ClusterErrorChecker;
use crate::rules::access::running_backups::RunningBackupChecker;
use crate::rules::access::staleness::RevokedAccessStats;
use crate::rules::audit::denials::MissingPermissions;
use crate::rules::errors::rejections::RejectedCallChecker;
use crate::rules::locks::observers::ElectionObserveRpcChecker;
use crate::rules::locks::queues::LockQueueChecker;
use crate::rules::members::{decision_records, probes, snapshots, stalls};
use crate::rules::watches::delivery::WatchChecker;
use crate::rules::{access, audit, errors, keys, leases, locks, members, tokens};
use crate::verdict::VerdictKind;
use std::collections::BTreeSet;

/// Checks the clients' calls against the events that the members recorded, such as applied log entries. Returns the
/// verdict, and measurements of how long a revoked permission or token remained usable. `history` must be well formed.
pub(crate) fn check(
    history: &History,
    coverage: &mut RuleCoverage,
) -> (RunFinding, RevokedAccessStats) {
    let run = &ClientCallTable::read(history);
    let mut findings = CheckFindings::default();
    let evidence = GatehouseFacts::gather(history, run, &mut findings);
    let log = &evidence.log;
    decision_records::check(&evidence, &mut findings);
    probes::check(history, log, &mut findings);
    snapshots::check(history, log, &mut findings);
    stalls::check(history, run, log, &evidence.applied_indices, &mut findings);
    let mut rejections = RejectedCallChecker::of(&evidence, &mut findings);
    let mut view_reads = ReadResponseChecker::of(&evidence, &mut findings);
    let mut watches = WatchChecker::of(&evidence);
    let mut queues = LockQueueChecker::of(&evidence, &mut findings);
    let mut observers = ElectionObserveRpcChecker::of(&evidence);
    let mut backups = RunningBackupChecker::of(&evidence);
    let mut cluster_errors = ClusterErrorChecker::of(&evidence);
    let mut missing = MissingPermissions::of(&evidence);
    let pass = replay::replay(&evidence, &mut findings, |pass, indices, findings| {
        view_reads.visit_state(pass, indices.clone(), findings);
        rejections.visit_state(pass, indices.clone(), findings);
        cluster_errors.visit_state(pass, indices.clone(), findings);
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
    members::removals::check(&evidence, &mut findings);
    members::member_status::check(&evidence, &mut findings);
    let uses = pass.uses.iter().chain(&view_reads.uses);
    tokens::lifetimes::check(&pass, uses.clone(), &mut findings);
    tokens::jwt_expiry::check(&pass, uses.clone(), &mut findings);
    tokens::key_rotation::check(&evidence, uses, &mut findings);
    tokens::provider_expiry::check(&evidence, &mut findings);
    leases::check(&pass, &mut findings);
    locks::turns::check(&pass, &mut findings);
    errors::codes::check(&evidence, &mut findings);
    errors::login_timeouts::check(&pass, &mut findings);
    keys::retention::check(&pass, &mut findings);
    audit::log::check(&evidence, &mut findings);
    audit::calls::check(
        &evidence,
        &missing,
        &view_reads.ended_streams,
        &mut findings,
    );
    let staleness = access::staleness::measure(&evidence, &view_reads.stale, &mut findings);
    serializable_reads::recheck(&evidence, view_reads.mismatches, &mut findings);
    members::response_headers::check(&evidence, &mut findings);
    coverage.merge(&findings.coverage);
    let mut finding = findings.into_finding(&history.events);
    if let (VerdictKind::Violation, Some(subjects)) = (finding.verdict.kind, &mut finding.subjects)
    {
        finding.verdict.explanation = state_summary::around(&evidence, &subjects.calls);
        let users = subjects
            .calls
            .iter()
            .map(|call| run.user_of(run.call(*call)));
        let users = BTreeSet::from_iter(users.filter(|user| !user.is_empty()));
        subjects.users = users.into_iter().map(str::to_owned).collect();
    }
    let unknown_fault = check_faults_are_known(history).unwrap_or_default();
    (unknown_fault.or(finding), staleness)
}
