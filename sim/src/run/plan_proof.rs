//! Combines what the runs of one plan have tested.

use super::finished::FinishedRun;
use super::proof::Goal;
use gatehouse_judge::abbreviate::one_line;
use gatehouse_judge::black_box::ToleratedServerBehaviour;
use gatehouse_judge::verdict::Verdict;
use std::collections::{BTreeMap, BTreeSet};

/// What the runs of one plan have shown, beyond their verdicts.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct PlanProof {
    runs: u64,
    tested: BTreeSet<Goal>,
    /// The number of runs that have missed each goal, and the first one's reason.
    missed: BTreeMap<Goal, (u64, String)>,
    fails_without_bug: bool,
    /// The answers to the call of the race.
    pub answers: AnswerCounts,
    /// The parts of the plan that every run lacks, such as faults without effect.
    pub omitted: Vec<String>,
    /// The number of runs in which each watch that expects `ok` was cancelled.
    pub cancelled_watches: BTreeMap<String, u64>,
    /// The number of calls that showed each behaviour which only etcd's rules allow.
    pub tolerated: BTreeMap<ToleratedServerBehaviour, u64>,
}

/// The numbers of runs in which a racing step was allowed, and in which its caller was denied.
#[derive(Clone, Copy, Debug, Default, serde::Serialize)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the names describe the fields")]
pub struct AnswerCounts {
    pub allowed: u64,
    pub denied: u64,
}

/// The runs of a plan that were made. They decide which goals of its race apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Search {
    /// Seeds, which need not have every order.
    Seeds,
    /// All orders of the race.
    AllOrders,
    /// A part of the orders. Another shard, or the search before it was resumed, has run the others.
    SomeOrders,
}

impl PlanProof {
    /// Adds a run of the plan.
    pub fn add(&mut self, run: &FinishedRun) {
        let proof = &run.proof;
        let omitted = &run.history.header.omitted;
        self.runs += 1;
        self.fails_without_bug |= run.fails_without_bug;
        self.tested.extend(&proof.tested);
        for (goal, reason) in &proof.untested {
            self.missed
                .entry(*goal)
                .or_insert_with(|| (0, reason.clone()))
                .0 += 1;
        }
        self.answers.allowed += u64::from(proof.racing_answer == Some(true));
        self.answers.denied += u64::from(proof.racing_answer == Some(false));
        if self.runs == 1 {
            self.omitted.clone_from(omitted);
        }
        self.omitted.retain(|part| omitted.contains(part));
        for watch in &proof.cancelled_watches {
            *self.cancelled_watches.entry(watch.clone()).or_default() += 1;
        }
        for (behaviour, calls) in &run.notes.tolerated {
            *self.tolerated.entry(*behaviour).or_default() += calls;
        }
    }

    /// Adds a reason why the runs are not those that were asked for, if there is one.
    pub fn add_mismatch(&mut self, reason: Option<String>) {
        if let Some(reason) = reason {
            self.missed
                .entry(Goal::RequestedRuns)
                .or_insert((0, reason));
        }
    }

    /// Returns `ok` if some run has tested each goal that applies to `search`, and otherwise `undecided`.
    pub fn verdict(&self, search: Search) -> Verdict {
        let applies = |goal: &Goal| match goal {
            Goal::AllowingOrder | Goal::DenyingOrder => search == Search::AllOrders,
            Goal::RacingRemoval => search != Search::SomeOrders,
            _ => true,
        };
        let untested = self
            .missed
            .iter()
            .filter(|(goal, _)| applies(goal) && !self.tested.contains(goal));
        Goal::verdict(untested.map(|(goal, (_, reason))| (*goal, reason.as_str())))
    }

    /// Returns a line for each `expect` that only some of the runs have decided.
    pub fn partly_decided(&self) -> impl Iterator<Item = String> {
        let is_partly = |goal: &Goal| matches!(goal, Goal::Expect(_)) && self.tested.contains(goal);
        let partly = self.missed.iter().filter(move |(goal, _)| is_partly(goal));
        partly.map(|(_, (runs, reason))| {
            one_line(&format!("in {runs} of {} runs, {reason}", self.runs))
        })
    }

    /// Returns a line for each cancelled watch and tolerated behaviour, and one if a planted bug is wrongly suspected.
    pub fn notes(&self) -> impl Iterator<Item = String> {
        let cancelled = self.cancelled_watches.iter().map(|(watch, runs)| {
            let watch = one_line(watch);
            let all = self.runs;
            format!(
                "{watch} in {runs} of {all} runs; to forbid that, expect \"open\" instead of \"ok\""
            )
        });
        let wrong_plan = "the planted bug is not the cause; the run also fails without it";
        let wrong_plan = self.fails_without_bug.then(|| wrong_plan.to_owned());
        let tolerated = self.tolerated.iter();
        cancelled.chain(wrong_plan).chain(
            tolerated.map(|(it, calls)| format!("tolerated by the rules of etcd: {it} ({calls})")),
        )
    }
}
