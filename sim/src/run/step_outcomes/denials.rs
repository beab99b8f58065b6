//! Finds out whether the denials that a plan expects after a removal of access depend on that removal. A step with a
//! misspelt key is denied in any case.

use super::outcome::StepOutcome;
use super::removals::{FirstRemovals, is_removal};
use crate::run::denial_evidence::DenialEvidence;
use gatehouse_clients::plan::ExpectedOutcome::{self, Denied, Refused};
use gatehouse_clients::plan::Plan;
use gatehouse_judge::operations::needed_access;
use gatehouse_judge::record::Op;
use std::collections::{BTreeMap, BTreeSet};

pub(super) fn evidence(plan: &Plan, steps: &[StepOutcome<'_>]) -> DenialEvidence {
    // Around a revocation that is undone, an expected denial may well concern an access that never existed.
    let mut last_grants = BTreeMap::new();
    for it in steps.iter().filter(|it| it.has_succeeded()) {
        if let Op::GrantRole { role, .. } | Op::GrantPermission { role, .. } = &it.step.op {
            last_grants.insert(role, it.call);
        }
    }
    let is_undone = |it: &StepOutcome<'_>| {
        matches!(&it.step.op, Op::RevokeRole { role, .. } | Op::RevokePermission { role, .. }
                if last_grants.get(role).is_some_and(|call| *call > it.call))
    };
    let removals = FirstRemovals::new(plan, steps, |it| is_removal(it.step) && !is_undone(it));
    let (mut evidence, mut allowed) = (DenialEvidence::default(), BTreeSet::new());
    for it in steps {
        let access = (it.client, it.token, needed_access(&it.step.op));
        if it.is_allowed() == Some(false) && removals.precede_request(it) {
            evidence.is_proved |= allowed.contains(&access);
            // No misspelt key makes a token invalid.
            if matches!(it.step.when.expect, Some(Denied | Refused)) && evidence.first.is_none() {
                evidence.first = Some(it.name(plan));
            }
        } else if it.is_allowed() == Some(true) && !access.2.is_empty() {
            allowed.insert(access);
        }
        evidence.is_proved |= shows_missing_removal(it);
    }
    evidence
}

/// Whether a forbidden call was not denied, or a password did not work, as happens in a run without the removals.
fn shows_missing_removal(it: &StepOutcome<'_>) -> bool {
    let is_denied = it.is_allowed() == Some(false);
    match (it.step.when.expect, it.outcome, &it.step.op) {
        (None | Some(ExpectedOutcome::Ok | ExpectedOutcome::Open), _, op) => {
            is_denied && matches!(op, Op::Login { .. })
        }
        (_, None, _) => false,
        // If one of these is allowed, it may wait until its timeout.
        (Some(Denied), _, Op::Lock { .. } | Op::Campaign { .. } | Op::Observe { .. }) => !is_denied,
        (Some(expected), Some(outcome), _) => !expected.met_by(outcome),
    }
}
