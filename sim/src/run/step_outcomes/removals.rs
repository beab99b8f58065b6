//! Finds the first change of a run that may have ended each client's access, and so explains later denials.

use super::outcome::StepOutcome;
use gatehouse_judge::record::{Op, V2Ask};
use gatehouse_plans::plan::{ExpectedOutcome, Plan, PlanStep};
use std::collections::BTreeMap;

/// The number of that call for each client of the plan.
pub(super) struct FirstRemovals(Vec<Option<u64>>);

#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Affected<'p> {
    User(&'p str),
    Role(&'p str),
    Everyone,
}

impl FirstRemovals {
    pub(super) fn new(
        plan: &Plan,
        steps: &[StepOutcome<'_>],
        is_counted: impl Fn(&StepOutcome<'_>) -> bool,
    ) -> Self {
        let mut first = BTreeMap::new();
        let note = |first: &mut BTreeMap<_, u64>, affected, call: u64| {
            let earliest = first.entry(affected).or_insert(call);
            *earliest = call.min(*earliest);
        };
        for it in steps
            .iter()
            .filter(|it| it.has_succeeded() && is_counted(it))
        {
            if let Some(affected) = affected_by(&it.step.op) {
                note(&mut first, affected, it.call);
            }
        }
        for step in plan.setup.iter().chain(steps.iter().map(|it| it.step)) {
            if let Op::GrantRole { user, role } = &step.op
                && let Some(&call) = first.get(&Affected::Role(role))
            {
                note(&mut first, Affected::User(user), call);
            }
        }
        let any = first.values().min().copied();
        FirstRemovals(Vec::from_iter(plan.clients.iter().map(|client| {
            let logins = client.steps.iter().filter_map(|step| match &step.op {
                Op::Login { user, .. } => Some(Affected::User(user)),
                _ => None,
            });
            // A client without a login may act as any user.
            if logins.clone().next().is_none() {
                return any;
            }
            let own = logins.chain([Affected::Everyone]);
            own.filter_map(|it| first.get(&it).copied()).min()
        })))
    }

    /// Whether the removal for the client of `step` was sent before that step ended.
    pub(super) fn precede(&self, step: &StepOutcome<'_>) -> bool {
        self.0[step.position.0].is_some_and(|call| call <= step.latest_call)
    }

    /// Whether it was sent before that step began.
    pub(super) fn precede_request(&self, step: &StepOutcome<'_>) -> bool {
        self.before_request(step).is_some()
    }

    /// Returns the number of its call in that case.
    pub(super) fn before_request(&self, step: &StepOutcome<'_>) -> Option<u64> {
        self.0[step.position.0].filter(|call| *call < step.call)
    }
}

/// Whether `step` is meant to succeed, and then takes something away from a user or a role.
pub(in crate::run) fn is_removal(step: &PlanStep) -> bool {
    let is_preparation = match &step.op {
        Op::V2 { ask, .. } => matches!(ask, V2Ask::Enable {} | V2Ask::User { .. }),
        op => matches!(op, Op::AuthEnable {} | Op::AuthDisable {}),
    };
    affected_by(&step.op).is_some()
        && !is_preparation
        && matches!(step.when.expect, None | Some(ExpectedOutcome::Ok))
}

fn affected_by(op: &Op) -> Option<Affected<'_>> {
    Some(match op {
        Op::UserDelete { user } | Op::ChangePassword { user, .. } | Op::RevokeRole { user, .. } => {
            Affected::User(user)
        }
        Op::RoleDelete { role } | Op::RevokePermission { role, .. } => Affected::Role(role),
        Op::AuthEnable {} | Op::AuthDisable {} => Affected::Everyone,
        Op::V2 { ask, .. } => match ask {
            V2Ask::Enable {} | V2Ask::User { .. } | V2Ask::UserDelete { .. } => Affected::Everyone,
            V2Ask::Forbid { .. } | V2Ask::Revoke { .. } | V2Ask::RoleDelete { .. } => {
                Affected::Everyone
            }
            _ => return None,
        },
        _ => return None,
    })
}
