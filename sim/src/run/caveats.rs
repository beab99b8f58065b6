//! Collects what the verdicts of a plan's runs do not say: the parts that no run tested, and tolerated behaviour.

use super::finished::FinishedRun;
use gatehouse_judge::abbreviate::abbreviated;
use gatehouse_judge::live::ToleratedServerBehaviour;
use std::collections::BTreeMap;

/// The limits of what the runs of one plan have shown.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Caveats {
    has_runs: bool,
    /// The steps that succeeded in no run and the expectations that no run decided, each with the first run's reason.
    pub untested: BTreeMap<String, String>,
    /// The parts of the plan that every run lacks, such as faults without effect.
    pub omitted: Vec<String>,
    /// The number of calls that showed each behaviour which only etcd's rules allow.
    pub tolerated: BTreeMap<ToleratedServerBehaviour, u64>,
}

impl Caveats {
    /// Adds a run of the plan.
    pub fn add(&mut self, run: &FinishedRun) {
        let (untested, omitted) = (&run.notes.untested, &run.history.header.omitted);
        if !std::mem::replace(&mut self.has_runs, true) {
            (self.untested, self.omitted) = (untested.clone(), omitted.clone());
        }
        self.untested.retain(|part, _| untested.contains_key(part));
        self.omitted.retain(|part| omitted.contains(part));
        for (behaviour, calls) in &run.notes.tolerated {
            *self.tolerated.entry(*behaviour).or_default() += calls;
        }
    }

    /// Returns a line for each untested step, and for each tolerated behaviour.
    pub fn lines(&self) -> impl Iterator<Item = String> {
        let (untested, tolerated) = (self.untested.iter(), self.tolerated.iter());
        let untested = untested.map(|(part, reason)| abbreviated(&format!("{part}; {reason}")));
        untested.chain(
            tolerated.map(|(it, calls)| format!("tolerated by the rules of etcd: {it} ({calls})")),
        )
    }
}
