//! Rejects plans whose steps deadlock by waiting for each other.

use super::value::{CheckResult, invalid};
use crate::plan::{ClientSpec, Plan, PlanStep};
use std::collections::BTreeSet;

impl Plan {
    /// Checks for a deadlock by stepping through the clients without making their calls.
    pub(super) fn check_waits(&self) -> CheckResult {
        let mut done: BTreeSet<&str> = self
            .setup
            .iter()
            .filter_map(|step| step.when.label.as_deref())
            .collect();
        let mut remaining: Vec<(&ClientSpec, &[PlanStep])> = self
            .clients
            .iter()
            .map(|client| (client, client.steps.as_slice()))
            .collect();
        match advance(&mut remaining, &mut done) {
            Some((field, label)) => invalid(
                field,
                format!(
                    "the step labelled \"{label}\" is never reached, because steps wait for each other (deadlock)"
                ),
            ),
            None => Ok(()),
        }
    }
}

/// Removes steps from the front of each client's list until every client has finished or is blocked. `done` collects
/// the labels of the removed steps. On a deadlock, returns the path of the first blocked step's wait field, and the
/// label that it waits for.
fn advance<'p>(
    clients: &mut Vec<(&'p ClientSpec, &'p [PlanStep])>,
    done: &mut BTreeSet<&'p str>,
) -> Option<(String, &'p str)> {
    loop {
        let mut moved = false;
        for (_, steps) in clients.iter_mut() {
            while let Some((step, rest)) = steps.split_first()
                && step.awaited().all(|label| done.contains(label))
            {
                done.extend(step.when.label.as_deref());
                *steps = rest;
                moved = true;
            }
        }
        clients.retain(|(_, steps)| !steps.is_empty());
        let (client, steps) = clients.first()?;
        if !moved {
            let step = client.steps.len() - steps.len() + 1;
            let mut waits = steps[0].waits();
            let (field, label) = waits.find(|(_, label)| !done.contains(label))?;
            let name = &client.name;
            return Some((format!("client \"{name}\", step {step}, {field}"), label));
        }
    }
}
