//! Finds the expected denials that may not depend on the removal of access that they wait for, as with a misspelt key.

use super::outcome::StepOutcome;
use super::removals::is_removal;
use crate::run::recorder::RunDiagnostics;
use gatehouse_clients::plan::{ExpectedOutcome, Plan};
use gatehouse_judge::operations::needs_same_access;
use std::collections::{BTreeMap, BTreeSet};

/// Fills in `denied_clients` and `unproved_denials`.
pub(super) fn note(plan: &Plan, steps: &[StepOutcome<'_>], notes: &mut RunDiagnostics) {
    let removals = steps
        .iter()
        .filter(|it| it.has_succeeded() && is_removal(it.step));
    let labels = BTreeSet::from_iter(removals.filter_map(|it| it.step.when.label.as_deref()));
    let mut by_client: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for it in steps {
        by_client.entry(it.position.0).or_default().push(it);
    }
    for (client, steps) in by_client {
        let client = &plan.clients[client];
        let mut denials = steps.clone();
        denials.retain(|it| it.step.when.expect == Some(ExpectedOutcome::Denied));
        if denials.is_empty() || !denials.iter().all(|it| it.has_expected_failure()) {
            continue;
        }
        notes.denied_clients.insert(client.name.clone());
        let first_wait = (client.steps.iter())
            .position(|step| step.awaited().any(|label| labels.contains(label)));
        denials.retain(|it| first_wait.is_some_and(|wait| wait <= it.position.1));
        // An earlier success with the same access saves the run without the removals.
        if let Some(first) = denials.first()
            && !(steps.iter())
                .any(|it| it.has_succeeded() && needs_same_access(&it.step.op, &first.step.op))
        {
            (notes.unproved_denials).insert(client.name.clone(), first.name(plan));
        }
    }
}
