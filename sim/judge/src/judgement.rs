//! Entry points of the checker. A history is checked against the members' records if it has any, and otherwise from the
//! clients' observations alone.

use crate::checker::{ParsedHistory, Staleness};
use crate::record::{Failure, History};
use crate::search;
use crate::v2;
use crate::verdict::{Verdict, VerdictKind};

/// Result of checking a run: the verdict and measurements.
#[derive(Clone, Debug, PartialEq)]
pub struct Judgement {
    /// Verdict on the run.
    pub verdict: Verdict,
    /// Time that revocations took to reach every member.
    pub staleness: Staleness,
}

/// Checks a run and returns the verdict. The same history always gets the same verdict.
///
/// The verdict is `Ok`, `Violation` or `Undecided`, unless the history's last event records another failure, such as
/// `Stuck`. A history that contradicts itself or lacks necessary information is `Undecided`, never `Ok`.
pub fn verdict_of(history: &History) -> Verdict {
    assess(history).verdict
}

/// Checks a run and measures its staleness.
///
/// A history without member records is checked by the [search](crate::search) alone. For other histories, the search
/// adds explanations to violations and cross-checks a sample of those that pass.
pub fn assess(history: &History) -> Judgement {
    with_run_failure(history, with_v2(history, examine_v3))
}

/// Checks the v2 calls separately, and all other events with `examine`. A v3 violation takes precedence.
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

/// Applies the failure that the run itself recorded, if any. A violation found by the checker takes precedence.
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

/// Checks a run like [`assess`], but skips the cross-check by the [search](crate::search), which takes longer than all
/// other checks together.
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
