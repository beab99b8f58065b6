//! Rounded times and changes that timed out stand for many histories. A violation must show in the reading that gives the
//! calls the most freedom, and `ok` must hold in the reading that gives them the least.

use super::bounds::UnknownChanges;
use super::call::Phase;
use super::constraints::Problem;
use super::effects::Variable;
use super::model::{Auth, AuthCallEffects, Level};
use super::recording::Recording;
use gatehouse_judge::linearizability::{
    Condition, Constraint, ConstraintOutcome, Interval, RecordedCall,
};
use gatehouse_judge::text::Text;
use std::collections::{BTreeMap, BTreeSet};

/// Result of checking the strict reading.
pub(super) enum StrictOutcome {
    Valid,
    /// These calls conflict in this reading.
    Doubtful(BTreeSet<usize>),
    OverBudget,
}

pub(super) fn is_unknown_change(call: &RecordedCall<Auth>) -> bool {
    call.answer().is_none() && call.may_succeed() && !call.call.operation.is_access()
}

/// Checks a recording that has the strict reading or exact times. Calls that begin and end at one time have no least free order. They
/// are merged into one call if none affects another, because every order of them is then valid if that call is.
pub(super) fn check_strictly(
    recording: &Recording,
    level: Level,
    unknown: UnknownChanges,
) -> StrictOutcome {
    if let Some(expiry) = recording.unplaced_expiry {
        return StrictOutcome::Doubtful([expiry].into());
    }
    let (model, history) = (recording.model(level), recording.at_level(level));
    let Some(mut problem) = Problem::new(&model, &history, &recording.history) else {
        return StrictOutcome::OverBudget;
    };
    let (mut intervals, mut constraints) = problem.constraints(true);
    if unknown == UnknownChanges::InOrder {
        forbid_late_effects(&mut problem, &mut constraints);
    }
    let starts_early = level.bound().map(|it| recording.reading.bound(it)) >= Some(0);
    let tie_of = |event: usize| {
        let ties = &recording.ties;
        let tie = ties.get(ties.partition_point(|tie| tie.end <= event));
        tie.filter(|tie| tie.contains(&event))
    };
    let mut members: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (id, call) in history.calls.iter().enumerate() {
        let (operation, interval) = (&call.call.operation, &mut intervals[id]);
        let is_effect = matches!(call.call.phase, Phase::Effect(_));
        let is_early = starts_early && !is_effect && operation.may_be_stale();
        let first = tie_of(call.sent).filter(|_| !is_early);
        match tie_of(interval.returned) {
            Some(tie) if first == Some(tie) => {
                members.entry((tie.start, tie.end)).or_default().push(id);
                // The decision is a member too.
                if is_effect && !starts_early {
                    constraints[id].condition = None;
                }
            }
            last => {
                interval.returned = last.map_or(interval.returned, |tie| tie.start);
                let sent = interval.sent.max(first.map_or(0, |tie| tie.end));
                interval.sent = sent.min(interval.returned);
            }
        }
    }
    let doubt = |ids: &[usize]| ids.iter().map(|id| problem.whole(*id)).collect();
    let mut merged_into = BTreeMap::new();
    for ((start, end), ids) in members {
        match merge(&ids, &mut constraints) {
            Ok(merged) => constraints[ids[0]] = merged,
            Err(pair) => return StrictOutcome::Doubtful(doubt(&pair)),
        }
        let (sent, returned) = (start + 1, end - 1);
        intervals[ids[0]] = Interval { sent, returned };
        merged_into.insert(ids[0], ids);
    }
    match problem.search_constraints(intervals, &constraints, &|_| true) {
        ConstraintOutcome::Linearizable => StrictOutcome::Valid,
        ConstraintOutcome::Undecided => StrictOutcome::OverBudget,
        ConstraintOutcome::NotLinearizable(conflict) => {
            let ids = conflict.calls.iter();
            let ids = ids.flat_map(|id| merged_into.remove(id).unwrap_or_else(|| vec![*id]));
            StrictOutcome::Doubtful(doubt(&Vec::from_iter(ids)))
        }
    }
}

/// Gives each unknown change a flag that must be unset when it takes effect, and that the next opposite change sets.
fn forbid_late_effects(problem: &mut Problem<'_>, constraints: &mut [Constraint]) {
    let calls = &problem.history.calls;
    let is_change = |id: &usize| {
        !calls[*id].call.operation.is_access()
            && !matches!(calls[*id].call.phase, Phase::Decision(_))
    };
    let mut ids = Vec::from_iter((0..calls.len()).filter(is_change));
    ids.sort_by_key(|id| calls[*id].sent);
    // The unknown changes that no opposite one has followed yet, by variable and value.
    let mut pending: BTreeMap<usize, BTreeMap<Text, Vec<usize>>> = BTreeMap::new();
    for id in ids {
        let mut overtaken = BTreeSet::new();
        for (variable, value) in &constraints[id].writes {
            let by_value = pending.entry(*variable).or_default();
            match calls[id].answer() {
                None => by_value.entry(value.clone()).or_default().push(id),
                Some(_) => overtaken.extend(
                    by_value
                        .extract_if(.., |it, _| it != value)
                        .flat_map(|it| it.1),
                ),
            }
        }
        for unknown in overtaken {
            let flag = problem.variables.len();
            problem.variables.push(Variable::Overtaken);
            constraints[id].writes.push((flag, "set".into()));
            let parts = constraints[unknown].condition.take().into_iter();
            let is_unset = Condition::Equals(flag, Text::default());
            constraints[unknown].condition = Some(Condition::all(parts.chain([is_unset])));
        }
    }
}

/// Takes the constraints of `ids`, and returns their union, or else two calls of which one affects the other.
fn merge(ids: &[usize], constraints: &mut [Constraint]) -> Result<Constraint, [usize; 2]> {
    let mut writes = BTreeMap::new();
    for &id in ids {
        for (variable, value) in std::mem::take(&mut constraints[id].writes) {
            match writes.insert(variable, (id, value.clone())) {
                Some((other, earlier)) if earlier != value => return Err([other, id]),
                _ => {}
            }
        }
    }
    let mut conditions = Vec::new();
    for &id in ids {
        if let Some(condition) = constraints[id].condition.take() {
            if let Some(writer) = writer_of(&condition, &writes) {
                return Err([writer, id]);
            }
            conditions.push(condition);
        }
    }
    let writes = writes.into_iter();
    Ok(Constraint {
        condition: (!conditions.is_empty()).then(|| Condition::all(conditions)),
        writes: writes.map(|(it, (_, value))| (it, value)).collect(),
    })
}

fn writer_of(condition: &Condition, writes: &BTreeMap<usize, (usize, Text)>) -> Option<usize> {
    match condition {
        Condition::Equals(variable, _) => Some(writes.get(variable)?.0),
        Condition::Not(inner) => writer_of(inner, writes),
        Condition::All(parts) | Condition::Any(parts) => {
            parts.iter().find_map(|part| writer_of(part, writes))
        }
    }
}
