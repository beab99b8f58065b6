//! Turns one fault of a plan into effects on the cluster.

use crate::run::cluster::{
    DiskEffect, Effect, EffectId, LinkEnd, MemberLinks, MessageFaults, NetworkEffect,
};
use crate::run::context::RunContext;
use futures_util::future::join_all;
use gatehouse::platform;
use gatehouse_judge::record::FaultEvent;
use gatehouse_plans::plan::{DiskOperation, FaultKind, LinkDirection, MemberSelector, RandomRange};
use gatehouse_plans::rng::Rng;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// Longest wait of `cut-peers` for a new leader, in election timeouts.
const LEADER_WAIT_ELECTION_TIMEOUTS: u64 = 20;

/// A fault whose time has come.
pub(super) struct Injection<'c> {
    pub(super) context: &'c RunContext,
    /// Position of the fault in the plan.
    pub(super) number: usize,
    pub(super) duration: Option<Duration>,
    pub(super) rng: Rng,
}

impl Injection<'_> {
    /// Injects the fault. If it has a duration, also waits for its end and undoes it.
    pub(super) async fn run(mut self) {
        let RunContext { cluster, plan, .. } = self.context;
        let cut = |links| Effect::Network(NetworkEffect::Cut(links));
        let effect = match &plan.faults[self.number].kind {
            FaultKind::Kill { member } => Effect::PoweredOff(self.pick(member)),
            FaultKind::Crash { member } => Effect::Crashed(self.pick(member)),
            FaultKind::Pause { member } => match self.pick(member) {
                member if !cluster.has_process(member) => return,
                member => Effect::Paused(member),
            },
            FaultKind::Isolate { member } => {
                Effect::Network(NetworkEffect::Isolated(self.pick(member)))
            }
            FaultKind::CutOff { member, direction } => {
                let member = self.pick(member);
                cut(MemberLinks::new(&self.peers(member), &[member], *direction))
            }
            FaultKind::Partition { a, b, direction } => match self.links([a, b], *direction) {
                Some(links) => cut(links),
                None => return self.note(false),
            },
            FaultKind::SlowLink {
                a,
                b,
                ms,
                direction,
            } => match self.links([a, b], *direction) {
                Some(links) => Effect::Network(NetworkEffect::Slow(links, *ms)),
                None => return self.note(false),
            },
            FaultKind::Latency { ms } => Effect::Network(NetworkEffect::Latency(*ms)),
            FaultKind::Loss { rate } => Effect::Network(NetworkEffect::Loss(*rate)),
            FaultKind::Messages { fates } => {
                Effect::Messages(MessageFaults::new(*fates, self.rng.draw()))
            }
            FaultKind::ClockDrift { member, ppm } => Effect::ClockDrift(self.pick(member), *ppm),
            FaultKind::ClockJump { member, ms } => Effect::ClockOffset(self.pick(member), *ms),
            FaultKind::DiskError {
                member,
                operation,
                next,
            } => self.on_disk(member, errors(*operation, *next)),
            FaultKind::DiskFull { member, room } => {
                let room = self.rng.between(room.low, room.high);
                self.on_disk(member, DiskEffect::Full(room))
            }
            FaultKind::DiskStall { member } => self.on_disk(member, DiskEffect::Stalled),
            FaultKind::DiskSlow { member, ms } => self.on_disk(member, DiskEffect::Slow(*ms)),
            FaultKind::CutPeers { member } => return self.cut_peers(member).await,
            FaultKind::PowerCut { member, operations } => {
                return self.power_cut(member, *operations).await;
            }
            FaultKind::DiskRot {
                member,
                bytes,
                running,
            } => return self.rot(member, *bytes, *running).await,
            FaultKind::DiskLoss { member } => return self.lose_disk(member).await,
            FaultKind::ForceNewCluster { member } => return self.force_new_cluster(member).await,
            FaultKind::Restart { member, version } => {
                return self.restart(member, version.as_deref());
            }
            FaultKind::Resume { member } => {
                let member = self.pick(member);
                return self.note_if(cluster.resume(member));
            }
            FaultKind::Join { member } => return self.note_if(cluster.start_spare(*member)),
            FaultKind::Heal {} => return self.heal(),
        };
        self.end_in_time(self.begin(effect)).await;
    }

    fn pick(&mut self, members: &MemberSelector) -> u64 {
        self.context
            .fault_target(self.number + 1, members, &mut self.rng)
    }

    fn links(
        &mut self,
        groups: [&[MemberSelector]; 2],
        direction: LinkDirection,
    ) -> Option<MemberLinks> {
        let choose = |it: &MemberSelector| self.context.choose_once(it, &mut self.rng);
        let members = MemberSelector::choose_groups(groups, choose)?;
        let [a, b] = [0, 1].map(|side| {
            let clients = self.context.plan.clients.iter().filter(|client| {
                groups[side]
                    .iter()
                    .any(|it| it.client() == Some(&client.name))
            });
            let clients = clients.map(|it| LinkEnd::Client(it.name.clone(), it.names()));
            Vec::from_iter(clients.chain(members[side].iter().copied().map(LinkEnd::Member)))
        });
        Some(MemberLinks::between(&a, &b, direction))
    }

    fn peers(&self, member: u64) -> Vec<u64> {
        let all = 1..=self.context.cluster.size();
        all.filter(|peer| *peer != member).collect()
    }

    fn on_disk(&mut self, member: &MemberSelector, effect: DiskEffect) -> Effect {
        let member = self.pick(member);
        Effect::Disk(member, effect, self.context.cluster.disk_activity(member))
    }

    fn note_if(&self, has_happened: bool) {
        if has_happened {
            self.context.recorder.note_fault(self.number);
        }
    }

    fn note(&self, has_effect: bool) {
        self.note_if(true);
        if !has_effect {
            self.context.recorder.note_ineffective_fault(self.number);
        }
    }

    fn begin(&self, effect: Effect) -> EffectId {
        self.note_if(true);
        self.context.cluster.begin(Some(self.number), effect)
    }

    async fn end_in_time(&self, effect: EffectId) {
        if let Some(duration) = self.duration {
            sleep(duration).await;
            self.context.cluster.end(effect);
        }
    }

    async fn start_in_time(&self, member: u64, outage: EffectId, event: FaultEvent<&'static str>) {
        if let Some(duration) = self.duration {
            sleep(duration).await;
            let cluster = &self.context.cluster;
            cluster.allow_extra_boot(member, event);
            cluster.end(outage);
        }
    }

    fn restart(mut self, member: &MemberSelector, version: Option<&str>) {
        let (cluster, member) = (&self.context.cluster, self.pick(member));
        if let Some(version) = version {
            cluster.upgrade(member, version);
        }
        if let Some(etcd) = cluster.etcd() {
            etcd.upgrade(member);
        }
        self.note_if(cluster.restart(member) || version.is_some());
    }

    fn heal(self) {
        self.context.recorder.fault(FaultEvent::Heal);
        self.note(self.context.cluster.heal(false));
    }

    /// Partitions a member from its peers until they have elected a leader, and for the duration after that. The wait for
    /// a leader has a time limit, because other faults may prevent an election.
    ///
    /// The aim is to leave the member with a longer log than the new leader's, so that it must truncate the log. That works
    /// only if the partition heals shortly after the election, which a fixed duration cannot ensure:
    ///
    /// - before the election, no entries conflict yet;
    /// - long after it, the new leader's log has grown so much that it overwrites every stale entry.
    async fn cut_peers(mut self, member: &MemberSelector) {
        let (RunContext { plan, recorder, .. }, member) = (self.context, self.pick(member));
        let links = MemberLinks::new(&[member], &self.peers(member), LinkDirection::Both);
        let cut = self.begin(Effect::Network(NetworkEffect::Cut(links)));
        let limit = Duration::from_millis(plan.cluster.election_ms * LEADER_WAIT_ELECTION_TIMEOUTS);
        let start = Instant::now();
        while recorder.leader().is_none_or(|leader| leader == member) && start.elapsed() < limit {
            sleep(LEADER_POLL_INTERVAL).await;
        }
        self.end_in_time(cut).await;
    }

    async fn power_cut(mut self, member: &MemberSelector, operations: RandomRange) {
        let (cluster, member) = (&self.context.cluster, self.pick(member));
        let operations = self.rng.between(operations.low, operations.high);
        if cluster.wait_for_power_cut(member, operations).await {
            self.end_in_time(self.begin(Effect::PoweredOff(member)))
                .await;
        }
    }

    async fn rot(mut self, member: &MemberSelector, bytes: u64, is_running: bool) {
        let (cluster, member) = (&self.context.cluster, self.pick(member));
        if is_running {
            return self.note(cluster.rot(member, bytes));
        }
        cluster.machine(member).disk().expect_rot();
        let outage = cluster.begin_destructive_outage(member);
        self.note(cluster.rot(member, bytes));
        self.end_in_time(outage).await;
    }

    async fn lose_disk(mut self, member: &MemberSelector) {
        let (cluster, member) = (&self.context.cluster, self.pick(member));
        if cluster.is_spare(member) {
            return;
        }
        self.note(cluster.etcd().is_some() || cluster.disk_activity(member).used_bytes > 0);
        let outage = cluster.begin_destructive_outage(member);
        cluster.lose_disk(member);
        if cluster.is_spare(member) {
            cluster.end(outage);
            return;
        }
        if self.context.recorder.is_removed(member) {
            return self.end_in_time(outage).await;
        }
        self.start_in_time(member, outage, FaultEvent::RestartWithoutData { member })
            .await;
    }

    async fn force_new_cluster(mut self, survivor: &MemberSelector) {
        let former = self.context.cluster.force_new_cluster(self.pick(survivor));
        self.note_if(former.is_some());
        let start =
            |(member, outage)| self.start_in_time(member, outage, FaultEvent::Restart { member });
        join_all(former.into_iter().flatten().map(start)).await;
    }
}

fn errors(operation: DiskOperation, next: Option<u64>) -> DiskEffect {
    let operation = match operation {
        DiskOperation::Write => platform::DiskOperation::Write,
        DiskOperation::Sync => platform::DiskOperation::Sync,
    };
    DiskEffect::Errors(operation, next)
}
