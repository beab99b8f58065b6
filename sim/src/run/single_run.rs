//! Executes one run: simulates it, compares it with its plan, and has its history judged.

use super::finished::FinishedRun;
use super::options::RunOptions;
use super::simulate::simulate;
use super::{cpu_time, header, judge, proof};
use gatehouse::planted::Bug;
use gatehouse_judge::property::Property;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_plans::plan::Plan;
use std::sync::Arc;
use std::time::Instant;

/// Simulates `plan` with `seed`, checks the history, and returns the result. Its verdict leaves out the goals that another
/// run of the plan could test: [`test`](super::test) adds those.
pub fn run(plan: &Arc<Plan>, seed: u64, options: &RunOptions) -> FinishedRun {
    let start = Instant::now();
    cpu_time::start();
    let mut simulated = simulate(plan, seed, options);
    let (proof, finding) = proof::prove(plan, &mut simulated, options);
    let (mut history, mut notes) = (simulated.history, simulated.notes);
    history.finish(finding);
    if let Some(over) = history.events.last_mut() {
        over.at_us = simulated.elapsed.as_micros().try_into().unwrap_or(u64::MAX);
    }
    let (verdict, staleness) = judge::judge(&history, options, &mut notes);
    notes.settings = header::settings(plan, &verdict);
    (notes.plan_file, notes.is_stored_copy) = (options.plan_file.clone(), options.is_stored_copy);
    notes.cpu_time = cpu_time::since_last_call();
    let mut run = FinishedRun {
        scenario: plan.name.clone(),
        plan: Arc::clone(plan),
        seed,
        bug: simulated.bug.map(Bug::slug),
        verdict,
        trace_hash: simulated.trace_hash,
        trace: simulated.trace,
        ops: simulated.calls,
        virtual_time: simulated.elapsed,
        wall_time: start.elapsed(),
        marks: simulated.marks,
        staleness,
        history,
        notes,
        observations: simulated.observations,
        proof,
        fails_without_bug: false,
    };
    run.fails_without_bug =
        run.bug.is_some() && violates_plan(&run) && fails_without_bug(plan, seed, options);
    run
}

fn violates_plan(run: &FinishedRun) -> bool {
    run.verdict.kind == VerdictKind::Violation
        && run.verdict.property.as_deref() == Some(Property::Scenario.id())
}

/// Whether the run violates an expectation without its planted bug too. The plan itself is then wrong.
fn fails_without_bug(plan: &Plan, seed: u64, options: &RunOptions) -> bool {
    let plan = Arc::new(Plan {
        bug: None,
        ..plan.clone()
    });
    let options = RunOptions {
        general: options.general,
        etcd: options.etcd.clone(),
        brief: true,
        ..RunOptions::default()
    };
    violates_plan(&run(&plan, seed, &options))
}
