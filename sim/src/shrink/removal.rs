//! Removes ranges of elements from the lists in a plan. References to removed steps are removed too, so that the plan
//! stays valid.

use gatehouse_clients::plan::{Plan, PlanStep};
use std::collections::BTreeSet;
use std::ops::Range;

/// A list in a plan from which the minimiser can remove elements.
#[derive(Clone, Copy)]
pub(super) enum PlanSection {
    Faults,
    Windows,
    Clients,
    Steps,
    Setup,
}

/// All lists in a plan from which the minimiser removes elements, starting with those where a removal shortens a run
/// most.
pub(super) const SECTIONS: [PlanSection; 5] = [
    PlanSection::Clients,
    PlanSection::Faults,
    PlanSection::Windows,
    PlanSection::Steps,
    PlanSection::Setup,
];

impl PlanSection {
    /// Returns the number of elements in this section of `plan`. Steps are counted across all clients.
    pub(super) fn len(self, plan: &Plan) -> usize {
        match self {
            PlanSection::Faults => plan.faults.len(),
            PlanSection::Windows => plan.windows.len(),
            PlanSection::Clients => plan.clients.len(),
            PlanSection::Steps => plan.clients.iter().map(|client| client.steps.len()).sum(),
            PlanSection::Setup => plan.setup.len(),
        }
    }

    /// Splits this section into chunks of `size` elements, and returns one copy of `plan` per chunk with that chunk
    /// removed.
    pub(super) fn without_each_chunk(self, plan: &Plan, size: usize) -> Vec<Plan> {
        let starts = (0..self.len(plan)).step_by(size.max(1));
        starts
            .map(|start| self.without(plan, &(start..start + size)))
            .collect()
    }

    fn without(self, plan: &Plan, removed: &Range<usize>) -> Plan {
        let mut plan = plan.clone();
        match self {
            PlanSection::Faults => remove_range(&mut plan.faults, removed),
            PlanSection::Windows => remove_range(&mut plan.windows, removed),
            PlanSection::Clients => remove_range(&mut plan.clients, removed),
            PlanSection::Setup => remove_range(&mut plan.setup, removed),
            PlanSection::Steps => {
                let mut number = 0;
                for client in &mut plan.clients {
                    client.steps.retain(|_| {
                        number += 1;
                        !removed.contains(&(number - 1))
                    });
                }
                plan.clients.retain(|client| !client.steps.is_empty());
            }
        }
        remove_dangling_references(&mut plan);
        plan
    }
}

fn remove_range<T>(list: &mut Vec<T>, removed: &Range<usize>) {
    let mut number = 0;
    list.retain(|_| {
        number += 1;
        !removed.contains(&(number - 1))
    });
}

/// Removes references to labelled steps that no longer exist. Waits for such a step are cleared, and steps that use the
/// auth token from such a step are removed.
fn remove_dangling_references(plan: &mut Plan) {
    loop {
        let steps = plan.clients.iter().flat_map(|client| &client.steps);
        let steps = plan.setup.iter().chain(steps);
        let labels: BTreeSet<String> = steps.filter_map(|step| step.when.label.clone()).collect();
        let is_dangling =
            |label: &Option<String>| label.as_ref().is_some_and(|label| !labels.contains(label));
        let (before, mut after) = (labels.len(), 0);
        for client in &mut plan.clients {
            client
                .steps
                .retain(|step| !is_dangling(&step.when.use_token_of));
            for PlanStep { when, .. } in &mut client.steps {
                for wait in [&mut when.wait_for, &mut when.wait_for_start] {
                    if is_dangling(wait) {
                        *wait = None;
                    }
                }
                after += usize::from(when.label.is_some());
            }
        }
        for fault in &mut plan.faults {
            for wait in [&mut fault.when.wait_for, &mut fault.when.wait_for_start] {
                if is_dangling(wait) {
                    *wait = None;
                }
            }
        }
        after += plan
            .setup
            .iter()
            .filter(|step| step.when.label.is_some())
            .count();
        // Repeat until no label disappears, because a step removed in this pass may have had a label too.
        if after == before {
            return;
        }
    }
}
