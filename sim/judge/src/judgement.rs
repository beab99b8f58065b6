//! The two ways of judging put together: by the members' records where there are any, and by what clients saw alone.

use crate::checker::{Case, Staleness};
use crate::record::{Failure, History};
use crate::search;
use crate::v2;
use crate::verdict::{Verdict, VerdictKind};

/// What the judge says of a run.
#[derive(Clone, Debug, PartialEq)]
pub struct Judgement {
    /// Whether anything was wrong.
    pub verdict: Verdict,
    /// How long revocations took to reach every member.
    pub staleness: Staleness,
}

/// Judges a run. The verdict is `Ok`, `Violation` or `Undecided`, unless the history says at its end that the run failed in
/// another way, such as `Stuck`; the same history always gets the same one. It is `Undecided` when the history contradicts itself or leaves out what the answer needs, and never `Ok` then.
pub fn verdict_of(history: &History) -> Verdict {
    assess(history).verdict
}

/// Judges a run, and measures it. A history without members' records is judged by the [search](crate::search) alone, which
/// also comments on violations and doubts a sample of what passes.
pub fn assess(history: &History) -> Judgement {
    at_its_end(history, with_v2(history, examine_v3))
}

/// Judges what was asked over v2 by itself, and everything else by `examine`. What is wrong over v3 is said first.
fn with_v2(history: &History, examine: fn(&History) -> Judgement) -> Judgement {
    let Some(apart) = v2::apart(history) else {
        return examine(history);
    };
    let rest = apart.rest.as_ref().map(examine);
    let rest = rest.unwrap_or_else(|| Judgement {
        verdict: Verdict::ok(),
        staleness: Staleness::default(),
    });
    if rest.verdict.kind == VerdictKind::Violation {
        return rest;
    }
    let verdict = apart.judge();
    match verdict.kind {
        VerdictKind::Ok => rest,
        _ => Judgement { verdict, ..rest },
    }
}

/// Adds what the run itself noticed, which comes after what is wrong with the answers.
fn at_its_end(history: &History, judgement: Judgement) -> Judgement {
    match history.end() {
        Some(Err(failure)) if judgement.verdict.kind != VerdictKind::Violation => Judgement {
            verdict: noticed(failure),
            ..judgement
        },
        _ => judgement,
    }
}

fn noticed(failure: &Failure) -> Verdict {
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
    if search::is_bare(history) {
        return first;
    }
    Judgement {
        verdict: search::second(history, first.verdict),
        ..first
    }
}

/// Judges a run by the members' records where there are any, without what the [search](crate::search) has to say of it
/// besides: that takes longer than all the rest.
pub fn assess_briefly(history: &History) -> Judgement {
    at_its_end(history, with_v2(history, examine_v3_briefly))
}

fn examine_v3_briefly(history: &History) -> Judgement {
    let (verdict, staleness) = match Case::open(history) {
        Err(unfit) => (unfit, Staleness::default()),
        Ok(_) if search::is_bare(history) => (search::judge_alone(history), Staleness::default()),
        Ok(case) => case.judge(),
    };
    Judgement { verdict, staleness }
}

/// Whether the history is free of the defects that make it unfit for judging.
#[cfg(test)]
pub(crate) fn is_sound(history: &History) -> bool {
    Case::open(history).is_ok()
}
