//! Entry points of the checker. They decide the kind of a history, and run its [list of rules](crate::passes).

use crate::finding::RunFinding;
use crate::passes::gatehouse::GatehousePass;
use crate::passes::{calls, etcd};
use crate::record::{History, RuleSet};
use crate::report::cause_report::Report;
use crate::report::coverage::RuleCoverage;
use crate::rules::access::staleness::RevokedAccessStats;
use crate::verdict::Verdict;

/// Checks a run and returns the verdict. The same history always gets the same verdict.
///
/// The verdict is `Ok`, `Violation` or `Undecided`, unless the history's last event records another failure, such as
/// `Stuck`. A history that contradicts itself or lacks necessary information is `Undecided`, never `Ok`.
pub fn verdict_of(history: &History) -> Verdict {
    Diagnosis::of(history).finding.verdict
}

/// All results of checking a run.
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
    pub report: Option<Report>,
}

impl Diagnosis {
    /// Checks a run, and measures how long a revoked permission or token remained usable.
    ///
    /// The method depends on the kind of history:
    ///
    /// - A history from a real cluster names a rule set in its header. It is checked by [`live::check`](crate::live::check).
    /// - A history with only client events is checked by a [search](crate::search) for a linearization.
    /// - A history that also has the members' own events is checked by comparing the clients' calls with those events. The
    ///   search is then used only to explain violations, and to double-check a sample of the histories that pass.
    pub fn of(history: &History) -> Diagnosis {
        Diagnosis::new(history, true)
    }

    /// Checks a run like [`Diagnosis::of`], but does not confirm the verdict with a [search](crate::search) for a
    /// linearization. That search takes longer than all other checks together.
    pub fn briefly(history: &History) -> Diagnosis {
        Diagnosis::new(history, false)
    }

    fn new(history: &History, searches: bool) -> Diagnosis {
        let Some(rules) = history.header.rules else {
            let pass = GatehousePass::run(history, searches);
            return Diagnosis {
                finding: pass.finding,
                staleness: pass.staleness,
                coverage: pass.coverage,
                report: None,
            };
        };
        let report = report(history, rules);
        Diagnosis {
            finding: report.with_subjects(&report.verdict, history),
            staleness: RevokedAccessStats::default(),
            coverage: report.coverage.clone(),
            report: Some(report),
        }
    }
}

/// Checks `history` by a rule set. Only a header with etcd's timing announces a committed log.
pub(crate) fn report(history: &History, rules: RuleSet) -> Report {
    match history.header.timing {
        Some(timing) => etcd::check(history, rules, timing),
        None => calls::check(history, rules),
    }
}
