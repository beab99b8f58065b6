//! Entry points of the checker. If a history contains events recorded by the members, such as applied log entries, the
//! clients' responses are checked against those events. Otherwise they are checked on their own.

use crate::finding::RunFinding;
use crate::live;
use crate::passes::gatehouse;
use crate::property::Property;
use crate::record::History;
use crate::record::validation;
use crate::report::coverage::RuleCoverage;
use crate::rules::access::max_staleness;
use crate::rules::access::staleness::RevokedAccessStats;
use crate::rules::errors::answers;
use crate::rules::members::recovery::ForceNewClusterRecovery;
use crate::rules::v2;
use crate::rules::workloads;
use crate::search;
use crate::verdict::{Verdict, VerdictKind};

/// Result of checking a run. It holds the verdict, and measurements of how long a revoked permission or token remained
/// usable.
#[derive(Clone, Debug, PartialEq)]
pub struct Judgement {
    /// Verdict on the run.
    pub verdict: Verdict,
    /// Measurements of how long lagging members still allowed reads after a permission or token had been revoked.
    pub staleness: RevokedAccessStats,
}

/// Checks a run and returns the verdict. The same history always gets the same verdict.
///
/// The verdict is `Ok`, `Violation` or `Undecided`, unless the history's last event records another failure, such as
/// `Stuck`. A history that contradicts itself or lacks necessary information is `Undecided`, never `Ok`.
pub fn verdict_of(history: &History) -> Verdict {
    assess(history).verdict
}

/// Checks a run, and measures how long a revoked permission or token remained usable.
///
/// The method depends on the kind of history:
///
/// - A history from a real cluster names a rule set in its header. It is checked by [`live::check`].
/// - A history with only client events is checked by a [search](crate::search) for a linearization.
/// - A history that also has the members' own events is checked by comparing the clients' calls with those events. The
///   search is then used only to explain violations, and to double-check a sample of the histories that pass.
pub fn assess(history: &History) -> Judgement {
    judgement(diagnose(history))
}

/// Checks a run like [`assess`], but faster. Unlike `assess`, this function does not confirm the verdict with a
/// [search](crate::search) for a linearization. That search takes longer than all other checks together.
pub fn assess_briefly(history: &History) -> Judgement {
    judgement(diagnose_briefly(history))
}

/// Checks a run like [`assess`], and also returns the subjects of the verdict.
pub fn diagnose(history: &History) -> (RunFinding, RevokedAccessStats) {
    let found = Diagnosis::of(history);
    (found.finding, found.staleness)
}

/// Checks a run like [`assess_briefly`], and also returns the subjects of the verdict.
pub fn diagnose_briefly(history: &History) -> (RunFinding, RevokedAccessStats) {
    let found = Diagnosis::briefly(history);
    (found.finding, found.staleness)
}

fn judgement(
    (RunFinding { verdict, .. }, staleness): (RunFinding, RevokedAccessStats),
) -> Judgement {
    Judgement { verdict, staleness }
}

/// All results of checking a run. The other functions of this module return parts of it.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Diagnosis {
    /// The finding that decides the run.
    pub finding: RunFinding,
    /// Measurements of how long a revoked permission or token remained usable.
    pub staleness: RevokedAccessStats,
    /// The cases that each rule has judged and excused.
    pub coverage: RuleCoverage,
    /// One finding for each cause, if the history is that of etcd or of a real cluster.
    pub report: Option<live::Report>,
}

impl Diagnosis {
    /// Checks a run as [`assess`] describes.
    pub fn of(history: &History) -> Diagnosis {
        Diagnosis::new(history, true)
    }

    /// Checks a run as [`assess_briefly`] describes.
    pub fn briefly(history: &History) -> Diagnosis {
        Diagnosis::new(history, false)
    }

    fn new(history: &History, searches: bool) -> Diagnosis {
        let mut it = Diagnosis::default();
        if let Some(rules) = history.header.rules {
            let report = it.report.insert(live::check(history, rules));
            it.finding = report.with_subjects(&report.verdict, history);
            it.coverage.merge(&report.coverage);
            return it;
        }
        if !workloads::has_all_calls(history) {
            it.check_with_recovery(history, searches);
        } else if let Err(defect) = validation::validate_history(history) {
            it.finding = RunFinding::undecided(Property::History, defect);
        }
        let is_checkable = it.finding.is_ok() && !search::is_client_only(history);
        it.add(|coverage| workloads::check(history, coverage));
        it.finding = it.finding.or(history.recorded_finding());
        // A missing answer can be the consequence of any other failure.
        if is_checkable && it.finding.verdict.kind != VerdictKind::Stuck {
            it.add(|coverage| answers::check(history, coverage).unwrap_or_default());
        }
        it
    }

    /// Adds the result of a further check. The check is skipped after a violation.
    fn add(&mut self, check: impl FnOnce(&mut RuleCoverage) -> RunFinding) {
        if self.finding.verdict.kind != VerdictKind::Violation {
            self.finding = std::mem::take(&mut self.finding).or(check(&mut self.coverage));
        }
    }

    /// Checks a history that may contain a restart with `--force-new-cluster`.
    ///
    /// The events after the restart are checked as a separate history. They must also satisfy property P25 (forced
    /// recovery): the new cluster keeps every entry that the restarted member had applied, and accepts no token from
    /// before the restart.
    fn check_with_recovery(&mut self, history: &History, searches: bool) {
        let Some(recovery) = ForceNewClusterRecovery::find(history) else {
            return self.check_with_v2(history, searches);
        };
        if let Some(before) = recovery.former_history() {
            self.check_with_v2(&before, searches);
        }
        // The search for a linearization is left out, because it cannot explain why all tokens became invalid.
        self.add(|coverage| match recovery.recovered_history() {
            Ok(after) => check_v3(&after, false, coverage).0,
            Err(finding) => finding,
        });
    }

    /// Checks a history that may contain calls to etcd's v2 API, which are checked on their own.
    fn check_with_v2(&mut self, history: &History, searches: bool) {
        let split = v2::split(history);
        if let Some(rest) = split.as_ref().map_or(Some(history), |it| it.rest.as_ref()) {
            (self.finding, self.staleness) = check_v3(rest, searches, &mut self.coverage);
        }
        if let Some(split) = split {
            self.add(|coverage| split.check_v2(coverage));
        }
        if self.finding.is_ok() {
            self.add(|coverage| max_staleness::check(history, coverage).unwrap_or_default());
        }
    }
}

fn check_v3(
    history: &History,
    searches: bool,
    coverage: &mut RuleCoverage,
) -> (RunFinding, RevokedAccessStats) {
    let verdict = match validation::ensure_checkable(history) {
        Err(malformed) => malformed,
        Ok(()) if search::is_client_only(history) => search::check_client_only(history),
        Ok(()) => {
            let (mut finding, staleness) = gatehouse::check(history, coverage);
            if searches {
                finding.verdict = search::cross_check(history, finding.verdict);
            }
            return (finding, staleness);
        }
    };
    (verdict.into(), RevokedAccessStats::default())
}
