//! Entry points of the checker. If a history contains events recorded by the members, such as applied log entries, the
//! clients' responses are checked against those events. Otherwise they are checked on their own.

use crate::checker::{ParsedHistory, RevokedAccessStats};
use crate::live;
use crate::record::History;
use crate::recovery::ForceNewClusterRecovery;
use crate::search;
use crate::v2;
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
    assess_with(history, examine_v3)
}

fn assess_with(history: &History, examine: fn(&History) -> Judgement) -> Judgement {
    match history.header.rules {
        Some(rules) => Judgement {
            verdict: live::check(history, rules).verdict,
            staleness: RevokedAccessStats::default(),
        },
        None => with_run_failure(history, with_recovery(history, examine)),
    }
}

/// Checks a history that may contain a restart with `--force-new-cluster`.
///
/// The function `examine` checks the events before that restart, or all events if there is no such restart. The events
/// after the restart are checked as a separate history. They must also satisfy property P25 (forced recovery): the new
/// cluster keeps every entry that the restarted member had applied, and accepts no token from before the restart.
fn with_recovery(history: &History, examine: fn(&History) -> Judgement) -> Judgement {
    let Some(recovery) = ForceNewClusterRecovery::find(history) else {
        return with_v2(history, examine);
    };
    let before = recovery.former_history();
    let former = before.map(|before| with_v2(&before, examine));
    let former = former.unwrap_or_else(|| Judgement {
        verdict: Verdict::ok(),
        staleness: RevokedAccessStats::default(),
    });
    if former.verdict.kind == VerdictKind::Violation {
        return former;
    }
    // The search for a linearization is left out, because it cannot explain why all tokens became invalid.
    let verdict = match recovery.recovered_history() {
        Ok(after) => examine_v3_briefly(&after).verdict,
        Err(verdict) => verdict,
    };
    match verdict.kind {
        VerdictKind::Ok => former,
        _ => Judgement { verdict, ..former },
    }
}

/// Checks a history that may contain calls to etcd's v2 API. The v2 calls are checked on their own, and the function
/// `examine` checks all other events. If both checks find a violation, the one from `examine` is reported.
fn with_v2(history: &History, examine: fn(&History) -> Judgement) -> Judgement {
    let Some(split) = v2::split(history) else {
        return examine(history);
    };
    let rest = split.rest.as_ref().map(examine);
    let rest = rest.unwrap_or_else(|| Judgement {
        verdict: Verdict::ok(),
        staleness: RevokedAccessStats::default(),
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

/// Returns the final judgement of a run. The last event of `history` may record a failure that was detected during the
/// run, such as a stuck cluster. That failure replaces the checker's verdict in `judgement`, unless the checker found a
/// violation.
fn with_run_failure(history: &History, judgement: Judgement) -> Judgement {
    match history.end() {
        Some(Err(failure)) if judgement.verdict.kind != VerdictKind::Violation => Judgement {
            verdict: Verdict::from(failure),
            ..judgement
        },
        _ => judgement,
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

/// Checks a run like [`assess`], but faster. Unlike `assess`, this function does not confirm the verdict with a
/// [search](crate::search) for a linearization. That search takes longer than all other checks together.
pub fn assess_briefly(history: &History) -> Judgement {
    assess_with(history, examine_v3_briefly)
}

fn examine_v3_briefly(history: &History) -> Judgement {
    let (verdict, staleness) = match ParsedHistory::parse(history) {
        Err(malformed) => (malformed, RevokedAccessStats::default()),
        Ok(_) if search::is_client_only(history) => (
            search::check_client_only(history),
            RevokedAccessStats::default(),
        ),
        Ok(case) => case.check(),
    };
    Judgement { verdict, staleness }
}

#[cfg(test)]
pub(crate) fn is_well_formed(history: &History) -> bool {
    ParsedHistory::parse(history).is_ok()
}
