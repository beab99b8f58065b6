//! The simulated cluster of a run: one machine per member, with a disk and a clock that survive reboots, and one
//! machine for all clients. Every fault is injected through a method of [`SimulatedCluster`].

mod audit_logs;
mod costs;
mod disks;
mod recovery;

use crate::run::credentials::key_files::SimulatedJwtKeys;
use crate::run::credentials::tls;
use crate::run::recorder::{HistoryRecorder, LinkOrMemberOutage, MemberStopReason};
use gatehouse::config::{
    AuditConfig, AutoCompactionRetention, Config, CorruptionCheckConfig, OptionalMemberConfig,
    V2PermissionCheckMode,
};
use gatehouse::node::MemberError;
use gatehouse::platform::{
    Channel, ChannelOptions, ClientTls, Clock, Disk, Keepalive, SimClock, SimDisk,
};
use gatehouse::server::{MemberDependencies, MemberTlsConfig, ServerError, run_with};
use gatehouse::state::{TokenLimits, Version};
use gatehouse_clients::plan::{Fault, FaultKind, Plan, RandomRange};
use gatehouse_clients::rng::{Rng, RngPurpose};
use gatehouse_judge::record::{self, HistoryEventKind};
use gatehouse_madsim::{CLIENT_PORT, KEEPALIVE, Machine, MachineRunState, settings};
use madsim::net::NetSim;
use madsim::runtime::{Handle, NodeHandle};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;
use tokio::sync::watch;

/// A member's simulated machine and its status in the run.
struct SimulatedMember {
    machine: Machine,
    /// Clock drift that the plan sets for this member, in parts per million.
    drift_ppm: i64,
    /// Whether a scheduled power cut is pending. Such a power cut happens after a set number of disk operations. The
    /// flag is cleared once the simulator has handled the power cut by killing the member.
    power_cut_armed: AtomicBool,
    /// Whether the member takes no part in the run. This is the case if its data is corrupt or lost (see `disks.rs`),
    /// or if it was removed from the cluster. It is also the case for a spare machine that has not been started.
    out_of_service: Arc<AtomicBool>,
    /// Whether this machine is a spare that has not been started yet. A spare is not an initial member, but can be
    /// added to the cluster during the run.
    spare: AtomicBool,
    /// Installed server version, encoded by `Version::number`.
    version: Arc<AtomicU32>,
}

/// The simulated machines of a run (one per member, one for all clients) and their network.
pub(crate) struct SimulatedCluster {
    handle: Handle,
    net: Arc<NetSim>,
    servers: Vec<SimulatedMember>,
    clients: NodeHandle,
    recorder: HistoryRecorder,
    latency: RandomRange,
    loss: f64,
    /// Whether the offset and drift of each member's clock are recorded in the history. The checker needs them only for
    /// JWTs.
    records_clocks: bool,
    jwt_keys: SimulatedJwtKeys,
}

impl SimulatedCluster {
    /// Boots all initial members. Spare machines, which may be added to the cluster later, stay powered off. Must be
    /// called inside the simulation.
    pub(crate) fn boot(plan: &Plan, seed: u64, recorder: &HistoryRecorder) -> SimulatedCluster {
        let handle = Handle::current();
        let addresses: Vec<IpAddr> = (1..=plan.cluster.machines()).map(address).collect();
        costs::install(plan, seed, &addresses);
        let (config, events) = (plan.cluster.signed_tokens.clone(), recorder.clone());
        let jwt_keys = SimulatedJwtKeys::new(config, seed, move |what| events.event(what));
        let servers: Vec<SimulatedMember> = (1..=plan.cluster.machines())
            .map(|member| boot_member(&handle, plan, seed, member, recorder, jwt_keys.clone()))
            .collect();
        let spares = (1..).zip(&servers);
        for (member, spare) in spares.filter(|(member, _)| *member > plan.cluster.members) {
            spare.machine.leave_off();
            recorder.start_outage(LinkOrMemberOutage::DownOrPaused(member));
            spare.out_of_service.store(true, Ordering::Relaxed);
            spare.spare.store(true, Ordering::Relaxed);
        }
        let clients = handle
            .create_node()
            .name("clients")
            .ip([10, 0, 1, 1].into())
            .build();
        let cluster = SimulatedCluster {
            handle,
            net: NetSim::current(),
            servers,
            clients,
            recorder: recorder.clone(),
            latency: plan.network.latency_ms,
            loss: plan.network.loss,
            records_clocks: plan.cluster.signed_tokens.is_some(),
            jwt_keys,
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
        &self.clients
    }

    fn server(&self, member: u64) -> &SimulatedMember {
        let at = member
            .checked_sub(1)
            .and_then(|at| usize::try_from(at).ok());
        at.and_then(|at| self.servers.get(at))
            .expect("a validated plan refers only to existing members")
    }

    fn machine(&self, member: u64) -> &Machine {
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
        if machine.condition() != MachineRunState::Down {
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
        !self.is_out_of_service(member) && self.recorder.is_voter(member)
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

    /// Resumes a paused member.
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

    /// Reconnects a member that was isolated.
    pub(crate) fn rejoin(&self, member: u64) {
        self.recorder.fault(format!("rejoin n{member}"));
        self.recorder
            .end_outage(LinkOrMemberOutage::Isolated(member));
        self.net.unclog_node(self.machine(member).node());
    }

    /// Blocks all traffic from member `from` to member `to`. This function writes no fault event to the history. A
    /// partition blocks several links, so the calling code records one event for all of them.
    pub(crate) fn cut_link(&self, from: u64, to: u64) {
        self.recorder
            .start_outage(LinkOrMemberOutage::LinkCut(from, to));
        self.net
            .clog_link(self.machine(from).node(), self.machine(to).node());
    }

    /// Unblocks traffic from member `from` to member `to`.
    pub(crate) fn restore_link(&self, from: u64, to: u64) {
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
        self.handle.kill(self.clients.id());
        // The executor drops killed tasks only when it next runs.
        tokio::time::sleep(Duration::from_millis(1)).await;
        for server in &self.servers {
            server.machine.disk().wipe();
        }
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

/// Converts an inclusive range of milliseconds to the half-open range that the network and disk simulators take.
pub(crate) fn latency_range(span: RandomRange) -> std::ops::Range<Duration> {
    Duration::from_millis(span.low)..Duration::from_millis(span.high) + Duration::from_micros(1)
}

fn new_disk(plan: &Plan, seed: u64, member: u64) -> SimDisk {
    let disk = SimDisk::new(Rng::new(seed, RngPurpose::Disk(member)).draw());
    if let Some(span) = plan.cluster.sync_ms {
        disk.set_base_latency(latency_range(span));
    }
    disk
}

fn boot_member(
    handle: &Handle,
    plan: &Plan,
    seed: u64,
    member: u64,
    recorder: &HistoryRecorder,
    jwt_keys: SimulatedJwtKeys,
) -> SimulatedMember {
    let disk = new_disk(plan, seed, member);
    let clock = SimClock::new();
    let drifts = plan.cluster.drift_ppm.iter().copied();
    let drift_ppm = (1..).zip(drifts).find(|(number, _)| *number == member);
    let drift_ppm = drift_ppm.map_or(0, |(_, drift)| drift);
    clock.set_drift_ppm(drift_ppm);
    let (config, extras) = (config(plan, member), extras(plan));
    let versions = plan.cluster.versions.iter();
    let mut versions = (1..).zip(versions).filter(|(number, _)| *number == member);
    let version = versions
        .next()
        .map_or(Version::CURRENT, |(_, version)| parse_version(version));
    let version = Arc::new(AtomicU32::new(version.number()));
    let boot_version = Arc::clone(&version);
    let uses_tls = plan.cluster.tls;
    let recorder = recorder.clone();
    let boot_disk = disk.clone();
    let out_of_service = Arc::new(AtomicBool::new(false));
    let boot_out_of_service = Arc::clone(&out_of_service);
    // `init` runs at every boot. The simulated clock survives a reboot, but the member gets a new `Clock` on top of it.
    let boot_clock = clock.clone();
    let init = move || {
        let (disk, clock) = (boot_disk.clone(), boot_clock.clone());
        let (observer, jwt_keys) = (recorder.observer(member), jwt_keys.clone());
        let parts = move || MemberDependencies {
            disk: Disk::simulated(disk.clone()),
            clock: Clock::simulated(clock.clone()),
            observer: Arc::clone(&observer),
            jwt: jwt_keys.for_member(member),
            tls: if uses_tls {
                tls::for_member()
            } else {
                MemberTlsConfig::default()
            },
        };
        let (config, mut extras, recorder) = (config.clone(), extras.clone(), recorder.clone());
        extras.force_new_cluster = recorder.is_survivor(member);
        extras.age.version = Version::from_number(boot_version.load(Ordering::Relaxed));
        if extras.age.version == Version::OLDEST {
            // The oldest version has no v2 API.
            extras.http.v2 = None;
        }
        let (disk, out_of_service) = (boot_disk.clone(), Arc::clone(&boot_out_of_service));
        async move {
            // Members are never shut down gracefully. The sender must stay alive for as long as the member runs.
            let (_stop, stopped) = watch::channel(false);
            let run = || {
                let (config, extras) = (config.clone(), extras.clone());
                run_with(config, extras, parts(), stopped.clone(), None)
            };
            let mut result = run().await;
            // Joining fails while the peers are unreachable or do not know this member yet. Retry, as an operator
            // would.
            while matches!(
                &result,
                Err(ServerError::Member(MemberError::CannotJoin { .. }))
            ) && !out_of_service.load(Ordering::Relaxed)
            {
                result = run().await;
            }
            record_exit(member, result, &disk, &out_of_service, &recorder);
        }
    };
    let name_and_address = (format!("n{member}"), address(member));
    SimulatedMember {
        machine: Machine::boot(handle, name_and_address, (disk, clock), init),
        drift_ppm,
        power_cut_armed: AtomicBool::new(false),
        out_of_service,
        spare: AtomicBool::new(false),
        version,
    }
}

/// Records that a member's server exited without being killed by the simulator. Such an exit makes the run fail, except
/// in these cases:
///
/// - the member was removed from the cluster;
/// - the member could not join the cluster;
/// - an injected disk fault stopped the member.
fn record_exit(
    member: u64,
    result: Result<(), ServerError>,
    disk: &SimDisk,
    out_of_service: &AtomicBool,
    recorder: &HistoryRecorder,
) {
    recorder.start_outage(LinkOrMemberOutage::DownOrPaused(member));
    if matches!(result, Err(ServerError::Member(MemberError::Removed))) {
        out_of_service.store(true, Ordering::Relaxed);
        recorder.fault(format!("n{member} has left the cluster"));
        return;
    }
    if let Err(ServerError::Member(refused @ MemberError::CannotJoin { .. })) = &result {
        recorder.fault(format!("n{member} did not start: {refused}"));
        return;
    }
    let (stop, cause) = match result {
        Ok(()) => (
            MemberStopReason::Other,
            "the server exited without an error or a shutdown request".to_owned(),
        ),
        Err(error) => (MemberStopReason::of(&error), error.to_string()),
    };
    if disk.has_no_power() {
        // A real process would have died silently with the power. The task that cut the power is about to record the
        // fault.
    } else if disk.is_rotten() && stop != MemberStopReason::Other {
        out_of_service.store(true, Ordering::Relaxed);
        recorder.fault(format!("n{member} is lost, its store has rotted: {cause}"));
    } else if disk.has_failed() && stop == MemberStopReason::Disk {
        recorder.fault(format!("n{member} stopped for its disk: {cause}"));
    } else {
        recorder.unexpected_stop(member, stop, cause);
    }
}

fn address(member: u64) -> IpAddr {
    let last = u8::try_from(member).expect("a validated plan has at most seven members");
    [10, 0, 0, last].into()
}

fn parse_version(version: &str) -> Version {
    version
        .parse()
        .expect("a validated plan contains only valid versions")
}

/// Converts the plan's auto-compaction retention to the server's setting.
fn retention(planned: record::RecordedCompactionRetention) -> AutoCompactionRetention {
    match planned {
        record::RecordedCompactionRetention::TimeMs(ms) => {
            AutoCompactionRetention::Time(Duration::from_millis(ms))
        }
        record::RecordedCompactionRetention::Revisions(count) => {
            AutoCompactionRetention::Revisions(
                i64::try_from(count).expect("a validated plan's revision count fits in i64"),
            )
        }
    }
}

fn extras(plan: &Plan) -> OptionalMemberConfig {
    let mut extras = OptionalMemberConfig::default();
    extras.http.v2 = Some(match plan.cluster.v2_checked_by_receiver {
        true => V2PermissionCheckMode::Receiver,
        false => V2PermissionCheckMode::Apply,
    });
    extras.audit = plan
        .cluster
        .audit
        .map(|level| AuditConfig::new("audit.log".into(), level.into()));
    extras.age.beside_others = !plan.cluster.versions.is_empty();
    if let Some(planned) = plan.cluster.retention {
        extras.retention = retention(planned);
    }
    extras
}

fn config(plan: &Plan, member: u64) -> Config {
    let initial_members: Vec<IpAddr> = (1..=plan.cluster.members).map(address).collect();
    // Peers recognise a member that has lost its data by its advertised client URL. Only plans with a disk loss need
    // one.
    let is_disk_loss = |fault: &Fault| matches!(fault.kind, FaultKind::DiskLoss { .. });
    let has_disk_loss = plan.faults.iter().any(is_disk_loss);
    let url = has_disk_loss.then(|| format!("http://{}:2379", address(member)));
    Config {
        advertise_client: url.into_iter().collect(),
        heartbeat: Duration::from_millis(plan.cluster.heartbeat_ms),
        election: Duration::from_millis(plan.cluster.election_ms),
        token_ttl: Duration::from_millis(plan.tokens.ttl_ms),
        token_limits: TokenLimits {
            per_user: plan.tokens.per_user_max,
            total: plan.tokens.total_max,
        },
        certificate_names: plan.cluster.tls,
        snapshot_count: plan.cluster.snapshot_count,
        snapshot_part_bytes: plan.cluster.snapshot_part_bytes,
        comparisons: CorruptionCheckConfig {
            at_start: plan.cluster.compare_at_start,
            every: Duration::from_millis(plan.cluster.compare_ms),
        },
        ..settings((member, address(member)), &initial_members)
    }
}

/// Returns the duration that the simulated clients use for three settings: the connect timeout, the interval between
/// keepalive pings, and the timeout of a ping.
pub(crate) fn client_keepalive(plan: &Plan) -> Duration {
    KEEPALIVE.max(Duration::from_millis(3 * plan.round_trip_ms()))
}

/// Creates a client channel to `member`.
pub(crate) fn connect(plan: &Plan, member: u64, tls: Option<ClientTls>) -> Channel {
    let timeout = client_keepalive(plan);
    let options = ChannelOptions {
        connect_timeout: timeout,
        keepalive: Some(Keepalive {
            interval: timeout,
            timeout,
        }),
    };
    Channel::secured(format!("{}:{CLIENT_PORT}", address(member)), options, tls)
}
