//! Rejects plans whose steps deadlock by waiting for each other.

use super::value::{CheckResult, invalid};
use crate::plan::{ClientSpec, Plan, PlanStep, batches};
use std::collections::BTreeSet;

impl Plan {
    /// Checks that the plan's steps cannot deadlock by waiting for each other. The check walks through each client's
    /// steps without making any calls.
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

fn is_due(step: &PlanStep, done: &BTreeSet<&str>) -> bool {
    step.awaited().all(|label| done.contains(label))
}

/// Detects a deadlock among steps that wait for each other, by stepping through the clients without making calls.
///
/// `clients` holds each client's remaining steps, and `done` holds the labels of the finished steps. A client's next
/// step finishes once all labels that it waits for are in `done`. The function updates both arguments.
///
/// Returns `None` if all clients finish. Otherwise returns two strings about the first blocked step:
///
/// - its location in the plan, such as `client "alice", step 2, wait_for`;
/// - the label that it waits for.
fn advance<'p>(
    clients: &mut Vec<(&'p ClientSpec, &'p [PlanStep])>,
    done: &mut BTreeSet<&'p str>,
) -> Option<(String, &'p str)> {
    loop {
        let mut moved = false;
        for (_, steps) in clients.iter_mut() {
            while let Some(batch) = batches(steps).next()
                && is_due(&batch[0], done)
            {
                for step in batch {
                    if let Some(label) = step.when.label.as_deref().filter(|_| is_due(step, done)) {
                        moved |= done.insert(label);
                    }
                }
                if !batch.iter().all(|step| is_due(step, done)) {
                    break;
                }
                done.extend(batch.iter().filter_map(|step| step.when.label.as_deref()));
                *steps = &steps[batch.len()..];
                moved = true;
            }
        }
        clients.retain(|(_, steps)| !steps.is_empty());
        let (client, steps) = clients.first()?;
        if !moved {
            let blocked = steps.iter().position(|step| !is_due(step, done))?;
            let step = client.steps.len() - steps.len() + blocked + 1;
            let mut waits = steps[blocked].waits();
            let (field, label) = waits.find(|(_, label)| !done.contains(label))?;
            let name = &client.name;
            return Some((format!("client \"{name}\", step {step}, {field}"), label));
        }
    }
}
