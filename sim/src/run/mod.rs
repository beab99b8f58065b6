//! Executes one run: simulates a plan with a seed on a dedicated thread, and returns the verdict.
//!
//! A run has five phases. The plan's workload *boots* its cluster, *works* while faults are injected, *heals* the faults,
//! and *collects* what only the members can tell. All of that goes into the history, which the checker then *judges*.

mod batch;
mod caveats;
mod cell_proof;
mod cluster;
mod context;
mod cpu_time;
mod credentials;
mod delay_points;
mod delay_windows;
mod denial_evidence;
mod etcd_verdict;
mod evidence;
mod expectations;
mod faults;
mod finished;
mod goals;
mod header;
mod holds;
mod judge;
pub mod log_lines;
mod member_state;
mod observed_order;
mod open_calls;
mod options;
mod preemption;
mod probes;
mod recorder;
mod simulation;
mod step_outcomes;
mod time_limit;
mod watchdog;
mod window;
mod workload;

pub use crate::sequences::{RECOVERY_SEEDS, SEQUENCES};
pub use batch::{RunSpec, run_all, run_each};
pub use caveats::Caveats;
pub use credentials::password::PASSWORD_MARKER;
pub use etcd_verdict::omitted_parts;
pub use evidence::{AnswerCounts, Evidence};
pub use finished::FinishedRun;
pub use header::{COMMIT, plan_hash, settings};
pub use options::RunOptions;
pub use recorder::{
    CellAnswer, InjectedDelay, MemberState, ObservedOrder, Obstacle, RunDiagnostics,
};

use gatehouse::planted::Bug;
use gatehouse::platform::links;
use gatehouse_judge::property::Property;
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_plans::plan::Plan;
use simulation::Simulation;
use std::sync::Arc;
use std::time::Instant;
use workload::{
    Workload, WorkloadEnvironment, clients::ClientWorkload, greedy::GreedyWorkload,
    mirror::MirrorWorkload,
};

/// Simulates `plan` with `seed`, checks the history, and returns the result.
pub fn run(plan: &Arc<Plan>, seed: u64, options: &RunOptions) -> FinishedRun {
    let start = Instant::now();
    cpu_time::start();
    let simulation = Simulation::new(plan, seed, options);
    let mut marks = match (&plan.mirror, &plan.greedy) {
        (Some(_), _) => simulation.run(phases::<MirrorWorkload>),
        (_, Some(_)) => simulation.run(phases::<GreedyWorkload>),
        (None, None) => simulation.run(phases::<ClientWorkload>),
    };
    simulation.run_sequences();
    let (bug, mut record) = (simulation.bug, simulation.finish());
    let header = header::header(plan, seed, &record.collector.notes, bug, options);
    let (mut history, mut notes) = (record.take_history(header), record.collector.notes);
    // The coverage points and delay windows are places in Gatehouse.
    if options.etcd.is_some() {
        marks.clear();
    } else {
        marks.extend(gatehouse_judge::marks::count(&history));
    }
    notes.order = observed_order::read(plan, &history, &notes);
    if let Some((wanted, observed)) = plan.variation.order.as_ref().zip(notes.order.as_ref()) {
        let lacks = observed.obstacle.iter().map(|it| match it.is_prevented {
            true => format!("the order {wanted}, which cannot occur: {}", it.reason),
            false => format!("the order {wanted}, because {}", it.reason),
        });
        history.header.omitted.extend(lacks);
    }
    let steps = step_outcomes::check(plan, &history, options, &mut notes);
    open_calls::add(&mut record.finding, plan, &history);
    // A plan's expectations describe a run that was carried out to its end.
    if record.finding.is_ok() {
        record.finding =
            expectations::check(plan, options.general, &history, &marks).unwrap_or_default();
        let hold = step_outcomes::ineffective_hold(plan, &notes);
        let gap = hold.or_else(|| cell_proof::gap(plan, &history, &mut notes));
        // Like `[expect]`, holds and cells describe a run without a chosen schedule.
        if let Some(sentence) = gap.filter(|_| !plan.variation.has_schedule()) {
            record.finding = (record.finding).or(Verdict::undecided(Property::Coverage, sentence));
        }
        if options.checks_steps() {
            record.finding = record
                .finding
                .or(record.unmet_expectation.unwrap_or_default())
                .or(steps);
        }
    }
    history.finish(record.finding);
    if let Some(over) = history.events.last_mut() {
        over.at_us = record.elapsed.as_micros().try_into().unwrap_or(u64::MAX);
    }
    let (verdict, staleness) = judge::judge(&history, options, &mut notes);
    notes.settings = header::settings(plan, &verdict);
    (notes.plan_file, notes.is_stored_copy) = (options.plan_file.clone(), options.is_stored_copy);
    notes.cpu_time = cpu_time::since_last_call();
    let mut run = FinishedRun {
        scenario: plan.name.clone(),
        seed,
        bug: bug.map(Bug::slug),
        verdict,
        trace_hash: record.trace.digest(),
        trace: record.trace.take_lines(),
        ops: record.calls,
        virtual_time: record.elapsed,
        wall_time: start.elapsed(),
        marks,
        staleness,
        history,
        notes,
    };
    goals::complete(plan, &mut run);
    if run.bug.is_some() && violates_plan(&run) {
        check_without_bug(plan, options, &mut run);
    }
    run
}

fn violates_plan(run: &FinishedRun) -> bool {
    run.verdict.kind == VerdictKind::Violation
        && run.verdict.property.as_deref() == Some(Property::Scenario.id())
}

/// Finds out whether the planted bug is what violates an expectation in `failed`. The plan itself may be wrong.
fn check_without_bug(plan: &Plan, options: &RunOptions, failed: &mut FinishedRun) {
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
    if violates_plan(&run(&plan, failed.seed, &options)) {
        failed.notes.fails_without_bug = true;
        let (part, reason) = (
            "the planted bug is not the cause",
            "the run also fails without it",
        );
        failed
            .notes
            .untested
            .insert(part.to_owned(), reason.to_owned());
    }
}

async fn phases<W: Workload>(environment: WorkloadEnvironment) {
    let network = &environment.plan.network;
    links::install(cluster::latency_range(network.latency_ms), network.loss);
    environment.recorder.branch_at_start();
    let mut workload = W::boot(environment).await;
    workload.work().await;
    workload.heal().await;
    workload.collect().await;
}
