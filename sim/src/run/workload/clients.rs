//! The usual workload: the plan's clients make calls to one cluster while the plan's faults are injected.

use super::{Workload, WorkloadEnvironment};
use crate::run::cluster::{MemberKind, SimulatedCluster, costs};
use crate::run::context::RunContext;
use crate::run::delay_windows::InjectedDelayTracker;
use crate::run::probes::{self, calm_period, liveness, no_progress, resources, server_log};
use crate::run::{delay_points, faults};
use crate::support::captured_log::CapturedLog;
use gatehouse_judge::property::Property;
use gatehouse_judge::record::HistoryEventKind;
use gatehouse_judge::verdict::Verdict;
use gatehouse_plans::client::{self, Logins, SetupFailure};
use gatehouse_plans::labels::PlanStepProgressByLabel;
use gatehouse_plans::plan::ExtraCheck;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use xxhash_rust::xxh3::xxh3_64;

pub(in crate::run) struct ClientWorkload {
    context: Arc<RunContext>,
    delays: InjectedDelayTracker,
    log: CapturedLog,
    logins: Logins,
    /// Whether the cluster has served the set-up and, once that has run, the liveness check.
    is_serving: bool,
}

impl Workload for ClientWorkload {
    async fn boot(run: WorkloadEnvironment) -> Self {
        costs::install(&run.plan, run.seed, &run.recorder);
        let kind = run.etcd.map_or(MemberKind::Gatehouse, MemberKind::Etcd);
        let context = Arc::new(RunContext {
            cluster: SimulatedCluster::boot(&run.plan, run.seed, &run.recorder, kind),
            labels: PlanStepProgressByLabel::new(&run.plan),
            holds: OnceLock::new(),
            plan: run.plan,
            seed: run.seed,
            recorder: run.recorder,
        });
        let logins = set_up(&context).await;
        let is_serving = logins.is_ok();
        context.recorder.report(logins.as_ref().err().cloned());
        ClientWorkload {
            context,
            delays: run.delays,
            log: run.log,
            logins: logins.unwrap_or_default(),
            is_serving,
        }
    }

    async fn work(&mut self) {
        let context = &self.context;
        if self.is_serving {
            // A window that only the set-up has passed tests nothing about the clients.
            if !context.plan.clients.is_empty() && !context.plan.expect.failing_steps {
                context.recorder.forget_reached_windows();
            }
            run_clients_and_faults(context, &self.logins).await;
            context
                .recorder
                .report(resources::check_budget(context).err());
        }
    }

    async fn heal(&mut self) {
        self.context.cluster.heal(true);
        self.delays.heal().await;
        self.context.cluster.wait_for_slow_syncs().await;
        self.context.recorder.event(HistoryEventKind::Healed);
        if self.is_serving
            && let Err(failure) = liveness::check(&self.context).await
        {
            self.is_serving = false;
            self.context.recorder.report(failure);
        }
    }

    async fn collect(self) {
        let context = &self.context;
        let (plan, cluster, recorder) = (&context.plan, &context.cluster, &context.recorder);
        let is_gatehouse = cluster.etcd().is_none();
        if self.is_serving && is_gatehouse {
            recorder.report(liveness::check_removed_members(context).await.err());
            calm_period::wait_for_leases(context).await;
        }
        let voters = cluster.voters();
        if self.is_serving {
            self.delays.wait_for_calls().await;
            cluster.record_audit_logs(plan).await;
        }
        if self.is_serving && plan.has_checks_of_its_cluster() {
            let checks = cluster.clients().spawn(probes::run(Arc::clone(context)));
            // The task is never aborted, and its panic would end the whole simulation.
            recorder.report(checks.await.ok().and_then(Result::err));
        }
        recorder.add_to_trace(&cluster.io_counters());
        recorder.add_to_trace(&[madsim::rand::random()]);
        // The check of backups may stop a member, and proposals stay pending without a quorum.
        if is_gatehouse && !recorder.has_failed() && cluster.voters() == voters {
            recorder.report(resources::check_idle(context).await.err());
        }
        cluster.shut_down().await;
        recorder.report(cluster.jwt_keys().violation());
        if self.is_serving && plan.checks.contains(&ExtraCheck::Log) {
            recorder.report(server_log::check(&self.log, context));
        }
    }
}

async fn set_up(context: &Arc<RunContext>) -> Result<Logins, Verdict> {
    let calls = client::set_up(context.client_environment());
    let ended = context.cluster.clients().spawn(calls).await;
    match ended.unwrap_or_else(|error| Err(SetupFailure::Stuck(error.to_string()))) {
        Ok(logins) => Ok(logins),
        Err(SetupFailure::Refused(sentence)) => Err(Verdict::undecided(Property::Setup, sentence)),
        Err(SetupFailure::Stuck(sentence)) if context.recorder.has_reached_window() => {
            let advice = "windows also delay the set-up, so lower their `ms` or `chance`";
            let sentence = format!("{sentence}; {advice}");
            Err(Verdict::undecided(Property::Setup, sentence))
        }
        Err(SetupFailure::Stuck(sentence)) => Err(no_progress::finding(context, sentence)),
    }
}

/// Returns when every client has finished, and on etcd when the faults are over too.
async fn run_clients_and_faults(context: &Arc<RunContext>, logins: &Logins) {
    delay_points::start(delay_points::DelayInjectionContext {
        plan: Arc::clone(&context.plan),
        labels: context.labels.clone(),
        recorder: context.recorder.clone(),
        crash: faults::scheduled_crash::trigger(context),
    });
    let weak = Arc::downgrade(context);
    delay_points::intercept_messages(move |from, to| {
        weak.upgrade()?.cluster.message_fate(from, to)
    });
    context.start_holds();
    let start = tokio::time::Instant::now();
    let (pending, mut all_over) = tokio::sync::mpsc::channel(1);
    let mut faults = faults::start(context, &pending);
    drop(pending);
    faults::stalls::start(context);
    faults.extend(faults::key_rotation::start(context));
    let planned = context.plan.clients.iter().enumerate();
    let named = planned.flat_map(|(planned, client)| {
        let names = client.names().into_iter();
        names.map(move |name| (planned, name))
    });
    let clients: Vec<_> = named
        .map(|(planned, name)| {
            // The removal of another client, as in shrinking, does not change the random choices of this one.
            let number = xxh3_64(name.as_bytes());
            let machine = context
                .cluster
                .machine_of_client(&context.plan.clients[planned].name);
            machine.spawn(client::run(
                context.client_environment(),
                planned,
                name,
                number,
                logins.clone(),
            ))
        })
        .collect();
    for client in clients {
        // The result can be ignored: clients are never aborted, and a client's panic ends the whole simulation.
        let _ = client.await;
    }
    // Plans for Gatehouse spread their faults beyond the clients' end, and have always been cut off there.
    if context.cluster.etcd().is_some() {
        // The other half of the limit is left for the liveness check.
        let left = Duration::from_millis(context.plan.limit_ms / 2).saturating_sub(start.elapsed());
        if tokio::time::timeout(left, all_over.recv()).await.is_err() {
            context
                .recorder
                .note_omitted("the faults after the last step and half of `limit_ms`".to_owned());
        }
    }
    for fault in faults {
        fault.abort();
    }
    delay_points::stop();
    faults::stalls::finish(context).await;
}
