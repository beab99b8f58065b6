//! Collects what the verdicts of a plan's runs do not say: the parts that no run tested, and tolerated behaviour.

use super::evidence::Evidence;
use super::finished::FinishedRun;
use gatehouse_judge::abbreviate::one_line;
use gatehouse_judge::black_box::ToleratedServerBehaviour;
use std::collections::BTreeMap;

/// The limits of what the runs of one plan have shown.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Caveats {
    /// The goals that the runs have reached.
    pub evidence: Evidence,
    runs: u64,
    /// For each step whose `expect` some runs have not decided, their number and the first one's reason.
    undecided: BTreeMap<String, (u64, String)>,
    /// The steps that succeeded in no run and the expectations that no run decided, each with the first run's reason.
    pub untested: BTreeMap<String, String>,
    /// The parts of the plan that every run lacks, such as faults without effect.
    pub omitted: Vec<String>,
    /// The number of runs in which each watch that expects `ok` was cancelled.
    pub cancelled_watches: BTreeMap<String, u64>,
    /// The number of calls that showed each behaviour which only etcd's rules allow.
    pub tolerated: BTreeMap<ToleratedServerBehaviour, u64>,
}

impl Caveats {
    /// Adds a run of the plan.
    pub fn add(&mut self, run: &FinishedRun) {
        let (untested, omitted) = (&run.notes.untested, &run.history.header.omitted);
        self.runs += 1;
        self.evidence.add(run);
        for (step, reason) in &run.notes.undecided {
            self.undecided
                .entry(step.clone())
                .or_insert_with(|| (0, reason.clone()))
                .0 += 1;
        }
        if self.runs == 1 {
            (self.untested, self.omitted) = (untested.clone(), omitted.clone());
        }
        self.untested.retain(|part, _| untested.contains_key(part));
        self.omitted.retain(|part| omitted.contains(part));
        for watch in &run.notes.cancelled_watches {
            *self.cancelled_watches.entry(watch.clone()).or_default() += 1;
        }
        for (behaviour, calls) in &run.notes.tolerated {
            *self.tolerated.entry(*behaviour).or_default() += calls;
        }
    }

    /// Returns a line for each `expect` that only some of the runs have decided.
    pub fn partly_decided(&self) -> impl Iterator<Item = String> {
        let partly = self
            .undecided
            .iter()
            .filter(|(_, (runs, _))| *runs < self.runs);
        partly.map(|(step, (runs, reason))| {
            let all = self.runs;
            one_line(&format!(
                "the `expect` of {step} was not decided in {runs} of {all} runs; {reason}"
            ))
        })
    }

    /// Returns a line for each untested step, cancelled watch and tolerated behaviour.
    pub fn lines(&self) -> impl Iterator<Item = String> {
        let (untested, tolerated) = (self.untested.iter(), self.tolerated.iter());
        let untested = untested.map(|(part, reason)| one_line(&format!("{part}; {reason}")));
        let cancelled = self.cancelled_watches.iter().map(|(watch, runs)| {
            let (watch, all) = (one_line(watch), self.runs);
            format!(
                "{watch} in {runs} of {all} runs; to forbid that, expect \"open\" instead of \"ok\""
            )
        });
        untested.chain(cancelled).chain(
            tolerated.map(|(it, calls)| format!("tolerated by the rules of etcd: {it} ({calls})")),
        )
    }
}
