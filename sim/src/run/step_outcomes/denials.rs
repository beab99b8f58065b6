//! Finds out whether the denials that a plan expects after a removal of access depend on that removal. A step with a
//! misspelt key is denied in any case.

use super::outcome::StepOutcome;
use super::removals::{FirstRemovals, is_removal};
use crate::run::denial_evidence::DenialEvidence;
use gatehouse_judge::operations::needed_access;
use gatehouse_judge::record::Op;
use gatehouse_plans::plan::ExpectedOutcome::{self, Denied, Refused};
use gatehouse_plans::plan::Plan;
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn evidence(plan: &Plan, steps: &[StepOutcome<'_>]) -> DenialEvidence {
    // Around a revocation that is undone, an expected denial may well concern an access that never existed.
    let undone = undone_removals(plan, steps);
    let is_counted = |it: &StepOutcome<'_>| is_removal(it.step) && !undone.contains(&it.call);
    let removals = FirstRemovals::new(plan, steps, is_counted);
    let restored = clients_with_restored_access(steps, &removals);
    let (mut evidence, mut allowed) = (DenialEvidence::default(), BTreeSet::new());
    for it in steps {
        let access = (it.client, it.token, needed_access(&it.step.op));
        if it.is_allowed() == Some(false) && removals.precede_request(it) {
            evidence.is_proved |= allowed.contains(&access);
            // No misspelt key makes a token invalid or missing.
            let is_expected = matches!(it.step.when.expect, Some(Denied | Refused));
            let needs_proof = !it.lacks_credentials() && !restored.contains(&it.position.0);
            if is_expected && needs_proof && evidence.first.is_none() {
                evidence.first = Some(it.name(plan));
            }
        } else if it.is_allowed() == Some(true) && !access.2.is_empty() {
            allowed.insert(access);
        }
        if matches!(it.step.op, Op::Login { .. }) && removals.precede(it) {
            evidence.logins_after_removal.insert(it.position);
        }
        match (&it.step.op, it.is_allowed()) {
            (Op::Login { .. }, Some(true)) => _ = evidence.accepted_logins.insert(it.position),
            (Op::Login { .. }, Some(false)) => _ = evidence.refused_logins.insert(it.position),
            _ => evidence.is_proved |= shows_missing_removal(it),
        }
    }
    evidence
}

/// Returns the numbers of the calls whose removal a later step has undone, by granting the same thing again.
fn undone_removals(plan: &Plan, steps: &[StepOutcome<'_>]) -> BTreeSet<u64> {
    let succeeded = || steps.iter().filter(|it| it.has_succeeded());
    let setup = plan.setup.iter().map(|step| (&step.op, 0));
    let mut ops = Vec::from_iter(setup.chain(succeeded().map(|it| (&it.step.op, it.call))));
    ops.sort_by_key(|(_, call)| *call);
    // The latest grant of each role to each user, and of each key to each role.
    let (mut roles, mut keys) = (BTreeMap::new(), BTreeMap::new());
    // The latest of those that repeat an earlier grant, by user and by role.
    let (mut by_user, mut by_role) = (BTreeMap::new(), BTreeMap::new());
    for (op, call) in ops {
        match op {
            Op::GrantPermission { role, grant } => _ = keys.insert((role, &grant.key), call),
            Op::GrantRole { user, role } if roles.insert((user, role), call).is_some() => {
                by_user.insert(user, call);
                by_role.insert(role, call);
            }
            _ => {}
        }
    }
    let undone = succeeded().filter(|it| {
        let last_grant = match &it.step.op {
            Op::RevokeRole { user, role } => roles.get(&(user, role)),
            Op::RevokePermission { role, key, .. } => keys.get(&(role, key)),
            Op::RoleDelete { role } => by_role.get(role),
            Op::UserDelete { user } => by_user.get(user),
            _ => None,
        };
        last_grant.is_some_and(|call| *call > it.call)
    });
    undone.map(|it| it.call).collect()
}

/// Returns the clients that used some accesses before their removal, and all of them again after a later grant.
fn clients_with_restored_access(
    steps: &[StepOutcome<'_>],
    removals: &FirstRemovals,
) -> BTreeSet<usize> {
    let mut grants = BTreeSet::new();
    let mut unrestored: BTreeMap<usize, BTreeSet<_>> = BTreeMap::new();
    for it in steps.iter().filter(|it| it.is_allowed() == Some(true)) {
        let (client, op) = (it.position.0, &it.step.op);
        let access = needed_access(op);
        if matches!(op, Op::GrantRole { .. } | Op::GrantPermission { .. }) {
            grants.insert(it.call);
        } else if let Some(removal) = removals.before_request(it) {
            if grants.range(removal..it.call).next().is_some()
                && let Some(accesses) = unrestored.get_mut(&client)
            {
                accesses.remove(&access);
            }
        } else if !access.is_empty() {
            unrestored.entry(client).or_default().insert(access);
        }
    }
    unrestored.retain(|_, accesses| accesses.is_empty());
    unrestored.into_keys().collect()
}

/// Whether a forbidden call was not denied, as happens in a run without the removals.
fn shows_missing_removal(it: &StepOutcome<'_>) -> bool {
    let is_denied = it.is_allowed() == Some(false);
    match (it.step.when.expect, it.outcome, &it.step.op) {
        (None | Some(ExpectedOutcome::Ok | ExpectedOutcome::Open), ..) | (_, None, _) => false,
        // If one of these is allowed, it may wait until its timeout.
        (Some(Denied), _, Op::Lock { .. } | Op::Campaign { .. } | Op::Observe { .. }) => !is_denied,
        (Some(expected), Some(outcome), _) => !expected.met_by(outcome),
    }
}
