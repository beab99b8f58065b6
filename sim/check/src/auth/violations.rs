//! Finds one violation of each kind. After each conflict, the search repeats without the requirements of similar calls.
//! Removing requirements cannot create a conflict, so each one is a violation of the whole history.

use super::call::{AuthOperation, Caller, Phase};
use super::constraints::{Defect, Problem, Requirements};
use super::model::{Auth, AuthCallEffects, Level};
use super::race::{Race, RaceKind};
use super::recording::Recording;
use gatehouse_judge::linearizability::{ConstraintOutcome, RecordedCall, is_linearization};
use std::collections::BTreeMap;
use std::time::Duration;

#[derive(Default)]
pub(super) struct Races {
    pub(super) by_kind: BTreeMap<RaceKind, Race>,
    /// Whether a search ran out of budget.
    pub(super) is_incomplete: bool,
}

/// Returns `None` if there are too many chains of roles.
pub(super) fn find(recording: &Recording, model: &Auth) -> Option<Races> {
    let history = recording.at_level(model.level);
    let mut problem = Problem::new(model, &history, &recording.history)?;
    let mut races = Races::default();
    let first = match problem.search(true, &|order| is_linearization(model, &history, order)) {
        ConstraintOutcome::Linearizable => return Some(races),
        ConstraintOutcome::NotLinearizable(conflict) => Some(Race::of(&problem, &conflict)),
        ConstraintOutcome::Undecided => None,
    };
    races.is_incomplete = first.is_none();
    let has_values = problem.requirements.iter().any(|it| it.value.is_some());
    races.add_denied_writes(&mut problem);
    // A wrong decision explains more than a wrong value, and is easier to prove.
    races.add_conflicts(&mut problem, false);
    if has_values && (first.is_some() || !races.by_kind.is_empty()) {
        races.add_conflicts(&mut problem, true);
        if let Some(leak) = find_leak(recording) {
            races.add(leak);
        }
    }
    if let Some(first) = first.filter(|_| races.by_kind.is_empty()) {
        races.add(first);
    }
    Some(races)
}

/// Looks for a read that no staleness explains. The other searches report it as one of many late decisions.
fn find_leak(recording: &Recording) -> Option<Race> {
    let level = Level::Stale(Duration::MAX);
    let (model, history) = (recording.model(level), recording.at_level(level));
    let mut problem = Problem::new(&model, &history, &recording.history)?;
    let mut first_writes = BTreeMap::new();
    for call in recording.history.calls.iter().filter(|it| it.may_succeed()) {
        first_writes
            .entry(call.call.operation.written())
            .or_insert(call.sent);
    }
    for (needs, call) in problem.requirements.iter_mut().zip(&history.calls) {
        let written = first_writes.get(&call.revealed());
        let is_written = written.is_some_and(|sent| *sent < call.interval().returned);
        if needs.value.is_none() || needs.defect.is_some() || !is_written {
            *needs = Requirements::default();
        }
    }
    let mut races = Races::default();
    races.add_conflicts(&mut problem, true);
    races.by_kind.remove(&RaceKind::Leak)
}

impl Races {
    fn add(&mut self, race: Race) {
        self.by_kind.entry(race.kind).or_insert(race);
    }

    /// Finds the values that were read although every write of them was denied.
    fn add_denied_writes(&mut self, problem: &mut Problem<'_>) {
        let (calls, mut denied) = (&problem.history.calls, BTreeMap::new());
        for (id, call) in calls.iter().enumerate() {
            match call.call.operation.written() {
                Some(write) if call.may_succeed() => _ = denied.insert(write, None),
                Some(write) if !call.is_withdrawn() => _ = denied.entry(write).or_insert(Some(id)),
                _ => {}
            }
        }
        for (culprit, call) in calls.iter().enumerate() {
            if let Some(read @ (_, value)) = call.revealed()
                && let Some(&Some(write)) = denied.get(&read)
                && *value != problem.model.initial_value
                && call.answer().is_some()
                && !call.interval().precedes(calls[write].interval())
                && problem.requirements[culprit].value.take().is_some()
            {
                let (kind, calls) = (RaceKind::DeniedWrite, [write, culprit].into());
                self.add(Race {
                    kind,
                    culprit,
                    calls,
                });
            }
        }
    }

    fn add_conflicts(&mut self, problem: &mut Problem<'_>, checks_values: bool) {
        loop {
            match problem.search(checks_values, &|_| true) {
                ConstraintOutcome::Linearizable => break,
                ConstraintOutcome::NotLinearizable(conflict) => {
                    let race = Race::of(problem, &conflict);
                    // The decision of a split call has a higher index than its effect.
                    let mut ids = conflict.conditions.keys().copied();
                    let decision = ids.rfind(|id| problem.whole(*id) == race.culprit);
                    exempt_similar_calls(problem, decision.unwrap_or(race.culprit), race.kind);
                    self.add(race);
                }
                ConstraintOutcome::Undecided => {
                    self.is_incomplete = true;
                    break;
                }
            }
        }
    }
}

/// Removes at least one requirement of `culprit`, and the same ones from all calls that can be wrong in the same way.
fn exempt_similar_calls(problem: &mut Problem<'_>, culprit: usize, kind: RaceKind) {
    let class = |call: &RecordedCall<Auth>, defect: Option<Defect>| {
        let (operation, phase) = (&call.call.operation, call.call.phase);
        let denial = call.answer().filter(|it| !it.is_allowed()).cloned();
        let is_effect = matches!(phase, Phase::Effect(_));
        let has_token = matches!(operation, AuthOperation::Access(Caller::Token(_), ..));
        let shape = [
            operation.is_login(),
            operation.is_event(),
            is_effect,
            has_token,
        ];
        (shape, denial, defect)
    };
    let (calls, wrong) = (
        &problem.history.calls,
        problem.requirements[culprit].clone(),
    );
    let similar = class(&calls[culprit], wrong.defect);
    // Without a defect, the class includes all correct calls, which must keep their other requirements.
    let is_partial = wrong.defect.is_none() && calls[culprit].may_succeed();
    for (needs, call) in problem.requirements.iter_mut().zip(calls) {
        match kind {
            RaceKind::WrongValue => needs.value = None,
            _ if class(call, needs.defect) != similar => {}
            RaceKind::InvalidatedToken
            | RaceKind::ExpiredToken
            | RaceKind::UnissuedToken
            | RaceKind::WrongLogin
                if is_partial =>
            {
                needs.credential = None
            }
            _ if is_partial && wrong.permission.is_some() => needs.permission = None,
            _ => (needs.credential, needs.permission) = (None, None),
        }
    }
}
