//! Decides whether the runs of a plan have tested what the plan states.
//!
//! A plan states its faults, windows, stalls and expectations, that each client and each change of access works, and the
//! steps of its race. Each is a *goal*, which some run must reach. A run's name states its order and its delays, which that run
//! must have. Without either, the verdict is `undecided`. Generated plans and the cells of the matrix have their own proofs.

use super::batch::RunSpec;
use super::denial_evidence::DenialEvidence;
use super::finished::FinishedRun;
use super::run;
use super::step_outcomes::is_removal;
use gatehouse_judge::operations::is_auth_change;
use gatehouse_judge::property::Property;
use gatehouse_judge::record::Op;
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_plans::plan::{ExpectedOutcome, Plan, PlanStep, RunVariation};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The goals that a run has missed, each with a sentence that says what to change.
type MissedGoals = BTreeMap<String, String>;

/// Number of missed goals that a verdict describes.
const GOALS_SHOWN: usize = 3;

/// Number of seeds that are tried without a plan's removals. Under faults, one may leave the decisive call unanswered.
const CONTROL_SEEDS: u64 = 3;

/// The goals that the runs of one plan have reached so far.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Evidence {
    /// The goals that every run has missed. `None` before the first run.
    missed: Option<MissedGoals>,
    denials: DenialEvidence,
    /// The reasons for `undecided` that no further run can remove.
    doubts: Vec<String>,
    has_failure: bool,
    /// The plan's own seeds that have been run without a variation.
    seeds: BTreeSet<u64>,
    answers: BTreeMap<String, AnswerCounts>,
}

/// The numbers of runs in which a racing step was allowed, and in which its caller was denied.
#[derive(Clone, Copy, Debug, Default, serde::Serialize)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the names describe the fields")]
pub struct AnswerCounts {
    pub allowed: u64,
    pub denied: u64,
}

impl Evidence {
    /// Adds a run of the plan.
    pub fn add(&mut self, run: &FinishedRun) {
        let own = &run.notes.missed_goals;
        let missed = self.missed.get_or_insert_with(|| own.clone());
        missed.retain(|goal, _| own.contains_key(goal));
        self.denials.add(&run.notes.denials);
        for (label, is_allowed) in &run.notes.racing_answers {
            let counts = self.answers.entry(label.clone()).or_default();
            counts.allowed += u64::from(*is_allowed);
            counts.denied += u64::from(!*is_allowed);
        }
    }

    /// Returns the answers to the racing step `label`.
    pub fn answers(&self, label: &str) -> AnswerCounts {
        self.answers.get(label).copied().unwrap_or_default()
    }

    /// Adds a reason why the runs prove nothing.
    pub fn add_doubt(&mut self, sentence: impl IntoIterator<Item = String>) {
        self.doubts.extend(sentence);
    }

    /// Returns `ok` if there is no doubt and every goal was reached, and otherwise `undecided`.
    pub fn verdict(&self) -> Verdict {
        // A missed goal, such as a failed login, is often the cause of the doubts.
        let missed = self.missed.iter().flat_map(BTreeMap::values);
        let mut reasons = Vec::from_iter(missed.chain(&self.doubts).cloned());
        if reasons.is_empty() {
            return Verdict::ok();
        }
        let more = reasons.split_off(GOALS_SHOWN.min(reasons.len())).len();
        reasons.extend((more > 0).then(|| format!("There are {more} more. If the steps are random, set `failing_steps = true` in [expect]")));
        Verdict::undecided(Property::Coverage, reasons.join(". "))
    }

    /// Adds `run`, which `spec` describes, and makes it `undecided` if it has passed without its order or its delays.
    pub fn check_run(&mut self, spec: &RunSpec, run: &mut FinishedRun) {
        self.add(run);
        if spec.plan.variation.is_empty() && spec.plan.seeds.contains(&run.seed) {
            self.seeds.insert(run.seed);
        }
        if let Some(sentence) = missed_variation(&spec.plan, run) {
            run.set_undecided(Verdict::undecided(Property::Coverage, sentence));
        }
        self.has_failure |= !run.verdict.is_ok();
    }

    /// Makes `last`, the last run of its plan, `undecided` if all runs have passed without reaching some goal.
    ///
    /// Any seed can miss a goal by chance, so the seeds that the plan's file lists are tried first.
    pub fn conclude(
        mut self,
        spec: &RunSpec,
        last: &mut FinishedRun,
        own_seeds: impl FnOnce() -> Vec<u64>,
    ) {
        if self.has_failure {
            return;
        }
        let plan = Arc::new(Plan {
            variation: RunVariation::default(),
            ..Plan::clone(&spec.plan)
        });
        let seeds = (!self.verdict().is_ok()).then(own_seeds);
        for seed in seeds.into_iter().flatten() {
            let has_run = self.seeds.contains(&seed) || seed == last.seed && *plan == *spec.plan;
            if !has_run && !self.verdict().is_ok() {
                let own = run(&plan, seed, &spec.options);
                match own.verdict.is_ok() || own.bug.is_some() {
                    true => self.add(&own),
                    false => {
                        let sentence = format!("the plan's own seed {seed} gives {}", own.verdict);
                        return last
                            .set_undecided(Verdict::undecided(Property::Coverage, sentence));
                    }
                }
            }
        }
        if last.notes.has_goals {
            // Only `explore` has to reach the order in which the call is denied.
            self.require_effective_changes(
                &RunSpec {
                    plan,
                    ..spec.clone()
                },
                false,
            );
        }
        last.set_undecided(self.verdict());
    }

    /// Requires that the changes of access in the plan of `spec` decide the call of its race, and the expected denials that
    /// follow them. `has_all_orders` says whether the runs so far must have reached both answers to the racing call.
    pub fn require_effective_changes(&mut self, spec: &RunSpec, has_all_orders: bool) {
        self.check_race(spec, has_all_orders);
        self.check_denials(spec);
    }

    /// Runs `plan`, which lacks some steps of the plan of `spec`. An unexplained violation makes the result `undecided`.
    fn run_control(&mut self, plan: &Arc<Plan>, seed: u64, spec: &RunSpec) -> FinishedRun {
        let control = run(plan, seed, &spec.options);
        self.add_doubt(violation_of_control(
            &control.verdict,
            control.seed,
            control.bug,
        ));
        control
    }

    /// Unless the runs have shown it, repeats the plan without the clients' removals to see that these cause a denial.
    fn check_denials(&mut self, spec: &RunSpec) {
        if self.denials.unproved().is_none() || !self.verdict().is_ok() {
            return;
        }
        let control = without_steps(&spec.plan, is_removal);
        let first = spec.plan.first_seed();
        for seed in (0..CONTROL_SEEDS).map(|it| first.wrapping_add(it)) {
            if self.denials.unproved().is_some() && self.doubts.is_empty() {
                let control = self.run_control(&control, seed, spec);
                self.denials.add(&control.notes.denials);
            }
        }
        self.add_doubt(self.denials.unproved().map(|step| {
            format!(
                "no expected denial depends on a removal of access: {step} is not allowed without the removals either; \
                 check its user, its key and the set-up, or add a step that expects to lose an access"
            )
        }));
    }

    /// Some run must allow the racing call, and some run must deny it. A run without the change counts too, because the
    /// plan's waits can rule out one of the two.
    fn check_race(&mut self, spec: &RunSpec, has_all_orders: bool) {
        use ExpectedOutcome::{Ok, Open};
        let Some(race) = spec.plan.racing_steps() else {
            return;
        };
        let (call, change, op) = (race.call.label, race.change.label, &race.change.step.op);
        let AnswerCounts { allowed, denied } = self.answers(call);
        let expects_success = race.call.step.when.expect.map(|it| matches!(it, Ok | Open));
        let may_allow = has_all_orders && expects_success != Some(false);
        let may_deny = has_all_orders && expects_success != Some(true);
        let lacks_allowed = allowed == 0 && (removes_access(op) || may_allow);
        let lacks_denied = denied == 0 && is_auth_change(op) && may_deny;
        if !lacks_allowed && !lacks_denied || !self.verdict().is_ok() {
            return;
        }
        let control = without_steps(&spec.plan, |it| it.when.label.as_deref() == Some(change));
        let control = self.run_control(&control, spec.seed, spec);
        let is_allowed = control.notes.racing_answers.get(call).copied();
        if lacks_allowed && is_allowed != Some(true) {
            self.add_doubt([format!(
                "\"{call}\" was allowed in no run, not even without \"{change}\"; check its user, its key and the set-up"
            )]);
        } else if lacks_denied && is_allowed != Some(false) {
            self.add_doubt([format!(
                "\"{call}\" was denied in no run, with or without \"{change}\"; change the access that it uses, or \
                 give it expect = \"ok\""
            )]);
        }
    }
}

/// Describes the `verdict` of a run without some of the plan's steps, if it is a violation that neither the plan's
/// expectations nor a planted `bug` explain.
fn violation_of_control(verdict: &Verdict, seed: u64, bug: Option<&str>) -> Option<String> {
    let is_general = verdict.property.as_deref() != Some(Property::Scenario.id());
    (verdict.kind == VerdictKind::Violation && is_general && bug.is_none()).then(|| {
        format!("with reads in place of the tested changes of access, seed {seed} gives {verdict}")
    })
}

/// Replaces the clients' unwanted steps by reads, so that all other steps keep their places and times.
fn without_steps(plan: &Plan, is_unwanted: impl Fn(&PlanStep) -> bool) -> Arc<Plan> {
    let mut plan = plan.clone();
    let steps = plan.clients.iter_mut().flat_map(|it| &mut it.steps);
    steps
        .filter(|step| is_unwanted(step))
        .for_each(PlanStep::replace_by_read);
    plan.into()
}

/// Describes the order or the delay that the name of `run` has, but the run lacks.
fn missed_variation(plan: &Plan, run: &FinishedRun) -> Option<String> {
    let obstacle = run.notes.order.as_ref().and_then(|it| it.obstacle.as_ref());
    // A member that prevents an order has passed it.
    if let Some((order, obstacle)) = plan.variation.order.as_ref().zip(obstacle)
        && !obstacle.is_prevented
    {
        let reason = &obstacle.reason;
        return Some(format!(
            "the run missed the order {order}, because {reason}; `explore` finds the orders of this seed"
        ));
    }
    let (seed, wanted, name) = (run.seed, &plan.variation, run.name());
    (run.notes.variation != *wanted).then(|| {
        format!("run {seed}{wanted} ends before its last branch or delay point, or lacks that member, so it is the same as run {name}")
    })
}

fn removes_access(op: &Op) -> bool {
    use Op::{AuthDisable, GrantPermission, GrantRole, RoleAdd, UserAdd};
    is_auth_change(op)
        && !matches!(
            op,
            AuthDisable {}
                | GrantPermission { .. }
                | GrantRole { .. }
                | RoleAdd { .. }
                | UserAdd { .. }
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unexplained_violation_of_a_control_run_is_a_doubt() {
        for (property, bug, is_doubt) in [
            (Property::P1, None, true),
            (Property::P1, Some("bug"), false),
            (Property::Scenario, None, false),
        ] {
            let verdict = Verdict::violation(property, String::new());
            assert_eq!(violation_of_control(&verdict, 1, bug).is_some(), is_doubt);
        }
        assert_eq!(violation_of_control(&Verdict::ok(), 1, None), None);
    }
}
