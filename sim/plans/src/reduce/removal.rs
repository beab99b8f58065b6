//! Removes ranges of elements from the lists in a plan. References to removed steps are removed too, so that the plan
//! stays valid.

use crate::plan::{Plan, PlanStep};
use std::collections::BTreeSet;
use std::ops::Range;

/// One of the lists in a test plan, such as its faults or its clients. The minimiser makes a failing plan smaller by
/// removing elements from these lists.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub enum ShrinkablePlanSection {
    /// The faults.
    Faults,
    /// The delays at named points in the server's code.
    Windows,
    /// The clients, each with all its steps.
    Clients,
    /// The steps of all clients, as one list.
    Steps,
    /// The set-up steps.
    Setup,
    /// The stalls of etcd.
    Stalls,
    /// The holds of `[race]`.
    Holds,
}

/// The lists in a plan from which the minimiser removes elements, in the order in which it tries them. A list comes
/// earlier if removing one of its elements shortens the run more.
pub const SECTIONS: [ShrinkablePlanSection; 7] = [
    ShrinkablePlanSection::Stalls,
    ShrinkablePlanSection::Clients,
    ShrinkablePlanSection::Faults,
    ShrinkablePlanSection::Windows,
    ShrinkablePlanSection::Holds,
    ShrinkablePlanSection::Steps,
    ShrinkablePlanSection::Setup,
];

impl ShrinkablePlanSection {
    /// Returns the length of the list in `plan` that `self` selects. For `Steps`, this is the total number of steps of
    /// all clients.
    pub fn len(self, plan: &Plan) -> usize {
        match self {
            ShrinkablePlanSection::Faults => plan.faults.len(),
            ShrinkablePlanSection::Windows => plan.windows.len(),
            ShrinkablePlanSection::Clients => plan.clients.len(),
            ShrinkablePlanSection::Steps => {
                plan.clients.iter().map(|client| client.steps.len()).sum()
            }
            ShrinkablePlanSection::Setup => plan.setup.len(),
            ShrinkablePlanSection::Stalls => plan.stalls.len(),
            ShrinkablePlanSection::Holds => plan.race.holds.len(),
        }
    }

    /// Returns smaller variants of `plan` for the minimiser to try. `self` names one list in the plan, such as its
    /// faults. That list is split into chunks of `size` elements, and each variant lacks one chunk.
    pub fn without_each_chunk(self, plan: &Plan, size: usize) -> Vec<Plan> {
        let starts = (0..self.len(plan)).step_by(size.max(1));
        starts
            .map(|start| self.without(plan, &(start..start + size)))
            .collect()
    }

    fn without(self, plan: &Plan, removed: &Range<usize>) -> Plan {
        let mut plan = plan.clone();
        match self {
            ShrinkablePlanSection::Faults => {
                plan.detach_faults(removed);
                remove_range(&mut plan.faults, removed);
            }
            ShrinkablePlanSection::Windows => remove_range(&mut plan.windows, removed),
            ShrinkablePlanSection::Clients => remove_range(&mut plan.clients, removed),
            ShrinkablePlanSection::Setup => remove_range(&mut plan.setup, removed),
            ShrinkablePlanSection::Stalls => remove_range(&mut plan.stalls, removed),
            ShrinkablePlanSection::Holds => remove_range(&mut plan.race.holds, removed),
            ShrinkablePlanSection::Steps => {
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

/// Repairs the references to steps that were removed from `plan`. Steps and faults refer to a step by its label.
///
/// - A step, fault or stall that waited for a removed step no longer waits for it.
/// - A step that used the auth token of a removed step is removed too, and so is a hold that names a removed step.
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
        (plan.race.holds).retain(|hold| hold.labels().all(|(_, label)| labels.contains(label)));
        let faults = plan.faults.iter_mut().map(|fault| &mut fault.when);
        let waits = faults.flat_map(|when| [&mut when.wait_for, &mut when.wait_for_start]);
        let bounds = (plan.stalls.iter_mut())
            .flat_map(|stall| [&mut stall.from, &mut stall.until, &mut stall.until_start]);
        for label in waits.chain(bounds).filter(|label| is_dangling(label)) {
            *label = None;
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
