//! The servers of a run: one simulated machine for each member, with a disk and a clock that outlive its reboots, and one
//! machine for all clients. Everything that a fault can do to them is a method here.

mod costs;
mod disks;

use crate::run::credentials::{signed_tokens, tls};
use crate::run::recorder::{Hindrance, Recorder, StopReason};
use gatehouse::config::{Comparisons, Config, Extras, Retention, V2Auth};
use gatehouse::node::MemberError;
use gatehouse::platform::{
    Channel, ChannelOptions, ClientTls, Clock, Disk, Keepalive, SimClock, SimDisk,
};
use gatehouse::server::{Parts, ServerError, Tls, run_with};
use gatehouse::state::{TokenLimits, Version};
use gatehouse_clients::chance::{Purpose, Rng};
use gatehouse_clients::plan::{Fault, FaultKind, Plan, Span};
use gatehouse_judge::record::{self, What};
use gatehouse_madsim::{CLIENT_PORT, Condition, KEEPALIVE, Machine, settings};
use madsim::net::NetSim;
use madsim::runtime::{Handle, NodeHandle};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;
use tokio::sync::watch;

/// One member's machine, and what its part in the run is.
struct Server {
    machine: Machine,
    /// How the plan wants its clock to run, millionths.
    drift_ppm: i64,
    /// Whether a fuse has been set to its disk, and nobody has seen yet that it blew.
    fused: AtomicBool,
    /// Whether it takes no part: its store has rotted so that it cannot go on (see `disks.rs`), it has been removed from the
    /// cluster, or it is a spare.
    lost: Arc<AtomicBool>,
    /// Whether it has never been switched on.
    spare: AtomicBool,
    /// The version of the server that it has installed, as a number.
    version: Arc<AtomicU32>,
}

/// The servers, and the machine of the clients.
pub(crate) struct Cluster {
    handle: Handle,
    net: Arc<NetSim>,
    servers: Vec<Server>,
    clients: NodeHandle,
    recorder: Recorder,
    latency: Span,
    loss: f64,
    /// Whether the history must tell what time members take it to be: only signed tokens depend on that.
    tells_time: bool,
}

impl Cluster {
    /// Boots every member. Must be called inside the simulation.
    pub(crate) fn boot(plan: &Plan, seed: u64, recorder: &Recorder) -> Cluster {
        let handle = Handle::current();
        let addresses: Vec<IpAddr> = (1..=plan.cluster.machines()).map(address).collect();
        costs::install(plan, seed, &addresses);
        let servers: Vec<Server> = (1..=plan.cluster.machines())
            .map(|member| boot(&handle, plan, seed, member, recorder))
            .collect();
        let spares = (1..).zip(&servers);
        for (member, spare) in spares.filter(|(member, _)| *member > plan.cluster.members) {
            spare.machine.leave_off();
            recorder.hinder(Hindrance::Away(member));
            spare.lost.store(true, Ordering::Relaxed);
            spare.spare.store(true, Ordering::Relaxed);
        }
        let clients = handle
            .create_node()
            .name("clients")
            .ip([10, 0, 1, 1].into())
            .build();
        let cluster = Cluster {
            handle,
            net: NetSim::current(),
            servers,
            clients,
            recorder: recorder.clone(),
            latency: plan.network.latency_ms,
            loss: plan.network.loss,
            tells_time: plan.cluster.signed_tokens.is_some(),
        };
        (1..=cluster.size()).for_each(|member| cluster.tell_time(member));
        cluster
    }

    /// Takes note of what time a member takes it to be.
    fn tell_time(&self, member: u64) {
        if self.tells_time {
            let (ahead_us, drift_ppm) = self.machine(member).clock().error();
            self.recorder.event(What::Clock {
                member,
                ahead_us,
                drift_ppm,
            });
        }
    }

    /// How many members there are.
    pub(crate) fn size(&self) -> u64 {
        self.servers.len() as u64
    }

    /// The machine on which clients run.
    pub(crate) fn clients(&self) -> &NodeHandle {
        &self.clients
    }

    fn server(&self, member: u64) -> &Server {
        let at = member
            .checked_sub(1)
            .and_then(|at| usize::try_from(at).ok());
        at.and_then(|at| self.servers.get(at))
            .expect("a checked plan names existing members only")
    }

    fn machine(&self, member: u64) -> &Machine {
        &self.server(member).machine
    }

    /// Cuts a member's power: what its disk had not made durable is lost or torn. Does nothing to a member that is down.
    pub(crate) fn kill(&self, member: u64) {
        let machine = self.machine(member);
        if machine.condition() == Condition::Down {
            return;
        }
        self.recorder.fault(format!("kill n{member}"));
        self.recorder.hinder(Hindrance::Away(member));
        machine.cut_power();
    }

    /// Boots a member from what its disk holds, after a power cut if it was still up. Does nothing to one that is lost.
    pub(crate) fn restart(&self, member: u64) {
        let machine = self.machine(member);
        if self.is_lost(member) {
            return;
        }
        if machine.condition() != Condition::Down {
            self.recorder.hinder(Hindrance::Away(member));
            machine.cut_power();
        }
        self.recorder.fault(format!("restart n{member}"));
        self.recorder.free(Hindrance::Away(member));
        machine.start();
    }

    /// Installs a version of the server, unless the member has a newer one. It runs from the next boot on.
    pub(crate) fn upgrade(&self, member: u64, version: &str) {
        let version = installed(version);
        self.recorder
            .fault(format!("install version {version} at n{member}"));
        let installed = &self.server(member).version;
        installed.fetch_max(version.number(), Ordering::Relaxed);
    }

    /// Switches on a spare for the first time.
    pub(crate) fn enlist(&self, spare: u64) {
        let server = self.server(spare);
        if server.spare.swap(false, Ordering::Relaxed) {
            server.lost.store(false, Ordering::Relaxed);
            self.restart(spare);
        }
    }

    /// Whether a member owes clients an answer, once everything is healed.
    pub(crate) fn owes_service(&self, member: u64) -> bool {
        !self.is_lost(member) && self.recorder.votes(member)
    }

    /// Whether a member is a learner that has to catch up, once everything is healed.
    pub(crate) fn is_running_learner(&self, member: u64) -> bool {
        !self.is_lost(member) && self.recorder.is_learner(member)
    }

    /// Freezes a member that is up.
    pub(crate) fn pause(&self, member: u64) {
        if self.machine(member).pause() {
            self.recorder.fault(format!("pause n{member}"));
            self.recorder.hinder(Hindrance::Away(member));
        }
    }

    /// Lets a frozen member go on.
    pub(crate) fn resume(&self, member: u64) {
        if self.machine(member).resume() {
            self.recorder.fault(format!("resume n{member}"));
            self.recorder.free(Hindrance::Away(member));
        }
    }

    /// Cuts a member off from everything.
    pub(crate) fn isolate(&self, member: u64) {
        self.recorder.fault(format!("isolate n{member}"));
        self.recorder.hinder(Hindrance::Isolated(member));
        self.net.clog_node(self.machine(member).node());
    }

    /// Ends an isolation.
    pub(crate) fn rejoin(&self, member: u64) {
        self.recorder.fault(format!("rejoin n{member}"));
        self.recorder.free(Hindrance::Isolated(member));
        self.net.unclog_node(self.machine(member).node());
    }

    /// Lets nothing pass from one member to another any more. Not recorded: a partition is many of these.
    pub(crate) fn cut(&self, from: u64, to: u64) {
        self.recorder.hinder(Hindrance::Cut(from, to));
        self.net
            .clog_link(self.machine(from).node(), self.machine(to).node());
    }

    /// Lets messages pass from one member to another again.
    pub(crate) fn join(&self, from: u64, to: u64) {
        self.recorder.free(Hindrance::Cut(from, to));
        self.net
            .unclog_link(self.machine(from).node(), self.machine(to).node());
    }

    /// How long every message travels from now on; the plan's own time with `None`.
    pub(crate) fn set_latency(&self, latency: Option<Span>) {
        let latency = latency.unwrap_or(self.latency);
        self.net
            .update_config(|config| config.send_latency = travel(latency));
    }

    /// Share of messages lost from now on; the plan's own with `None`.
    pub(crate) fn set_loss(&self, loss: Option<f64>) {
        let loss = loss.unwrap_or(self.loss);
        self.net
            .update_config(|config| config.packet_loss_rate = loss);
    }

    /// Lets every message between members arrive again, once and in order.
    #[expect(clippy::unused_self, reason = "it is the cluster's own traffic")]
    pub(crate) fn deliver_all(&self) {
        gatehouse::mail::decide(None);
    }

    /// How fast a member's clock runs from now on; as planned with `None`.
    pub(crate) fn set_drift(&self, member: u64, drift_ppm: Option<i64>) {
        let drift_ppm = drift_ppm.unwrap_or(self.server(member).drift_ppm);
        self.recorder
            .fault(format!("clock of n{member} runs {drift_ppm} ppm fast"));
        self.machine(member).clock().set_drift_ppm(drift_ppm);
        self.tell_time(member);
    }

    /// How far a member's time of day is off from now on.
    pub(crate) fn set_time_of_day(&self, member: u64, offset_ms: i64) {
        self.recorder
            .fault(format!("clock of n{member} is {offset_ms} ms ahead"));
        self.machine(member).clock().set_offset_ms(offset_ms);
        self.tell_time(member);
    }

    /// Undoes whatever faults did: links, latency, clocks and disks as planned, every member running that is not lost.
    pub(crate) fn heal(&self) {
        let members = 1..=self.size();
        for member in members.clone() {
            self.net.unclog_node(self.machine(member).node());
            self.recorder.free(Hindrance::Isolated(member));
            for other in members.clone() {
                self.join(member, other);
            }
        }
        self.set_latency(None);
        self.set_loss(None);
        self.deliver_all();
        for server in &self.servers {
            let clock = server.machine.clock();
            clock.set_drift_ppm(server.drift_ppm);
            clock.set_offset_ms(0);
        }
        for member in members {
            self.tell_time(member);
            self.resume(member);
            if self.recorder.votes(member) {
                // A majority may need one that has been added, and that nobody has switched on yet.
                self.enlist(member);
            }
            self.boot_if_failed(member);
            self.machine(member).disk().heal();
            self.kill_if_fuse_blew(member);
            if self.machine(member).condition() == Condition::Down {
                self.restart(member);
            }
        }
    }

    /// Switches everything off for good, so that the tasks let go of what they hold: the simulator's runtime keeps
    /// machines alive that keep each other alive, and a night of runs would fill the memory.
    pub(crate) async fn switch_off(&self) {
        for server in &self.servers {
            server.machine.cut_power();
        }
        self.handle.kill(self.clients.id());
        // Killed tasks are dropped when the executor comes by.
        tokio::time::sleep(Duration::from_millis(1)).await;
        for server in &self.servers {
            server.machine.disk().wipe();
        }
    }

    /// What the machines did, for the trace hash. The disks' contents are left out: redb marks unused pages in builds with
    /// debug assertions, and both kinds of build must give the same hash. What a store holds is in the probes.
    pub(crate) fn facts(&self) -> Vec<u64> {
        let disks = self.servers.iter().flat_map(|server| {
            let counters = server.machine.disk().counters();
            [counters.writes, counters.syncs, counters.bytes]
        });
        disks.chain([self.net.stat().msg_count]).collect()
    }
}

/// How long messages travel, as the network simulator takes it: its range leaves out the end.
pub(crate) fn travel(span: Span) -> std::ops::Range<Duration> {
    Duration::from_millis(span.low)..Duration::from_millis(span.high) + Duration::from_micros(1)
}

fn new_disk(plan: &Plan, seed: u64, member: u64) -> SimDisk {
    let disk = SimDisk::new(Rng::new(seed, Purpose::Disk(member)).draw());
    if let Some(span) = plan.cluster.sync_ms {
        disk.set_base_latency(travel(span));
    }
    disk
}

fn boot(handle: &Handle, plan: &Plan, seed: u64, member: u64, recorder: &Recorder) -> Server {
    let disk = new_disk(plan, seed, member);
    let clock = SimClock::new();
    let drifts = plan.cluster.drift_ppm.iter().copied();
    let drift_ppm = (1..).zip(drifts).find(|(named, _)| *named == member);
    let drift_ppm = drift_ppm.map_or(0, |(_, drift)| drift);
    clock.set_drift_ppm(drift_ppm);
    let (config, extras) = (config(plan, member), extras(plan));
    let versions = plan.cluster.versions.iter();
    let mut versions = (1..).zip(versions).filter(|(named, _)| *named == member);
    let version = versions
        .next()
        .map_or(Version::CURRENT, |(_, version)| installed(version));
    let version = Arc::new(AtomicU32::new(version.number()));
    let runs = Arc::clone(&version);
    let signed = plan.cluster.signed_tokens.clone();
    let secured = plan.cluster.tls;
    let recorder = recorder.clone();
    let boots = disk.clone();
    let lost = Arc::new(AtomicBool::new(false));
    let loses = Arc::clone(&lost);
    // Runs at each boot. The clock's handle survives, the member's own view of it starts anew.
    let boot_clock = clock.clone();
    let init = move || {
        let (disk, clock) = (boots.clone(), boot_clock.clone());
        let (observer, signed) = (recorder.observer(member), signed.clone());
        let parts = move || Parts {
            disk: Disk::simulated(disk.clone()),
            clock: Clock::simulated(clock.clone()),
            observer: Arc::clone(&observer),
            jwt: signed
                .as_ref()
                .map(|signed| signed_tokens::of_member(signed, member)),
            tls: if secured {
                tls::of_member()
            } else {
                Tls::default()
            },
        };
        let (config, mut extras, recorder) = (config.clone(), extras.clone(), recorder.clone());
        extras.age.version = Version::from_number(runs.load(Ordering::Relaxed));
        if extras.age.version == Version::OLDEST {
            // It did not know that one.
            extras.http.v2 = None;
        }
        let (disk, lost) = (boots.clone(), Arc::clone(&loses));
        async move {
            // Nobody stops a member gently; the sender stays alive as long as the member runs.
            let (_stop, stopped) = watch::channel(false);
            let run = || {
                let (config, extras) = (config.clone(), extras.clone());
                run_with(config, extras, parts(), stopped.clone(), None)
            };
            let mut ended = run().await;
            // Whoever starts one that the others do not know yet, or cannot be asked about, starts it again.
            while matches!(
                &ended,
                Err(ServerError::Member(MemberError::CannotJoin { .. }))
            ) && !lost.load(Ordering::Relaxed)
            {
                ended = run().await;
            }
            report(member, ended, &disk, &lost, &recorder);
        }
    };
    let place = (format!("n{member}"), address(member));
    Server {
        machine: Machine::boot(handle, place, (disk, clock), init),
        drift_ppm,
        fused: AtomicBool::new(false),
        lost,
        spare: AtomicBool::new(false),
        version,
    }
}

/// Takes note of a member that stopped though nobody stopped it. With a disk that a fault has made fail, it should have.
fn report(
    member: u64,
    ended: Result<(), ServerError>,
    disk: &SimDisk,
    lost: &AtomicBool,
    recorder: &Recorder,
) {
    recorder.hinder(Hindrance::Away(member));
    if matches!(ended, Err(ServerError::Member(MemberError::Removed))) {
        lost.store(true, Ordering::Relaxed);
        recorder.fault(format!("n{member} has left the cluster"));
        return;
    }
    if let Err(ServerError::Member(refused @ MemberError::CannotJoin { .. })) = &ended {
        recorder.fault(format!("n{member} stays away: {refused}"));
        return;
    }
    let (stop, cause) = match ended {
        Ok(()) => (StopReason::Other, "it ended without being asked".to_owned()),
        Err(error) => (StopReason::of(&error), error.to_string()),
    };
    if disk.has_no_power() {
        // In truth it ended with the power, without a word; whoever cut the power is about to say so.
    } else if disk.is_rotten() && stop != StopReason::Other {
        lost.store(true, Ordering::Relaxed);
        recorder.fault(format!("n{member} is lost, its store has rotted: {cause}"));
    } else if disk.has_failed() && stop == StopReason::Disk {
        recorder.fault(format!("n{member} stopped for its disk: {cause}"));
    } else {
        recorder.stopped(member, stop, cause);
    }
}

fn address(member: u64) -> IpAddr {
    let last = u8::try_from(member).expect("a checked plan has at most seven members");
    [10, 0, 0, last].into()
}

fn installed(version: &str) -> Version {
    version.parse().expect("a checked plan names versions")
}

/// What a member is told to keep.
fn retention(planned: record::Retention) -> Retention {
    match planned {
        record::Retention::TimeMs(ms) => Retention::Time(Duration::from_millis(ms)),
        record::Retention::Revisions(count) => {
            Retention::Revisions(i64::try_from(count).expect("a checked plan keeps fewer"))
        }
    }
}

fn extras(plan: &Plan) -> Extras {
    let mut extras = Extras::default();
    extras.http.v2 = Some(V2Auth::Apply);
    extras.age.beside_others = !plan.cluster.versions.is_empty();
    if let Some(planned) = plan.cluster.retention {
        extras.retention = retention(planned);
    }
    extras
}

fn config(plan: &Plan, member: u64) -> Config {
    let created: Vec<IpAddr> = (1..=plan.cluster.members).map(address).collect();
    // Others know a member that has lost its data by where clients reach it. Nobody else needs to tell.
    let loses = |fault: &Fault| matches!(fault.kind, FaultKind::DiskLoss { .. });
    let known = plan.faults.iter().any(loses);
    let url = known.then(|| format!("http://{}:2379", address(member)));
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
        comparisons: Comparisons {
            at_start: plan.cluster.compare_at_start,
            every: Duration::from_millis(plan.cluster.compare_ms),
        },
        ..settings((member, address(member)), &created)
    }
}

/// Time that a client waits for a connection or for the answer to a ping.
pub(crate) fn client_keepalive(plan: &Plan) -> Duration {
    KEEPALIVE.max(Duration::from_millis(3 * plan.round_trip_ms()))
}

/// A client's connection to a member.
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
