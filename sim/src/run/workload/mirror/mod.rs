//! Runs a plan with the section `[mirror]`: the real mirror copies keys between two simulated clusters, while clients
//! move from one to the other.
//!
//! The history gets the calls, the changes of both clusters and the mirror's reports as workload records.

mod auth;
mod client;
mod context;
mod faults;
mod process;
mod process_faults;
mod progress;
mod watcher;

use super::{Workload, WorkloadEnvironment};
use crate::run::cluster::{MemberKind, SimulatedCluster};
use crate::support::session::Session;
use client::Client;
use context::{MirrorContext, MirroredCluster, RETRY_PAUSE, now};
use gatehouse_judge::record::workload::ClientRequest;
use gatehouse_judge::verdict::Verdict;
use gatehouse_judge::workloads::mirror_evidence::PREFIX;
use gatehouse_plans::plan::MirrorSide;
use gatehouse_plans::rng::{Rng, RngPurpose};
use madsim::runtime::{Handle, NodeHandle};
use madsim::task::NodeId;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// Time after the last fault and the last call within which the mirror must report `0 revisions behind`. It covers a
/// call's timeout, the longest backoff, and the expiry of the longest lease in both clusters.
const CATCH_UP_LIMIT: Duration = Duration::from_secs(100);

/// Spreads the holders of leases over connections, as separate clients would be.
const HOLDERS_PER_CONNECTION: usize = 50;

const IDLE_KEYS_PER_CALL: usize = 16;

const IDLE_VALUE_BYTES: usize = 1000;

const SIDES: [MirrorSide; 2] = [MirrorSide::Source, MirrorSide::Destination];

pub(in crate::run) struct MirrorWorkload {
    context: Arc<MirrorContext>,
    seed: u64,
    clients: NodeHandle,
    mirror: NodeId,
    /// Time at which the clients and faults begin.
    start: Duration,
}

// The spawned tasks are never aborted, and a panic would end the whole simulation, so their results are ignored.
impl Workload for MirrorWorkload {
    async fn boot(run: WorkloadEnvironment) -> Self {
        let (plan, seed) = (&run.plan, run.seed);
        let spec = plan.mirror.clone().expect("the plan has a mirror");
        let idle_keys = spec.idle_keys.unwrap_or(0);
        let idle_ms = plan.copy_ms(|_| idle_keys) + plan.page_reads_ms(idle_keys, IDLE_VALUE_BYTES);
        let context = Arc::new(MirrorContext {
            spec,
            idle_copy: Duration::from_millis(idle_ms),
            clusters: [start_cluster(&run, 2).await, start_cluster(&run, 3).await],
            recorder: run.recorder,
            evidence: Mutex::default(),
            mirror_faults: Mutex::default(),
            last_report: Mutex::default(),
            first_compared: OnceLock::new(),
            auth_enabled: OnceLock::new(),
            exit: OnceLock::new(),
        });
        let clients = context.clusters[0].members.clients().clone();
        let _ = clients.spawn(prepare(Arc::clone(&context), seed)).await;
        MirrorWorkload {
            mirror: process::boot(&context, &clients),
            context,
            seed,
            clients,
            start: now(),
        }
    }

    async fn work(&mut self) {
        run_clients_and_faults(&self.context, &self.clients, self.mirror, self.seed).await;
    }

    async fn heal(&mut self) {
        let catching_up = self.clients.spawn(catch_up(Arc::clone(&self.context)));
        let caught_up = timeout(CATCH_UP_LIMIT + self.context.idle_copy, catching_up).await;
        let sentence = match (self.context.exit.get(), caught_up) {
            (Some(reason), _) => format!("the mirror exited: {reason}"),
            (None, Err(_)) => {
                "the mirror did not report `0 revisions behind` after the faults".to_owned()
            }
            (None, Ok(_)) => return,
        };
        self.context.recorder.report(Verdict::stuck(sentence));
    }

    async fn collect(self) {
        let (context, clients) = (self.context, self.clients);
        Handle::current().kill(self.mirror);
        let _ = clients
            .spawn(complete_histories(Arc::clone(&context)))
            .await;
        context.recorder.add_to_trace(&[madsim::rand::random()]);
        for cluster in &context.clusters {
            cluster.members.shut_down().await;
        }
        let mut evidence = std::mem::take(&mut *context.evidence());
        if context.exit.get().is_none() {
            let calm = progress::calm_period(&context.spec);
            // `docs/moving.md`: the mirror "first compares all keys". That may take as long as after a restart, and
            // "two to seven round trips" for each transaction of idle keys, and a read for each of their pages.
            let compared = context.first_compared.get().unwrap_or(&Duration::MAX);
            let allowed = calm.start.max(progress::RECOVERY_TIME) + context.idle_copy;
            let compared = (self.start + allowed).min(*compared);
            evidence.calm = compared.max(self.start + calm.start)..self.start + calm.end;
        }
        context.recorder.add_records(evidence.into_records());
    }
}

async fn start_cluster(run: &WorkloadEnvironment, subnet: u8) -> MirroredCluster {
    let kind = MemberKind::Unobserved(subnet);
    let members = SimulatedCluster::boot(&run.plan, run.seed, &run.recorder, kind);
    members.wait_for_leader().await;
    let channels = (1..=members.size()).map(|member| members.connect(member, None));
    MirroredCluster {
        channels: channels.collect(),
        token: Mutex::default(),
        members,
    }
}

/// Starts recording, and writes the keys that the first comparison has to copy, replace and delete.
async fn prepare(context: Arc<MirrorContext>, seed: u64) {
    for side in SIDES {
        tokio::spawn(watcher::record(Arc::clone(&context), side));
    }
    let channel = context.cluster(MirrorSide::Source).channels[0].clone();
    // This key is outside the prefix. The watch shows whether it was written.
    let _ = Session {
        channel,
        token: None,
    }
    .put("first", 1)
    .await;
    let mut client = Client::new(&context, 0, seed);
    let sides = if context.spec.overwrite { 2 } else { 1 };
    for side in SIDES.into_iter().take(sides) {
        let put = |name| (format!("{PREFIX}{name}"), Some((side.name().to_owned(), 0)));
        client.side = side;
        // The call is not repeated, because an earlier attempt could then take effect after the mirror has started.
        let write = ClientRequest::Write(vec![put("both"), put(side.name())]);
        client.call(write).await;
        let idle = |number| {
            (
                format!("{PREFIX}idle/{number}"),
                Some((format!("{number:IDLE_VALUE_BYTES$}"), 0)),
            )
        };
        let keys = Vec::from_iter((0..context.spec.idle_keys.unwrap_or(0)).map(idle));
        for keys in keys.chunks(IDLE_KEYS_PER_CALL) {
            client.call(ClientRequest::Write(keys.to_vec())).await;
        }
    }
}

async fn run_clients_and_faults(
    context: &Arc<MirrorContext>,
    clients: &NodeHandle,
    mirror: NodeId,
    seed: u64,
) {
    let mut rng = Rng::new(seed, RngPurpose::Faults);
    let mut tasks = Vec::new();
    for fault in &context.spec.faults {
        let member = rng.between(1, context.cluster(fault.cluster).channels.len() as u64);
        tasks.push(clients.spawn(faults::run(
            Arc::clone(context),
            fault.clone(),
            member,
            mirror,
        )));
    }
    if let Some(interval) = context.spec.compact_every_ms.map(Duration::from_millis) {
        tasks.push(clients.spawn(faults::compact_routinely(Arc::clone(context), interval)));
    }
    if let Some(delay) = context.spec.auth_ms.map(Duration::from_millis) {
        for side in SIDES {
            clients.spawn(auth::enable(Arc::clone(context), side, delay));
        }
    }
    for (number, spec) in (1..).zip(&context.spec.clients) {
        tasks.push(clients.spawn(Client::new(context, number, seed).run(spec.clone(), now())));
        let holders = Vec::from_iter(0..spec.held_leases.unwrap_or(0));
        for holders in holders.chunks(HOLDERS_PER_CONNECTION) {
            let channel = context.cluster(MirrorSide::Source).members.connect(1, None);
            for holder in holders {
                let holder = Client::new(context, number * 100_000 + holder, seed);
                let ttl_s = spec.lease_s.unwrap_or(0);
                tasks.push(clients.spawn(holder.hold_lease(ttl_s, channel.clone())));
            }
        }
    }
    for task in tasks {
        let _ = task.await;
    }
}

/// Waits until the leases that the clients have left in the source have expired, and the mirror has caught up.
async fn catch_up(context: Arc<MirrorContext>) {
    let ttls = context
        .spec
        .clients
        .iter()
        .filter_map(|client| client.lease_s);
    sleep(Duration::from_secs(ttls.max().unwrap_or(0))).await;
    let revision = context.revision(MirrorSide::Source).await;
    context.evidence().source_reads.push((now(), revision));
    context.wait_for_zero_lag(0).await;
}

/// Waits until the recorded histories reach the clusters' current revisions.
async fn complete_histories(context: Arc<MirrorContext>) {
    for side in SIDES {
        let revision = context.revision(side).await;
        while context.with_history(side, |history| history.revision()) < revision {
            sleep(RETRY_PAUSE).await;
        }
    }
}
