//! Simulates a plan with a seed, and records what happens. It judges nothing.

use super::options::RunOptions;
use super::recorder::{Observations, RunDiagnostics};
use super::simulation::Simulation;
use super::workload::{
    Workload, WorkloadEnvironment, clients::ClientWorkload, greedy::GreedyWorkload,
    mirror::MirrorWorkload,
};
use super::{cluster, header, observed_order, open_calls};
use gatehouse::planted::Bug;
use gatehouse::platform::links;
use gatehouse_judge::marks::CoverageCounts;
use gatehouse_judge::record::History;
use gatehouse_judge::verdict::Verdict;
use gatehouse_plans::plan::Plan;
use std::sync::Arc;
use std::time::Duration;

pub(super) struct SimulatedRun {
    /// It lacks its last event, which has the run's failure.
    pub(super) history: History,
    /// The reason why the simulation could not go on, or what a probe has found.
    pub(super) failure: Verdict,
    /// The first expectation that a client has found unmet while it ran.
    pub(super) unmet_expectation: Verdict,
    pub(super) observations: Observations,
    pub(super) notes: RunDiagnostics,
    pub(super) marks: CoverageCounts,
    pub(super) bug: Option<Bug>,
    pub(super) trace_hash: u64,
    pub(super) trace: Vec<String>,
    pub(super) calls: u64,
    pub(super) elapsed: Duration,
}

pub(super) fn simulate(plan: &Arc<Plan>, seed: u64, options: &RunOptions) -> SimulatedRun {
    let simulation = Simulation::new(plan, seed, options);
    let mut marks = match (&plan.mirror, &plan.greedy) {
        (Some(_), _) => simulation.run(phases::<MirrorWorkload>),
        (_, Some(_)) => simulation.run(phases::<GreedyWorkload>),
        (None, None) => simulation.run(phases::<ClientWorkload>),
    };
    simulation.run_sequences();
    let (bug, mut record) = (simulation.bug, simulation.finish());
    let header = header::header(plan, seed, &record.collector.notes, bug, options);
    let mut history = record.take_history(header);
    let (mut notes, observations) = (record.collector.notes, record.collector.observations);
    // The coverage points and delay windows are places in Gatehouse.
    if options.etcd.is_some() {
        marks.clear();
    } else {
        marks.extend(gatehouse_judge::marks::count(&history));
    }
    notes.order = observed_order::read(plan, &history, &observations);
    if let Some((wanted, observed)) = plan.variation.order.as_ref().zip(notes.order.as_ref()) {
        let lacks = observed.obstacle.iter().map(|it| match it.is_prevented {
            true => format!("the order {wanted}, which cannot occur: {}", it.reason),
            false => format!("the order {wanted}, because {}", it.reason),
        });
        history.header.omitted.extend(lacks);
    }
    open_calls::add(&mut record.finding, plan, &history);
    SimulatedRun {
        history,
        failure: record.finding,
        unmet_expectation: record.unmet_expectation.unwrap_or_default(),
        observations,
        notes,
        marks,
        bug,
        trace_hash: record.trace.digest(),
        trace: record.trace.take_lines(),
        calls: record.calls,
        elapsed: record.elapsed,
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
