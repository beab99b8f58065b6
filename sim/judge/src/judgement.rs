//! Entry points of the checker. If a history contains events recorded by the members, such as applied log entries, the
//! clients' responses are checked against those events. Otherwise they are checked on their own.

use crate::finding::RunFinding;
use crate::property::Property;
use crate::record::History;
use crate::record::validation;
use crate::rules::access::staleness::RevokedAccessStats;
use crate::rules::gatehouse_log;
use crate::rules::live;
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
    diagnose_with(history, examine_v3)
}

/// Checks a run like [`assess_briefly`], and also returns the subjects of the verdict.
pub fn diagnose_briefly(history: &History) -> (RunFinding, RevokedAccessStats) {
    diagnose_with(history, examine_v3_briefly)
}

type Diagnosis = (RunFinding, RevokedAccessStats);

fn judgement((RunFinding { verdict, .. }, staleness): Diagnosis) -> Judgement {
    Judgement { verdict, staleness }
}

fn diagnose_with(history: &History, examine: fn(&History) -> Diagnosis) -> Diagnosis {
    if let Some(rules) = history.header.rules {
        let report = live::check(history, rules);
        return (
            report.with_subjects(&report.verdict, history),
            RevokedAccessStats::default(),
        );
    }
    let of_calls = match workloads::has_all_calls(history) {
        true => match validation::validate_history(history) {
            Ok(()) => Diagnosis::default(),
            Err(defect) => (
                RunFinding::undecided(Property::History, defect),
                RevokedAccessStats::default(),
            ),
        },
        false => with_recovery(history, examine),
    };
    let (finding, staleness) = followed_by(of_calls, || workloads::check(history));
    (finding.or(history.recorded_finding()), staleness)
}

/// Adds the result of a further check. The check is skipped after a violation.
fn followed_by((first, staleness): Diagnosis, check: impl FnOnce() -> RunFinding) -> Diagnosis {
    match first.verdict.kind {
        VerdictKind::Violation => (first, staleness),
        _ => (first.or(check()), staleness),
    }
}

/// Checks a history that may contain a restart with `--force-new-cluster`.
///
/// The function `examine` checks the events before that restart, or all events if there is no such restart. The events
/// after the restart are checked as a separate history. They must also satisfy property P25 (forced recovery): the new
/// cluster keeps every entry that the restarted member had applied, and accepts no token from before the restart.
fn with_recovery(history: &History, examine: fn(&History) -> Diagnosis) -> Diagnosis {
    let Some(recovery) = ForceNewClusterRecovery::find(history) else {
        return with_v2(history, examine);
    };
    let before = recovery.former_history();
    let former = before.map(|before| with_v2(&before, examine));
    // The search for a linearization is left out, because it cannot explain why all tokens became invalid.
    followed_by(former.unwrap_or_default(), || {
        match recovery.recovered_history() {
            Ok(after) => examine_v3_briefly(&after).0,
            Err(finding) => finding,
        }
    })
}

/// Checks a history that may contain calls to etcd's v2 API. The v2 calls are checked on their own, and the function
/// `examine` checks all other events.
fn with_v2(history: &History, examine: fn(&History) -> Diagnosis) -> Diagnosis {
    let Some(split) = v2::split(history) else {
        return examine(history);
    };
    let rest = split.rest.as_ref().map(examine).unwrap_or_default();
    followed_by(rest, || split.check_v2())
}

fn examine_v3(history: &History) -> Diagnosis {
    let (mut finding, staleness) = examine_v3_briefly(history);
    if !search::is_client_only(history) {
        finding.verdict = search::cross_check(history, finding.verdict);
    }
    (finding, staleness)
}

fn examine_v3_briefly(history: &History) -> Diagnosis {
    let finding = match validation::ensure_checkable(history) {
        Err(malformed) => malformed.into(),
        Ok(()) if search::is_client_only(history) => search::check_client_only(history).into(),
        Ok(()) => return gatehouse_log::check(history),
    };
    (finding, RevokedAccessStats::default())
}
