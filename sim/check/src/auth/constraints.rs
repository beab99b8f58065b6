//! Translates a history of the model `auth` into the input of the search.

use super::bounds::{Bounds, UnknownChanges, ValueBounds};
use super::call::{AuthOperation, AuthResponse, Phase};
use super::conditions::{AccessClass, Conditions, permitted};
use super::effects::{Assignment, Variable, current_value, set};
use super::model::{Auth, AuthCallEffects, Level};
use super::periods::Periods;
use gatehouse_judge::linearizability::{
    BUDGET, Condition, Constraint, ConstraintOutcome, History, Interval, NEVER, RecordedCall,
    search_constraints,
};
use gatehouse_judge::text::Text;
use std::collections::BTreeSet;

/// Number of paths up to which the condition of every access includes all of them.
const FEW_PATHS: usize = 4;

/// Maximum number of paths that are selected for one access. Beyond it, sharing the whole condition saves memory.
const SELECTED_PATHS_MAX: usize = 256;

pub(super) struct Problem<'h> {
    pub(super) model: &'h Auth,
    pub(super) history: &'h History<Auth>,
    /// The history with the recorded intervals.
    pub(super) recorded: &'h History<Auth>,
    pub(super) variables: Vec<Variable<'h>>,
    pub(super) requirements: Vec<Requirements>,
    intervals: Vec<Interval>,
    pub(super) writes: Vec<Vec<(usize, Text)>>,
}

/// The conditions under which a call succeeds. Those that are `None` are not checked.
#[derive(Clone, Default)]
pub(super) struct Requirements {
    pub(super) credential: Option<Condition>,
    pub(super) permission: Option<Condition>,
    pub(super) value: Option<Condition>,
    pub(super) defect: Option<Defect>,
}

/// The reason why a response is wrong in every order of the calls.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Defect {
    NeverIssued,
    Invalidated,
    NeverGranted,
    Revoked,
    WronglyDenied,
}

impl<'h> Problem<'h> {
    /// `history` is `recorded` with the wider intervals that the level allows. Returns `None` if there are too many chains
    /// of roles.
    pub(super) fn new(
        model: &'h Auth,
        history: &'h History<Auth>,
        recorded: &'h History<Auth>,
    ) -> Option<Self> {
        let mut conditions = Conditions::new(model, history, UnknownChanges::AtAnyTime);
        let requirements = history.calls.iter().map(|call| Requirements {
            credential: match (&call.call.operation, call.call.phase) {
                (_, Phase::Effect(id)) => Some(conditions.equals(set(Variable::Allowed(id)))),
                (AuthOperation::Login { credentials, .. }, _) => {
                    Some(conditions.accepts(credentials))
                }
                _ => None,
            },
            value: required_value(model, call).map(|value| conditions.equals(value)),
            ..Requirements::default()
        });
        let mut problem = Problem {
            model,
            history,
            recorded,
            variables: Vec::new(),
            requirements: requirements.collect(),
            intervals: history.calls.iter().map(RecordedCall::interval).collect(),
            writes: Vec::new(),
        };
        for class in conditions.access_classes() {
            problem.add_accesses(&class, &mut conditions)?;
        }
        (problem.variables, problem.writes) = (conditions.variables.names, conditions.writes);
        Some(problem)
    }

    /// Returns the index of the recorded call of which the call `id` is a phase.
    pub(super) fn whole(&self, id: usize) -> usize {
        match self.history.calls[id].call.phase {
            Phase::Decision(whole) | Phase::Authorisation(whole) => whole,
            Phase::Whole | Phase::Effect(_) | Phase::Authentication => id,
        }
    }

    pub(super) fn search(
        &self,
        checks_values: bool,
        is_valid: &dyn Fn(&[usize]) -> bool,
    ) -> ConstraintOutcome {
        let (intervals, constraints) = self.constraints(checks_values);
        self.search_constraints(intervals, &constraints, is_valid)
    }

    pub(super) fn constraints(&self, checks_values: bool) -> (Vec<Interval>, Vec<Constraint>) {
        let constraints = self.requirements.iter().enumerate().map(|(id, needs)| {
            let value = if checks_values { &needs.value } else { &None };
            let parts = [&needs.credential, &needs.permission, value];
            let parts = Vec::from_iter(parts.into_iter().flatten().cloned());
            let condition = match self.history.calls[id].may_succeed() {
                _ if parts.is_empty() => None,
                true => Some(Condition::all(parts)),
                false => Some(Condition::all(parts).negated()),
            };
            let writes = self.writes[id].clone();
            Constraint { condition, writes }
        });
        (self.intervals.clone(), constraints.collect())
    }

    pub(super) fn search_constraints(
        &self,
        intervals: Vec<Interval>,
        constraints: &[Constraint],
        is_valid: &dyn Fn(&[usize]) -> bool,
    ) -> ConstraintOutcome {
        let variables = self.variables.len();
        search_constraints(intervals, constraints, variables, BUDGET, is_valid)
    }

    fn add_accesses(
        &mut self,
        class: &AccessClass<'h>,
        conditions: &mut Conditions<'h>,
    ) -> Option<()> {
        let paths = conditions.paths(class)?;
        let permission = conditions
            .bounds
            .of(&paths.condition(), class.count_calls());
        let mut authorised = Vec::new();
        for (caller, ids) in class.groups.iter().flat_map(|it| &it.by_caller) {
            let is_valid = conditions.is_valid(caller);
            let credential = conditions.bounds.of(&is_valid, ids.len());
            let both = credential.and(&permission);
            let [invalid, denied] = [&credential, &both].map(|it| it.possible.complement());
            for &id in ids {
                let call = &self.history.calls[id];
                let (certain, needs_credential, needs_permission) =
                    match (call.call.phase, call.answer()) {
                        (Phase::Authentication, _) => (&credential.certain, true, false),
                        (Phase::Authorisation(_), _) => (&permission.certain, false, true),
                        (_, Some(AuthResponse::InvalidToken)) => (&invalid, true, false),
                        (_, Some(AuthResponse::Denied)) => (&denied, true, true),
                        _ => (&both.certain, true, true),
                    };
                // A stale decision never needs a state before the last one that certainly explains it.
                let explained = certain.last_until(self.recorded.calls[self.whole(id)].sent);
                self.intervals[id].sent = call.sent.max(explained.unwrap_or(0));
                self.requirements[id].defect = defect(call, &credential, &permission);
                self.requirements[id].credential = needs_credential.then(|| is_valid.clone());
                authorised.extend(needs_permission.then_some(id));
            }
        }
        authorised.sort_by_key(|id| self.intervals[*id].sent);
        let intervals = Vec::from_iter(authorised.iter().map(|id| self.intervals[*id]));
        let [allowing, denying] = [paths.allowing, paths.denying]
            .map(|paths| select_paths(&paths, &intervals, &conditions.bounds));
        for ((id, allowing), denying) in authorised.into_iter().zip(allowing).zip(denying) {
            self.requirements[id].permission = Some(permitted(allowing, denying));
        }
        Some(())
    }
}

/// Returns the assignment under which `call` may reveal its value, or `None` if it always may.
fn required_value<'h>(model: &Auth, call: &'h RecordedCall<Auth>) -> Option<Assignment<'h>> {
    let (resource, value) = call.revealed().filter(|_| model.level.checks_values())?;
    if model.level == Level::Linearizable && !call.call.operation.is_event() {
        return Some(current_value(model, resource, value));
    }
    (*value != model.initial_value).then(|| set(Variable::WasWritten(resource, value)))
}

fn defect(call: &RecordedCall<Auth>, credential: &Bounds, permission: &Bounds) -> Option<Defect> {
    let (interval, both) = (call.interval(), [credential, permission]);
    if !call.may_succeed() {
        let is_certain = |it: &&Bounds| it.certain.covers_since(interval).is_some();
        return both.iter().all(is_certain).then_some(Defect::WronglyDenied);
    }
    match both.map(|bounds| bounds.possible.excludes_since(interval)) {
        [Some(0), _] => Some(Defect::NeverIssued),
        [Some(_), _] => Some(Defect::Invalidated),
        [None, Some(0)] => Some(Defect::NeverGranted),
        [None, Some(_)] => Some(Defect::Revoked),
        [None, None] => None,
    }
}

/// Returns, for each of the sorted `intervals`, the condition that one of `paths` exists. It omits the paths that cannot
/// exist then, except the one that ended last, through which a counterexample names the revocation.
fn select_paths(
    paths: &[Condition],
    intervals: &[Interval],
    bounds: &ValueBounds,
) -> Vec<Condition> {
    let all = Condition::any(paths.iter().cloned());
    let is_cheaper =
        paths.len() <= SELECTED_PATHS_MAX && !bounds.is_worth_listing(&all, intervals.len());
    if paths.len() <= FEW_PATHS || is_cheaper {
        return vec![all; intervals.len()];
    }
    let mut periods = Vec::new();
    for (path, condition) in paths.iter().enumerate() {
        let ranges = bounds
            .periods(condition, false, &Periods::until(NEVER))
            .into_ranges();
        periods.extend(ranges.into_iter().map(|it| (it.start, it.end, path)));
    }
    periods.sort_unstable();
    let (mut begun, mut later) = (BTreeSet::new(), &periods[..]);
    let select = |interval: &Interval| {
        let (new, rest) = later.split_at(later.partition_point(|it| it.0 <= interval.sent));
        begun.extend(new.iter().map(|(_, end, path)| (*end, *path)));
        later = rest;
        let now = (interval.sent + 1, 0);
        let current = begun.range(now..).chain(begun.range(..now).next_back());
        let upcoming = later.iter().take_while(|it| it.0 <= interval.returned);
        let selected = current.map(|it| it.1).chain(upcoming.map(|it| it.2));
        let selected = Vec::from_iter(selected.take(SELECTED_PATHS_MAX + 1));
        if selected.len() > SELECTED_PATHS_MAX {
            return all.clone();
        }
        let distinct = BTreeSet::from_iter(selected).into_iter();
        Condition::any(distinct.map(|path| paths[path].clone()))
    };
    intervals.iter().map(select).collect()
}
