//! The result of a run.

use super::proof::RunProof;
use super::recorder::{Observations, RunDiagnostics};
use gatehouse::planted::Bug;
use gatehouse_judge::RevokedAccessStats;
use gatehouse_judge::subjects::SequenceStep;
use gatehouse_plans::plan::{ExpectedOutcome, Plan};

use gatehouse_judge::marks::CoverageCounts;
use gatehouse_judge::property::Property;
use gatehouse_judge::record::{History, Op, Outcome, V2Ask};
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use std::sync::Arc;
use std::time::Duration;

/// Result of a finished run, with its verdict and history.
#[derive(Clone, Debug)]
pub struct FinishedRun {
    /// Name of the plan.
    pub scenario: String,
    /// The plan that was run.
    pub plan: Arc<Plan>,
    /// Seed from which all random choices of the run were derived.
    pub seed: u64,
    /// Slug of the planted bug, if one was enabled.
    pub bug: Option<&'static str>,
    /// Verdict of the run. It comes from the history checker, or from the simulator if the simulator noticed a failure
    /// itself.
    pub verdict: Verdict,
    /// Hash of all events of the run. Two runs with the same plan and seed must have the same hash.
    pub trace_hash: u64,
    /// Number of calls that the clients made.
    pub ops: u64,
    /// Virtual time of the last event.
    pub virtual_time: Duration,
    /// Real duration of the run, including the checker.
    pub wall_time: Duration,
    /// Readable trace of the run, with one line of text for each input to the trace hash (the hash of the run's
    /// events). It is empty unless the option `keep_trace` was set.
    pub trace: Vec<String>,
    /// Counters that show what the run exercised. There is one for each delay window (a point in the server where a
    /// delay can be added), and one for each coverage point (a rare situation listed in `marks`). Each counts how
    /// often the run reached that point.
    pub marks: CoverageCounts,
    /// Measures how long a caller could still make serializable reads on a lagging member after the caller's access had
    /// been revoked.
    pub staleness: RevokedAccessStats,
    /// Recorded history of the run, which is the checker's input.
    pub history: History,
    /// Diagnostic data that the history does not contain, such as the injected delays.
    pub notes: RunDiagnostics,
    pub(crate) observations: Observations,
    /// What the run has tested of its plan.
    pub proof: RunProof,
    /// Whether the run violates an expectation of its plan, and does so without the planted bug too.
    pub fails_without_bug: bool,
}

impl FinishedRun {
    /// Returns the name by which `replay --seed` selects this run. The name is the seed, followed by any changes to
    /// that seed's normal run. For example, `1+7` is seed 1 with one injected delay.
    pub fn name(&self) -> String {
        self.history.header.run_name()
    }

    /// Returns the history with its plan, so that the run can be repeated from that file alone.
    pub fn history_with_plan(&self) -> History {
        let plan = Plan {
            seeds: vec![self.seed],
            bug: None,
            shows: Vec::new(),
            ..Plan::clone(&self.plan)
        };
        let mut history = self.history.clone();
        history.header.plan = Some(gatehouse_plans::plan::text(&plan));
        history
    }

    /// Returns the number of the last call of the step of `plan` that has this label, if the step has made one.
    pub fn call_of(&self, plan: &Plan, label: &str) -> Option<u64> {
        let mut steps = self.observations.steps.iter().map(|(step, _)| step);
        let label_of =
            |client: usize, step: usize| plan.clients[client].steps[step].when.label.as_deref();
        steps
            .find(|it| label_of(it.client, it.step) == Some(label))?
            .call
    }

    /// Returns the step at which one of the plan's sequences failed.
    pub fn failed_step(&self) -> Option<&SequenceStep> {
        self.verdict.subjects.step.as_ref()
    }

    /// Makes the failure with this signature the run's verdict, if the run has such a failure.
    pub fn focus_on(&mut self, signature: &str) {
        let failures = &mut self.notes.failures;
        if let Some(at) = failures
            .iter()
            .position(|failure| failure.signature == signature)
        {
            failures[..=at].rotate_right(1);
            self.verdict = failures[0].clone();
        }
    }

    /// Makes `verdict` that of the run and of its history, if the run has passed and `verdict` is not `ok`.
    pub fn set_undecided(&mut self, verdict: Verdict) {
        if self.verdict.is_ok() && !verdict.is_ok() {
            self.history.replace_finding(verdict.clone());
            self.notes.other_failure = self.history.header.etcd.as_ref().map(|_| verdict.clone());
            self.verdict = verdict;
        }
    }

    /// Returns the number of calls that a member allowed or rejected while authentication was on.
    pub fn auth_decisions(&self) -> u64 {
        // The v2 API has its own setting.
        let mut is_on = [false; 2];
        let mut count = 0;
        for call in gatehouse_judge::calls::in_order(&self.history) {
            let is_on = &mut is_on[usize::from(matches!(call.op, Op::V2 { .. }))];
            let is_answered = call
                .outcome
                .is_some_and(|it| ExpectedOutcome::Ok.is_decided_by(it));
            count += u64::from(*is_on && is_answered && !matches!(call.op, Op::Health { .. }));
            if let Some(Outcome::Ok(_)) = call.outcome {
                *is_on = match call.op {
                    Op::AuthEnable {}
                    | Op::V2 {
                        ask: V2Ask::Enable {},
                        ..
                    } => true,
                    Op::AuthDisable {}
                    | Op::V2 {
                        ask: V2Ask::Disable {},
                        ..
                    } => false,
                    _ => *is_on,
                };
            }
        }
        count
    }

    /// Whether this run detected its planted bug. This is true if a planted bug was enabled and the run violated a
    /// property. A run that only panicked or stopped making progress does not count, nor does an expectation that is wrong.
    pub fn found_bug(&self) -> bool {
        self.bug.is_some()
            && !self.fails_without_bug
            && self.verdict.kind == VerdictKind::Violation
            && self.verdict.property.as_deref() != Some(Property::Panic.id())
    }

    /// Whether the run has found `bug` through one of the bug's properties, and blames a call of one of the clients `by`
    /// if there are any.
    pub fn shows(&self, bug: Bug, by: &[String]) -> bool {
        let property = self.verdict.property.as_deref().unwrap_or_default();
        let is_blamed = || {
            let mut calls = gatehouse_judge::calls::in_order(&self.history);
            let blamed = calls.find(|call| Some(&call.number) == self.verdict.calls.first());
            blamed.is_some_and(|call| by.iter().any(|name| name == call.client))
        };
        self.found_bug() && bug.properties().contains(&property) && (by.is_empty() || is_blamed())
    }
}
