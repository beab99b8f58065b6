//! The simulated cluster of a run: one machine per member, with a disk and a clock that survive reboots, and one
//! machine for all clients. The methods of [`SimulatedCluster`] inject faults and record them.

mod audit_logs;
pub(super) mod costs;
mod disks;
mod etcd;
mod etcd_network;
mod etcd_stalls;
mod member;
mod recovery;

pub(crate) use etcd::{EtcdMembers, MemberFailure};
pub(crate) use etcd_stalls::StallInjector;
pub(crate) use member::{MemberKind, latency_range};

use crate::run::credentials::key_files::SimulatedJwtKeys;

use crate::run::recorder::{HistoryRecorder, LinkOrMemberOutage};
use gatehouse::pb::etcdserverpb::{RangeRequest, kv_client::KvClient};
use gatehouse::platform::{Channel, ChannelOptions, ClientTls, Keepalive, with_deadline};
use gatehouse_clients::plan::{Plan, RandomRange};
use gatehouse_judge::record::HistoryEventKind;
use gatehouse_madsim::{CLIENT_PORT, KEEPALIVE, Machine, MachineRunState};
use madsim::net::NetSim;
use madsim::runtime::{Handle, NodeHandle};
use member::{SimulatedMember, boot_member, parse_version};
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

/// Timeout of a read that waits for the first election, and the pause before it is repeated.
const FIRST_READ_TIMEOUT: Duration = Duration::from_secs(5);
const FIRST_READ_PAUSE: Duration = Duration::from_millis(50);

/// The simulated machines of a run (one per member, one for all clients) and their network.
pub(crate) struct SimulatedCluster {
    handle: Handle,
    net: Arc<NetSim>,
    servers: Vec<SimulatedMember>,
    /// Created on first use, because the two clusters of a mirror share their clients.
    clients: OnceLock<NodeHandle>,
    keepalive: Duration,
    recorder: HistoryRecorder,
    latency: RandomRange,
    loss: f64,
    /// Whether the offset and drift of each member's clock are recorded in the history. The checker needs them only for
    /// JWTs.
    records_clocks: bool,
    jwt_keys: SimulatedJwtKeys,
    kind: MemberKind,
}

impl SimulatedCluster {
    /// Boots all initial members. Spare machines, which may be added to the cluster later, stay powered off. Must be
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
        let cluster = SimulatedCluster {
            handle,
            net: NetSim::current(),
            servers,
            clients: OnceLock::new(),
            keepalive: client_keepalive(plan),
            recorder: recorder.clone(),
            latency: plan.network.latency_ms,
            loss: plan.network.loss,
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

    /// Returns the machine on which all clients run.
    pub(crate) fn clients(&self) -> &NodeHandle {
        self.clients.get_or_init(|| {
            let machine = self.handle.create_node().name("clients");
            machine.ip([10, 0, 1, 1].into()).build()
        })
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

    /// Simulates a power cut on a member. Disk writes that were not synced are lost or only partly written. Does
    /// nothing if the member is already down.
    pub(crate) fn kill(&self, member: u64) {
        let machine = self.machine(member);
        if machine.condition() == MachineRunState::Down {
            return;
        }
        self.recorder.fault(format!("kill n{member}"));
        self.recorder
            .start_outage(LinkOrMemberOutage::DownOrPaused(member));
        machine.cut_power();
    }

    /// Boots a member from its disk. If the member is still running, its power is cut first.
    ///
    /// Does nothing if the member is out of service, which means that it was removed, has no usable data, or is a spare
    /// machine that was never started.
    pub(crate) fn restart(&self, member: u64) {
        let machine = self.machine(member);
        if self.is_out_of_service(member) {
            return;
        }
        if self.etcd().is_some() {
            // etcd's rules need both ends of an outage in the history.
            self.kill(member);
        } else if machine.condition() != MachineRunState::Down {
            self.recorder
                .start_outage(LinkOrMemberOutage::DownOrPaused(member));
            machine.cut_power();
        }
        self.recorder.fault(format!("restart n{member}"));
        self.recorder
            .end_outage(LinkOrMemberOutage::DownOrPaused(member));
        machine.start();
    }

    /// Simulates an upgrade of a member to the server version `version`. The member runs that version from its next
    /// boot. Does nothing if the member already has a newer version installed.
    pub(crate) fn upgrade(&self, member: u64, version: &str) {
        let version = parse_version(version);
        self.recorder
            .fault(format!("install version {version} at n{member}"));
        let installed = &self.server(member).version;
        installed.fetch_max(version.number(), Ordering::Relaxed);
    }

    /// Starts a spare machine, which is not an initial member of the cluster, for the first time. Does nothing if the
    /// machine is not a spare or was started before.
    pub(crate) fn start_spare(&self, spare: u64) {
        let server = self.server(spare);
        if server.spare.swap(false, Ordering::Relaxed) {
            server.out_of_service.store(false, Ordering::Relaxed);
            self.restart(spare);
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

    /// Pauses a member's process if it is running.
    pub(crate) fn pause(&self, member: u64) {
        if self.machine(member).pause() {
            self.recorder.fault(format!("pause n{member}"));
            self.recorder
                .start_outage(LinkOrMemberOutage::DownOrPaused(member));
        }
    }

    pub(crate) fn resume(&self, member: u64) {
        if self.machine(member).resume() {
            self.recorder.fault(format!("resume n{member}"));
            self.recorder
                .end_outage(LinkOrMemberOutage::DownOrPaused(member));
        }
    }

    /// Disconnects a member from all peers and clients.
    pub(crate) fn isolate(&self, member: u64) {
        self.recorder.fault(format!("isolate n{member}"));
        self.recorder
            .start_outage(LinkOrMemberOutage::Isolated(member));
        self.net.clog_node(self.machine(member).node());
    }

    pub(crate) fn rejoin(&self, member: u64) {
        self.recorder.fault(format!("rejoin n{member}"));
        self.recorder
            .end_outage(LinkOrMemberOutage::Isolated(member));
        self.net.unclog_node(self.machine(member).node());
    }

    /// Blocks all traffic from member `from` to member `to`. This function writes no fault event to the history. A
    /// partition blocks several links, so the calling code records one event for all of them.
    pub(crate) fn cut_link(&self, from: u64, to: u64) {
        if let Some(etcd) = self.etcd() {
            etcd.cut_links.cut(from, to);
        }
        self.recorder
            .start_outage(LinkOrMemberOutage::LinkCut(from, to));
        self.net
            .clog_link(self.machine(from).node(), self.machine(to).node());
    }

    /// Unblocks traffic from member `from` to member `to`.
    pub(crate) fn restore_link(&self, from: u64, to: u64) {
        if let Some(etcd) = self.etcd() {
            etcd.cut_links.restore(from, to);
        }
        self.recorder
            .end_outage(LinkOrMemberOutage::LinkCut(from, to));
        self.net
            .unclog_link(self.machine(from).node(), self.machine(to).node());
    }

    /// Sets the latency of all network messages. `None` restores the plan's latency.
    pub(crate) fn set_latency(&self, latency: Option<RandomRange>) {
        let latency = latency.unwrap_or(self.latency);
        self.net
            .update_config(|config| config.send_latency = latency_range(latency));
    }

    /// Sets the packet loss rate of the network. `None` restores the plan's rate.
    pub(crate) fn set_loss(&self, loss: Option<f64>) {
        let loss = loss.unwrap_or(self.loss);
        self.net
            .update_config(|config| config.packet_loss_rate = loss);
    }

    /// Stops dropping, duplicating and delaying individual raft messages.
    #[expect(
        clippy::unused_self,
        reason = "the message faults are thread-local state, but they belong to this cluster"
    )]
    pub(crate) fn clear_message_faults(&self) {
        crate::run::delay_points::set_message_faults(None);
    }

    /// Sets the drift of a member's clock, in parts per million. `None` restores the plan's drift.
    pub(crate) fn set_drift(&self, member: u64, drift_ppm: Option<i64>) {
        let drift_ppm = drift_ppm.unwrap_or(self.server(member).drift_ppm);
        self.recorder
            .fault(format!("clock of n{member} runs {drift_ppm} ppm fast"));
        self.machine(member).clock().set_drift_ppm(drift_ppm);
        self.record_clock(member);
    }

    /// Sets the offset of a member's wall clock from the true time.
    pub(crate) fn set_clock_offset(&self, member: u64, offset_ms: i64) {
        self.recorder
            .fault(format!("clock of n{member} is {offset_ms} ms ahead"));
        self.machine(member).clock().set_offset_ms(offset_ms);
        self.record_clock(member);
    }

    /// Undoes all faults: restores the network, clocks and disks to the plan's settings, and starts or resumes every
    /// member that is not out of service.
    pub(crate) fn heal(&self) {
        let members = 1..=self.size();
        for member in members.clone() {
            self.net.unclog_node(self.machine(member).node());
            self.recorder
                .end_outage(LinkOrMemberOutage::Isolated(member));
            for other in members.clone() {
                self.restore_link(member, other);
            }
        }
        self.set_latency(None);
        self.set_loss(None);
        self.clear_message_faults();
        for server in &self.servers {
            let clock = server.machine.clock();
            clock.set_drift_ppm(server.drift_ppm);
            clock.set_offset_ms(0);
        }
        for member in members {
            self.record_clock(member);
            self.resume(member);
            if self.recorder.is_voter(member) {
                // The quorum may need a spare that was added as a voter but has not been started yet.
                self.start_spare(member);
            }
            self.boot_if_failed(member);
            self.machine(member).disk().heal();
            self.kill_if_power_was_cut(member);
            if self.machine(member).condition() == MachineRunState::Down {
                self.restart(member);
            }
        }
    }

    /// Shuts down all machines and wipes their disks, to free their memory. madsim leaks machines that refer to each
    /// other, so a long series of runs would otherwise exhaust memory.
    pub(crate) async fn shut_down(&self) {
        for server in &self.servers {
            server.machine.cut_power();
        }
        if let Some(clients) = self.clients.get() {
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
        disks.chain([self.net.stat().msg_count]).collect()
    }
}

/// Returns the duration that the simulated clients use for three settings: the connect timeout, the interval between
/// keepalive pings, and the timeout of a ping.
pub(crate) fn client_keepalive(plan: &Plan) -> Duration {
    KEEPALIVE.max(Duration::from_millis(3 * plan.round_trip_ms()))
}
