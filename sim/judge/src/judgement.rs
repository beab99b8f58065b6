//! Entry points of the checker. If a history contains events recorded by the members, such as applied log entries, the
//! clients' responses are checked against those events. Otherwise they are checked on their own.

use crate::checker::{ParsedHistory, Staleness};
use crate::record::{Failure, History};
use crate::search;
use crate::v2;
use crate::verdict::{Verdict, VerdictKind};

/// Result of checking a run: the verdict, and how long revoked access remained usable.
#[derive(Clone, Debug, PartialEq)]
pub struct Judgement {
    /// Verdict on the run.
    pub verdict: Verdict,
    /// Time that revocations of permissions and tokens took to reach every member.
    pub staleness: Staleness,
}

/// Checks a run and returns the verdict. The same history always gets the same verdict.
///
/// The verdict is `Ok`, `Violation` or `Undecided`, unless the history's last event records another failure, such as
/// `Stuck`. A history that contradicts itself or lacks necessary information is `Undecided`, never `Ok`.
pub fn verdict_of(history: &History) -> Verdict {
    assess(history).verdict
}

/// Checks a run, and measures how long revocations of permissions and tokens took to reach every member.
///
/// A history that contains only client events is checked by a [search](crate::search) for a linearization. A history
/// that also contains the members' events is checked against those events. In that case, the search explains
/// violations, and cross-checks a sample of the histories that pass.
pub fn assess(history: &History) -> Judgement {
    with_run_failure(history, with_v2(history, examine_v3))
}

/// Checks the calls of etcd's v2 API separately, and all other events with `examine`. If both checks fail, a violation
/// found by `examine` is the one reported.
fn with_v2(history: &History, examine: fn(&History) -> Judgement) -> Judgement {
    let Some(split) = v2::split(history) else {
        return examine(history);
    };
    let rest = split.rest.as_ref().map(examine);
    let rest = rest.unwrap_or_else(|| Judgement {
        verdict: Verdict::ok(),
        staleness: Staleness::default(),
    });
    if rest.verdict.kind == VerdictKind::Violation {
        return rest;
    }
    let verdict = split.check_v2();
    match verdict.kind {
        VerdictKind::Ok => rest,
        _ => Judgement { verdict, ..rest },
    }
}

/// Replaces the verdict with the failure recorded at the end of the history, such as `Stuck`, if there is one. A
/// violation found by the checker is never replaced.
fn with_run_failure(history: &History, judgement: Judgement) -> Judgement {
    match history.end() {
        Some(Err(failure)) if judgement.verdict.kind != VerdictKind::Violation => Judgement {
            verdict: verdict_from_failure(failure),
            ..judgement
        },
        _ => judgement,
    }
}

fn verdict_from_failure(failure: &Failure) -> Verdict {
    Verdict {
        kind: failure.verdict,
        property: Some(failure.property.clone()),
        sentence: failure.sentence.clone(),
        calls: Vec::new(),
        explanation: Vec::new(),
    }
}

fn examine_v3(history: &History) -> Judgement {
    let first = examine_v3_briefly(history);
    if search::is_client_only(history) {
        return first;
    }
    Judgement {
        verdict: search::cross_check(history, first.verdict),
        ..first
    }
}

/// Checks a run like [`assess`], but does not cross-check the verdict with a [search](crate::search) for a
/// linearization. That search takes longer than all other checks together.
pub fn assess_briefly(history: &History) -> Judgement {
    with_run_failure(history, with_v2(history, examine_v3_briefly))
}

fn examine_v3_briefly(history: &History) -> Judgement {
    let (verdict, staleness) = match ParsedHistory::parse(history) {
        Err(malformed) => (malformed, Staleness::default()),
        Ok(_) if search::is_client_only(history) => {
            (search::check_client_only(history), Staleness::default())
        }
        Ok(case) => case.check(),
    };
    Judgement { verdict, staleness }
}

/// Returns whether the history is well-formed enough to be checked.
#[cfg(test)]
pub(crate) fn is_well_formed(history: &History) -> bool {
    ParsedHistory::parse(history).is_ok()
}
