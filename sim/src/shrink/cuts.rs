//! Removes ranges of elements from the lists in a plan. References to removed steps are removed too, so that the plan
//! stays valid.

use gatehouse_clients::plan::{Plan, Step};
use std::collections::BTreeSet;
use std::ops::Range;

/// A list in a plan from which the minimiser can remove elements.
#[derive(Clone, Copy)]
pub(super) enum Part {
    Faults,
    Windows,
    Clients,
    Steps,
    Setup,
}

/// All sections of a plan, starting with those whose removal shortens a run most.
pub(super) const PARTS: [Part; 5] = [
    Part::Clients,
    Part::Faults,
    Part::Windows,
    Part::Steps,
    Part::Setup,
];

impl Part {
    /// Returns the number of elements in this section of `plan`. Steps are counted across all clients.
    pub(super) fn len(self, plan: &Plan) -> usize {
        match self {
            Part::Faults => plan.faults.len(),
            Part::Windows => plan.windows.len(),
            Part::Clients => plan.clients.len(),
            Part::Steps => plan.clients.iter().map(|client| client.steps.len()).sum(),
            Part::Setup => plan.setup.len(),
        }
    }

    /// Splits this section into chunks of `size` elements, and returns one copy of `plan` per chunk with that chunk
    /// removed.
    pub(super) fn without_each(self, plan: &Plan, size: usize) -> Vec<Plan> {
        let starts = (0..self.len(plan)).step_by(size.max(1));
        starts
            .map(|start| self.without(plan, &(start..start + size)))
            .collect()
    }

    fn without(self, plan: &Plan, gone: &Range<usize>) -> Plan {
        let mut plan = plan.clone();
        match self {
            Part::Faults => leave_out(&mut plan.faults, gone),
            Part::Windows => leave_out(&mut plan.windows, gone),
            Part::Clients => leave_out(&mut plan.clients, gone),
            Part::Setup => leave_out(&mut plan.setup, gone),
            Part::Steps => {
                let mut number = 0;
                for client in &mut plan.clients {
                    client.steps.retain(|_| {
                        number += 1;
                        !gone.contains(&(number - 1))
                    });
                }
                plan.clients.retain(|client| !client.steps.is_empty());
            }
        }
        mend(&mut plan);
        plan
    }
}

fn leave_out<T>(list: &mut Vec<T>, gone: &Range<usize>) {
    let mut number = 0;
    list.retain(|_| {
        number += 1;
        !gone.contains(&(number - 1))
    });
}

/// Removes references to labels that no longer exist: waits for such a label are cleared, and steps that use its token
/// are removed.
fn mend(plan: &mut Plan) {
    loop {
        let steps = plan.clients.iter().flat_map(|client| &client.steps);
        let steps = plan.setup.iter().chain(steps);
        let labels: BTreeSet<String> = steps.filter_map(|step| step.when.label.clone()).collect();
        let is_gone =
            |label: &Option<String>| label.as_ref().is_some_and(|label| !labels.contains(label));
        let (before, mut after) = (labels.len(), 0);
        for client in &mut plan.clients {
            client
                .steps
                .retain(|step| !is_gone(&step.when.use_token_of));
            for Step { when, .. } in &mut client.steps {
                for wait in [&mut when.wait_for, &mut when.wait_for_start] {
                    if is_gone(wait) {
                        *wait = None;
                    }
                }
                after += usize::from(when.label.is_some());
            }
        }
        for fault in &mut plan.faults {
            for wait in [&mut fault.when.wait_for, &mut fault.when.wait_for_start] {
                if is_gone(wait) {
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
