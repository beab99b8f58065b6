//! Finds out which [goals](Goal) of its plan a run has tested.
//!
//! The counts, the holds and the cell of a plan are goals of each of its runs. The others need only some run, which
//! `PlanProof` looks for. A plan whose steps nobody chose, such as a generated one, has few or none of those.

mod cell;
mod counts;
mod disturbances;
mod expectations;
mod goal;
mod member_state;
mod race;
mod run_proof;
mod step_outcome;
mod steps;

pub use cell::CellAnswer;
pub use goal::Goal;
pub use run_proof::RunProof;

use super::etcd_verdict::omitted_parts;
use super::options::RunOptions;
use super::simulate::SimulatedRun;
use crate::run_name::is_generated;
use gatehouse_judge::verdict::Verdict;
use gatehouse_plans::plan::Plan;

/// Returns what `run` has tested, and its first failure: that of the simulation, an unmet expectation, or an untested goal
/// of each run. Adds the parts that it lacks to its header.
pub(super) fn prove(
    plan: &Plan,
    run: &mut SimulatedRun,
    options: &RunOptions,
) -> (RunProof, Verdict) {
    let missed = disturbances::missed(plan, run);
    let omitted = missed
        .iter()
        .map(|it| format!("{}, which {}", it.name, it.reason));
    run.history.header.omitted.extend(omitted);
    let mut proof = RunProof::default();
    // A plan's expectations describe a run that was carried out to its end.
    if !run.failure.is_ok() {
        return (proof, run.failure.clone());
    }
    let steps = step_outcome::outcomes(plan, &run.history, &run.observations);
    let mut verdict = counts::check(plan, options.general, &run.history, &run.marks);
    let hold = disturbances::ineffective_hold(plan, &run.observations);
    let cell = cell::answers(plan, &run.history, &run.observations);
    let is_cell = cell.is_some();
    let untested = match (&hold, cell) {
        (Some(reason), _) => Some((Goal::Holds, reason.clone())),
        (None, Some(Err(reason))) => Some((Goal::Cell, reason)),
        (None, answers) => {
            proof.cell_answers = answers.and_then(Result::ok).unwrap_or_default();
            None
        }
    };
    // Like `[expect]`, holds and cells describe a run without a chosen schedule.
    if let Some((goal, reason)) = untested.filter(|_| !plan.variation.has_schedule()) {
        verdict = verdict.or(Goal::verdict([(goal, reason.as_str())]));
    }
    if options.checks_steps() {
        let unmet = expectations::check(plan, &run.history, &steps, hold.as_deref(), &mut proof);
        verdict = verdict.or(run.unmet_expectation.clone()).or(unmet);
    }
    proof.racing_answer = race::answer(plan, &steps);
    let is_adapted = options.etcd.is_some() && !omitted_parts(plan).is_empty();
    if is_generated(&plan.name) || is_cell || is_adapted {
        proof.untested.clear();
    } else if !plan.expect.failing_steps {
        disturbances::prove(plan, &missed, run, &mut proof);
        if !steps.is_empty() {
            let removals = step_outcome::tested_removals(&run.history, &steps, None);
            steps::prove(plan, &run.history, &steps, &removals, &mut proof);
            race::prove(plan, &run.history, &steps, &removals, &mut proof);
        }
    }
    (proof, verdict)
}
