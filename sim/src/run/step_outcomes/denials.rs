//! Finds out whether the denials that a plan expects after a removal of access depend on that removal. A step with a
//! misspelt key is denied in any case.

use super::outcome::StepOutcome;
use super::removals::{FirstRemovals, is_removal};
use crate::run::denial_evidence::DenialEvidence;
use gatehouse_clients::plan::ExpectedOutcome::{self, Denied, Refused};
use gatehouse_clients::plan::Plan;
use gatehouse_judge::Refusal;
use gatehouse_judge::operations::needed_access;
use gatehouse_judge::record::{Op, Outcome};
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn evidence(plan: &Plan, steps: &[StepOutcome<'_>]) -> DenialEvidence {
    // Around a revocation that is undone, an expected denial may well concern an access that never existed.
    let (mut role_grants, mut user_grants) = (BTreeMap::new(), BTreeMap::new());
    for it in steps.iter().filter(|it| it.has_succeeded()) {
        if let Op::GrantRole { role, .. } | Op::GrantPermission { role, .. } = &it.step.op {
            role_grants.insert(role, it.call);
        }
        if let Op::GrantRole { user, .. } = &it.step.op {
            user_grants.insert(user, it.call);
        }
    }
    let is_undone = |it: &StepOutcome<'_>| {
        let last_grant = match &it.step.op {
            Op::RevokeRole { role, .. }
            | Op::RevokePermission { role, .. }
            | Op::RoleDelete { role } => role_grants.get(role),
            Op::UserDelete { user } => user_grants.get(user),
            _ => None,
        };
        last_grant.is_some_and(|call| *call > it.call)
    };
    let removals = FirstRemovals::new(plan, steps, |it| is_removal(it.step) && !is_undone(it));
    let (mut evidence, mut allowed) = (DenialEvidence::default(), BTreeSet::new());
    for it in steps {
        let access = (it.client, it.token, needed_access(&it.step.op));
        if it.is_allowed() == Some(false) && removals.precede_request(it) {
            evidence.is_proved |= allowed.contains(&access);
            // No misspelt key makes a token invalid or missing.
            let is_expected = matches!(it.step.when.expect, Some(Denied | Refused));
            if is_expected && !lacks_credentials(it) && evidence.first.is_none() {
                evidence.first = Some(it.name(plan));
            }
        } else if it.is_allowed() == Some(true) && !access.2.is_empty() {
            allowed.insert(access);
        }
        match (&it.step.op, it.is_allowed()) {
            (Op::Login { .. }, Some(true)) => _ = evidence.accepted_logins.insert(it.position),
            (Op::Login { .. }, Some(false)) => _ = evidence.refused_logins.insert(it.position),
            _ => evidence.is_proved |= shows_missing_removal(it),
        }
    }
    evidence
}

fn lacks_credentials(it: &StepOutcome<'_>) -> bool {
    matches!(it.outcome, Some(Outcome::Refused { message, .. })
        if Refusal::from_message(message) == Some(Refusal::UserEmpty))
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
