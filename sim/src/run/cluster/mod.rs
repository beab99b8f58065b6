//! The simulated cluster of a run: one machine per member, with a disk and a clock that survive reboots, and one
//! machine for all clients. The methods of [`SimulatedCluster`] inject faults and record them.

mod active_faults;
mod audit_logs;
pub(super) mod costs;
mod disk_effect;
mod disks;
mod effect;
mod etcd;
mod etcd_network;
mod etcd_stalls;
mod member;
mod message_faults;
mod network;
mod processes;
mod recovery;

pub(crate) use disk_effect::DiskEffect;
pub(crate) use effect::{Effect, EffectId};
pub(crate) use etcd::{EtcdMembers, MemberFailure};
pub(crate) use etcd_stalls::StallInjector;
pub(crate) use member::{MemberKind, latency_range};
pub(crate) use message_faults::MessageFaults;
pub(crate) use network::{LinkEnd, MemberLinks, NetworkEffect};

use crate::run::credentials::key_files::SimulatedJwtKeys;

use crate::run::recorder::{HistoryRecorder, LinkOrMemberOutage};
use gatehouse::pb::etcdserverpb::{RangeRequest, kv_client::KvClient};
use gatehouse::platform::{Channel, ChannelOptions, ClientTls, Keepalive, with_deadline};
use gatehouse_judge::record::{FaultEvent, HistoryEventKind};
use gatehouse_madsim::{CLIENT_PORT, KEEPALIVE, Machine, MachineRunState};
use gatehouse_plans::plan::Plan;
use madsim::net::NetSim;
use madsim::runtime::{Handle, NodeHandle};
use member::{SimulatedMember, boot_member};
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

/// Timeout of a read that waits for the first election, and the pause before it is repeated.
const FIRST_READ_TIMEOUT: Duration = Duration::from_secs(5);
const FIRST_READ_PAUSE: Duration = Duration::from_millis(50);

/// The simulated machines of a run (one per member, one for all clients) and their network.
pub(crate) struct SimulatedCluster {
    handle: Handle,
    servers: Vec<SimulatedMember>,
    /// Created on first use, because the two clusters of a mirror share their clients.
    clients: OnceLock<NodeHandle>,
    /// The machines of the clients that a fault names.
    own_machines: BTreeMap<String, NodeHandle>,
    keepalive: Duration,
    recorder: HistoryRecorder,
    effects: Mutex<effect::Effects>,
    /// Whether the offset and drift of each member's clock are recorded in the history. The checker needs them only for
    /// JWTs.
    records_clocks: bool,
    jwt_keys: SimulatedJwtKeys,
    kind: MemberKind,
}

impl SimulatedCluster {
    /// Boots all initial members. Spare machines, which may be added to the cluster later, run no process. Must be
    /// called inside the simulation.
    pub(crate) fn boot(
        plan: &Plan,
        seed: u64,
        recorder: &HistoryRecorder,
        kind: MemberKind,
    ) -> SimulatedCluster {
        let handle = Handle::current();
        let events = recorder.clone();
        let jwt_keys = SimulatedJwtKeys::new(plan, seed, move |what| events.event(what));
        let servers: Vec<SimulatedMember> = (1..=plan.cluster.machines())
            .map(|member| {
                boot_member(
                    &handle,
                    (plan, seed),
                    member,
                    recorder,
                    jwt_keys.clone(),
                    &kind,
                )
            })
            .collect();
        let spares = (1..).zip(&servers);
        for (member, spare) in spares.filter(|(member, _)| *member > plan.cluster.members) {
            spare.machine.leave_off();
            recorder.start_outage(LinkOrMemberOutage::DownOrPaused(member));
            spare.out_of_service.store(true, Ordering::Relaxed);
            spare.spare.store(true, Ordering::Relaxed);
        }
        let own_machines = (2..).zip(plan.clients_in_faults()).map(|(host, name)| {
            let machine = handle.create_node().name(name).ip([10, 0, 1, host].into());
            (name.to_owned(), machine.build())
        });
        let cluster = SimulatedCluster {
            own_machines: own_machines.collect(),
            handle,
            servers,
            clients: OnceLock::new(),
            keepalive: client_keepalive(plan),
            recorder: recorder.clone(),
            effects: Mutex::default(),
            records_clocks: plan.cluster.signed_tokens.is_some(),
            jwt_keys,
            kind,
        };
        (1..=cluster.size()).for_each(|member| cluster.record_clock(member));
        cluster
    }

    /// Records the offset and drift of a member's clock in the history. Does nothing unless the plan uses JWTs, because
    /// the checker needs these values only for JWTs.
    fn record_clock(&self, member: u64) {
        if self.records_clocks {
            let (ahead_us, drift_ppm) = self.machine(member).clock().error();
            self.recorder.event(HistoryEventKind::Clock {
                member,
                ahead_us,
                drift_ppm,
            });
        }
    }

    /// Returns the number of member machines, including the spares that may be added to the cluster later.
    pub(crate) fn size(&self) -> u64 {
        self.servers.len() as u64
    }

    /// Returns the members' processes if the members are etcd.
    pub(crate) fn etcd(&self) -> Option<&EtcdMembers> {
        match &self.kind {
            MemberKind::Etcd(etcd) => Some(etcd),
            _ => None,
        }
    }

    /// Returns the JWT keys of the members and of the issuers outside the cluster.
    pub(crate) fn jwt_keys(&self) -> &SimulatedJwtKeys {
        &self.jwt_keys
    }

    /// Returns the state of the machine of `member`, or `None` if the member is out of service.
    pub(crate) fn run_state(&self, member: u64) -> Option<MachineRunState> {
        (!self.is_out_of_service(member)).then(|| self.machine(member).condition())
    }

    /// Returns the machine on which the clients run, except those that a fault names.
    pub(crate) fn clients(&self) -> &NodeHandle {
        self.clients.get_or_init(|| {
            let machine = self.handle.create_node().name("clients");
            machine.ip([10, 0, 1, 1].into()).build()
        })
    }

    /// Returns the machine of the plan's client `name`.
    pub(crate) fn machine_of_client(&self, name: &str) -> &NodeHandle {
        self.own_machines
            .get(name)
            .unwrap_or_else(|| self.clients())
    }

    /// Returns the host and port on which `member` serves clients.
    pub(crate) fn client_address(&self, member: u64) -> String {
        format!("{}:{CLIENT_PORT}", self.kind.address(member))
    }

    /// Creates a client channel to `member`. etcd's own client sends no pings by default, and etcd closes a connection whose
    /// client pings as often as ours.
    pub(crate) fn connect(&self, member: u64, tls: Option<ClientTls>) -> Channel {
        let (interval, timeout) = (self.keepalive, self.keepalive);
        let options = ChannelOptions {
            connect_timeout: timeout,
            keepalive: self
                .etcd()
                .is_none()
                .then_some(Keepalive { interval, timeout }),
        };
        Channel::secured(self.client_address(member), options, tls)
    }

    /// Waits until a member serves a linearizable read. Auth must be off.
    pub(crate) async fn wait_for_leader(&self) {
        let channels = Vec::from_iter((1..=self.size()).map(|member| self.connect(member, None)));
        let machine = self.handle.create_node().ip(self.kind.address(254)).build();
        let served = machine.spawn(async move {
            for mut client in channels.iter().cycle().cloned().map(KvClient::new) {
                let read = RangeRequest {
                    key: "\0".into(),
                    ..Default::default()
                };
                match with_deadline(FIRST_READ_TIMEOUT, read, |read| client.range(read)).await {
                    Ok(_) => return,
                    Err(_) => tokio::time::sleep(FIRST_READ_PAUSE).await,
                }
            }
        });
        // The task is never aborted, and its panic would end the whole simulation.
        let _ = served.await;
        self.handle.kill(machine.id());
    }

    fn server(&self, member: u64) -> &SimulatedMember {
        let at = member
            .checked_sub(1)
            .and_then(|at| usize::try_from(at).ok());
        at.and_then(|at| self.servers.get(at))
            .expect("a validated plan refers only to existing members")
    }

    pub(crate) fn machine(&self, member: u64) -> &Machine {
        &self.server(member).machine
    }

    /// Records a fault. The mirror records its own, because it must say which cluster they hit.
    fn record(&self, event: FaultEvent<&str>) {
        if !matches!(self.kind, MemberKind::Unobserved(_)) {
            self.recorder.fault(event);
        }
    }

    /// Whether a member must serve clients once all faults are healed. Every voter must, unless it was removed from the
    /// cluster, has no usable data, or was never started.
    pub(crate) fn must_serve(&self, member: u64) -> bool {
        // An etcd that hangs at its start never reports its raft id.
        let is_silent = self.etcd().is_some_and(|etcd| etcd.is_initial(member))
            && self.recorder.raft_id(member).is_none();
        !self.is_out_of_service(member) && (self.recorder.is_voter(member) || is_silent)
    }

    /// Returns the members that must serve clients.
    pub(crate) fn voters(&self) -> Vec<u64> {
        (1..=self.size())
            .filter(|member| self.must_serve(*member))
            .collect()
    }

    /// Whether a member is a learner that still takes part in the run. Such a learner must catch up with the voters
    /// once all faults are healed.
    pub(crate) fn is_running_learner(&self, member: u64) -> bool {
        !self.is_out_of_service(member) && self.recorder.is_learner(member)
    }

    fn set_drift(&self, member: u64, ppm: i64) {
        self.record(FaultEvent::ClockDrift { member, ppm });
        self.machine(member).clock().set_drift_ppm(ppm);
        self.record_clock(member);
    }

    /// Sets a member's wall clock to the true time plus `jump_ms`. With `None`, it shows only its drift again. Returns
    /// whether that has changed the clock.
    fn set_clock_offset(&self, member: u64, jump_ms: Option<i64>) -> bool {
        let (clock, ms) = (self.machine(member).clock(), jump_ms.unwrap_or(0));
        self.record(FaultEvent::ClockOffset { member, ms });
        let ahead_ms = || (clock.error().0 + 500).div_euclid(1_000);
        let before_ms = ahead_ms();
        clock.set_offset_ms(0);
        clock.set_offset_ms(jump_ms.map_or(0, |ms| ms - ahead_ms()));
        self.record_clock(member);
        ahead_ms() != before_ms
    }

    /// Shuts down all machines and wipes their disks, to free their memory. madsim leaks machines that refer to each
    /// other, so a long series of runs would otherwise exhaust memory.
    pub(crate) async fn shut_down(&self) {
        for server in &self.servers {
            server.machine.cut_power();
        }
        for clients in self.own_machines.values().chain(self.clients.get()) {
            self.handle.kill(clients.id());
        }
        // The executor drops killed tasks only when it next runs.
        tokio::time::sleep(Duration::from_millis(1)).await;
        for server in &self.servers {
            server.machine.disk().wipe();
        }
    }

    /// Returns the number of syncs on all disks.
    pub(crate) fn syncs(&self) -> u64 {
        let servers = self.servers.iter();
        servers
            .map(|server| server.machine.disk().counters().syncs)
            .sum()
    }

    /// Returns the counts of the run's disk and network operations. They are added to the trace hash, which is compared
    /// between runs to detect nondeterminism.
    ///
    /// Only counts are hashed, not the disks' contents, because debug and release builds must produce the same hash. In
    /// a debug build, the database library redb writes markers into unused pages, so the contents differ.
    ///
    /// The stored data is still covered: the trace hash also includes each member's state hash from the end of the run.
    pub(crate) fn io_counters(&self) -> Vec<u64> {
        let disks = self.servers.iter().flat_map(|server| {
            let counters = server.machine.disk().counters();
            [counters.writes, counters.syncs, counters.bytes]
        });
        disks.chain([NetSim::current().stat().msg_count]).collect()
    }
}

/// Returns the duration that the simulated clients use for three settings: the connect timeout, the interval between
/// keepalive pings, and the timeout of a ping.
pub(crate) fn client_keepalive(plan: &Plan) -> Duration {
    let round_trips = 3 + plan.consecutive_losses();
    KEEPALIVE.max(Duration::from_millis(round_trips * plan.round_trip_ms()))
}
