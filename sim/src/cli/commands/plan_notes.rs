//! The lines below the table of a batch: the parts of plans that the runs lacked, and tolerated behaviour.

use gatehouse_sim::run::{FinishedRun, PlanProof};
use gatehouse_sim::run_name::is_generated;
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct PlanNotes {
    /// By the name and the hash of the plan. The generated plans of a profile share one entry.
    proofs: BTreeMap<(String, Option<String>), PlanProof>,
}

impl PlanNotes {
    pub(super) fn add(&mut self, run: &FinishedRun, is_large_batch: bool) {
        let (header, is_generated) = (&run.history.header, is_generated(&run.scenario));
        let hash = header.plan_hash.clone().filter(|_| !is_generated);
        let proof = self.proofs.entry((run.scenario.clone(), hash)).or_default();
        proof.add(run);
        // Each seed has its own generated plan, and most of them have a fault that comes too late.
        if is_generated && is_large_batch {
            proof.omitted.clear();
        }
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let notes = self.proofs.iter().flat_map(|((name, _), proof)| {
            let omitted = proof
                .omitted
                .iter()
                .map(|part| format!("left out of all runs: {part}"));
            omitted
                .chain(proof.notes())
                .map(move |line| format!("{name}: {line}"))
        });
        notes.collect()
    }

    /// Returns the end of the line with the verdict, which is empty if there is nothing to add.
    pub(super) fn summary(&self) -> String {
        let sum = |count: fn(&PlanProof) -> u64| self.proofs.values().map(count).sum::<u64>();
        let parts = [
            (sum(|it| it.omitted.len() as u64), "parts left out"),
            (
                sum(|it| it.cancelled_watches.len() as u64),
                "cancelled watches",
            ),
            (sum(|it| it.tolerated.values().sum()), "tolerated calls"),
        ];
        let parts = parts.iter().filter(|(count, _)| *count > 0);
        Vec::from_iter(parts.map(|(count, name)| format!("; {name}: {count}"))).concat()
    }
}
