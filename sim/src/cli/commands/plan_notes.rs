//! The lines below the table of a batch: the parts of plans that tested nothing, and tolerated behaviour.

use gatehouse_plans::plural::counted;
use gatehouse_sim::run::{Caveats, FinishedRun};
use gatehouse_sim::run_name::is_generated;
use std::collections::BTreeMap;

#[derive(Default)]
pub(super) struct PlanNotes {
    /// The number of runs that lacked a part of their plan, by the plan's name and that part.
    omitted: BTreeMap<(String, String), u64>,
    /// By the name and the hash of the plan. The generated plans of a profile share one entry.
    caveats: BTreeMap<(String, Option<String>), Caveats>,
}

impl PlanNotes {
    pub(super) fn add(&mut self, run: &FinishedRun, is_large_batch: bool) {
        let (header, is_generated) = (&run.history.header, is_generated(&run.scenario));
        // Each seed has its own generated plan, so the numbers of their faults mean nothing together.
        let parts = match is_large_batch && is_generated {
            true => &["a step, fault or window that never happened or had no effect".to_owned()]
                [..header.omitted.len().min(1)],
            false => &header.omitted,
        };
        for part in parts {
            let key = (run.scenario.clone(), part.clone());
            *self.omitted.entry(key).or_default() += 1;
        }
        let hash = header.plan_hash.clone().filter(|_| !is_generated);
        let caveats = self
            .caveats
            .entry((run.scenario.clone(), hash))
            .or_default();
        caveats.add(run);
        // Many generated calls are meant to be rejected.
        if is_generated {
            caveats.untested.clear();
        }
    }

    pub(super) fn lines(&self) -> Vec<String> {
        let omitted = self.omitted.iter().map(|((name, part), runs)| {
            format!("{name}: left out of {}: {part}", counted(*runs, "run"))
        });
        let caveats = self.caveats.iter();
        let caveats = caveats
            .flat_map(|((name, _), it)| it.lines().map(move |line| format!("{name}: {line}")));
        omitted.chain(caveats).collect()
    }

    /// Returns the end of the line with the verdict, which is empty if there is nothing to add.
    pub(super) fn summary(&self) -> String {
        let sum = |count: fn(&Caveats) -> u64| self.caveats.values().map(count).sum::<u64>();
        let parts = [
            (
                sum(|it| (it.untested.len() + it.omitted.len()) as u64),
                "steps or faults without effect",
            ),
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
