//! The rules for a history of simulated Gatehouse.
//!
//! [`GatehousePass::run`] separates the clusters before and after `--force-new-cluster`, and the calls of the v2 API. Then
//! [`check_log`] checks the v3 calls of each cluster in three steps:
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
use crate::facts::gatehouse::deadlines::Deadlines;
use crate::facts::gatehouse::{ClientCallTable, GatehouseFacts};
use crate::facts::timeline::Timeline;
use crate::passes::replay::view_reads::ReadResponseChecker;
use crate::passes::replay::{self, serializable_reads};
use crate::property::Property;
use crate::record::{History, validation};
use crate::report::coverage::RuleCoverage;
use crate::report::diagnosis::{Diagnosis, RevokedAccessStats};
use crate::report::findings::CheckFindings;
use crate::rules::access::cluster_errors::ClusterErrorChecker;
use crate::rules::access::continued_streams::ContinuedStreamChecker;
use crate::rules::access::running_backups::RunningBackupChecker;
use crate::rules::audit::denials::MissingPermissions;
use crate::rules::errors::rejections::RejectedCallChecker;
use crate::rules::locks::observers::ElectionObserveRpcChecker;
use crate::rules::locks::queues::LockQueueChecker;
use crate::rules::members::recovery::ForceNewClusterRecovery;
use crate::rules::members::{decision_records, probes, snapshots, stalls};
use crate::rules::replay_rule::ReplayRule;
use crate::rules::watches::delivery::WatchChecker;
use crate::rules::{access, audit, errors, keys, leases, locks, members, tokens, v2, workloads};
use crate::search;
use crate::verdict::{Verdict, VerdictKind};
use std::collections::BTreeSet;

/// The results of the rules that have run so far.
#[derive(Default)]
pub(crate) struct GatehousePass {
    finding: Verdict,
    staleness: RevokedAccessStats,
    coverage: RuleCoverage,
}

/// A history, or a part of one that is checked on its own.
struct Part<'h> {
    timeline: Timeline<'h>,
    deadlines: Deadlines,
}

impl Part<'_> {
    fn of(history: &History) -> Part<'_> {
        let timeline = Timeline::of(history);
        let deadlines = Deadlines::of(&timeline);
        Part {
            timeline,
            deadlines,
        }
    }
}

impl GatehousePass {
    /// Checks `history`. If `searches`, the [search] for an order of the calls cross-checks the verdict.
    pub(crate) fn run(history: &History, searches: bool) -> Diagnosis {
        let (mut it, whole) = (GatehousePass::default(), Part::of(history));
        if !workloads::has_all_calls(&whole.timeline) {
            it.check_with_recovery(&whole, searches);
        } else if let Err(defect) = validation::validate_history(history) {
            it.finding = Verdict::undecided(Property::History, defect);
        }
        let is_checkable = it.finding.is_ok() && !search::is_client_only(history);
        it.add(|coverage| workloads::check(history, coverage));
        it.finding = it.finding.or(history.recorded_finding());
        // A missing answer can be the consequence of any other failure.
        if is_checkable && it.finding.kind != VerdictKind::Stuck {
            let Part {
                timeline,
                deadlines,
            } = &whole;
            it.add(|coverage| {
                errors::answers::check(timeline, deadlines, coverage).unwrap_or_default()
            });
        }
        Diagnosis {
            verdict: it.finding,
            staleness: it.staleness,
            coverage: it.coverage,
            ..Diagnosis::default()
        }
    }

    /// Adds the result of a further check. The check is skipped after a violation.
    fn add(&mut self, check: impl FnOnce(&mut RuleCoverage) -> Verdict) {
        if self.finding.kind != VerdictKind::Violation {
            self.finding = std::mem::take(&mut self.finding).or(check(&mut self.coverage));
        }
    }

    /// Checks a history that may contain a restart with `--force-new-cluster`.
    ///
    /// The events after the restart are checked as a separate history. They must also satisfy property P25 (forced
    /// recovery): the new cluster keeps every entry that the restarted member had applied, and accepts no token from
    /// before the restart.
    fn check_with_recovery(&mut self, whole: &Part<'_>, searches: bool) {
        let Some(recovery) = ForceNewClusterRecovery::find(&whole.timeline) else {
            return self.check_with_v2(whole, searches);
        };
        if let Some(before) = recovery.former_history() {
            self.check_with_v2(&Part::of(&before), searches);
        }
        // The search for a linearization is left out, because it cannot explain why all tokens became invalid.
        self.add(|coverage| match recovery.recovered_history() {
            Ok(after) => check_v3(&Part::of(&after), false, coverage).0,
            Err(finding) => finding,
        });
    }

    /// Checks a history that may contain calls to etcd's v2 API, which are checked on their own.
    fn check_with_v2(&mut self, part: &Part<'_>, searches: bool) {
        let (timeline, split) = (&part.timeline, v2::split(&part.timeline, &part.deadlines));
        let rest = split.as_ref().map(|it| it.rest.as_ref().map(Part::of));
        if let Some(rest) = rest.as_ref().map_or(Some(part), Option::as_ref) {
            (self.finding, self.staleness) = check_v3(rest, searches, &mut self.coverage);
        }
        if let Some(split) = &split {
            self.add(|coverage| split.check_v2(coverage));
        }
        if self.finding.is_ok() {
            self.add(|coverage| {
                access::max_staleness::check(timeline, coverage).unwrap_or_default()
            });
        }
    }
}

/// A part in which the members have recorded nothing can only be searched for an order of its calls.
fn check_v3(
    part: &Part<'_>,
    searches: bool,
    coverage: &mut RuleCoverage,
) -> (Verdict, RevokedAccessStats) {
    let history = part.timeline.history;
    let verdict = match validation::ensure_checkable(history) {
        Err(malformed) => malformed,
        Ok(()) if search::is_client_only(history) => search::check_client_only(history),
        Ok(()) => {
            let (mut finding, staleness) = check_log(part, coverage);
            if searches {
                finding = search::cross_check(history, finding);
            }
            return (finding, staleness);
        }
    };
    (verdict, RevokedAccessStats::default())
}

/// Checks the calls of a well-formed part against the events that the members recorded, such as applied log entries.
fn check_log(part: &Part<'_>, coverage: &mut RuleCoverage) -> (Verdict, RevokedAccessStats) {
    let (timeline, history) = (&part.timeline, part.timeline.history);
    let run = &ClientCallTable::read(timeline);
    let mut findings = CheckFindings::default();
    let evidence = GatehouseFacts::gather(timeline, &part.deadlines, run, &mut findings);
    decision_records::check(&evidence, &mut findings);
    probes::check(history, &evidence.log, &mut findings);
    snapshots::check(history, &evidence.log, &mut findings);
    stalls::check(&evidence, &mut findings);
    let mut rejections = RejectedCallChecker::of(&evidence, &mut findings);
    let mut view_reads = ReadResponseChecker::of(&evidence, &mut findings);
    let mut missing = MissingPermissions::of(&evidence);
    let mut rules: [&mut dyn ReplayRule; _] = [
        &mut view_reads,
        &mut rejections,
        &mut ClusterErrorChecker::of(&evidence),
        &mut WatchChecker::of(&evidence),
        &mut ElectionObserveRpcChecker::of(&evidence),
        &mut RunningBackupChecker::of(&evidence),
        &mut ContinuedStreamChecker::of(&evidence),
        &mut missing,
        &mut LockQueueChecker::of(&evidence, &mut findings),
    ];
    let pass = replay::replay(&evidence, &mut findings, |pass, indices, findings| {
        for rule in &mut rules {
            rule.visit_state(pass, indices.clone(), findings);
        }
    });
    for rule in rules {
        rule.finish(&pass, &mut findings);
    }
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
    if finding.kind == VerdictKind::Violation {
        let subjects = &mut finding.subjects;
        finding.explanation = state_summary::around(&evidence, &subjects.calls);
        let users = subjects
            .calls
            .iter()
            .map(|call| run.user_of(run.call(*call)));
        let users = BTreeSet::from_iter(users.filter(|user| !user.is_empty()));
        subjects.users = users.into_iter().map(str::to_owned).collect();
    }
    let unknown_fault = check_faults_are_known(timeline).unwrap_or_default();
    (unknown_fault.or(finding), staleness)
}
