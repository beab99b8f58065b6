//! The cluster of a sequence. Its members can be stopped by a signal, and started with other flags.

use super::checked::Checked;
use crate::support::backup_file::restore_to_new_disk;
use crate::support::session::Session;
use gatehouse::config::{AuditConfig, AuditLevel, Config, OptionalMemberConfig};
use gatehouse::credential::jwt::Jwt;
use gatehouse::node::RestoredMemberConfig;
use gatehouse::observer::{ObservedEvent, Observer};
use gatehouse::platform::{Channel, ChannelOptions, Clock, Disk, SimClock, SimDataFile, SimDisk};
use gatehouse::server::{MemberDependencies, MemberTlsConfig, run_with_wait_callback};
use gatehouse::state::PasswordHash;
use gatehouse_judge::property::Property;
use gatehouse_judge::subjects::SequenceStep;
use gatehouse_judge::verdict::Verdict;
use gatehouse_madsim::{CLIENT_PORT, Machine, settings};
use madsim::net::NetSim;
use madsim::runtime::Handle;
use serde_json::Value;
use std::fmt::Display;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, sleep, timeout};

/// Time limit for a member to start, to exit or to become idle, in election timeouts.
const ELECTIONS_MAX: u32 = 20;

/// Number of steps that a failure lists.
const STEPS_SHOWN: usize = 30;

pub(super) const FILES: [SimDataFile; 4] = [
    SimDataFile::Store,
    SimDataFile::Journal,
    SimDataFile::Counter,
    SimDataFile::Blobs,
];

/// What a machine runs at its next boot.
type Program = Box<dyn FnOnce() -> std::pin::Pin<Box<dyn Future<Output = ()>>> + Send>;

/// A value that a member's machine shares with the sequence.
pub(super) struct Shared<T>(Arc<Mutex<T>>);

impl<T> Shared<T> {
    pub(super) fn lock(&self) -> MutexGuard<'_, T> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> Clone for Shared<T> {
    fn clone(&self) -> Self {
        Shared(Arc::clone(&self.0))
    }
}

impl<T: Default> Default for Shared<T> {
    fn default() -> Self {
        Shared(Arc::default())
    }
}

/// Receives the results of a member's self-checks.
struct SelfChecks {
    /// The first problem of any member.
    problem: Shared<Option<String>>,
    /// While this is set, each tick replaces it by a part of the event loop that holds work.
    busy_part: Shared<Option<&'static str>>,
    last_applied: Shared<u64>,
}

impl Observer for SelfChecks {
    fn observe(&self, event: ObservedEvent<'_>) {
        if let ObservedEvent::Applied { meta, .. } | ObservedEvent::Installed { meta } = event {
            *self.last_applied.lock() = meta.applied_index;
        }
    }

    fn ticked(&self, first_busy: &dyn Fn() -> Option<&'static str>) {
        let mut part = self.busy_part.lock();
        *part = part.and_then(|_| first_busy());
    }

    fn state_differs(&self, _index: u64, parts: &[&str]) {
        let problem = format!(
            "a member's memory differs from its store in {}",
            parts.join(", ")
        );
        self.problem.lock().get_or_insert(problem);
    }

    fn recount_failed(&self, _index: u64, problem: &str) {
        let problem = format!("a member's storage check failed: {problem}");
        self.problem.lock().get_or_insert(problem);
    }

    fn not_durable(&self, subject: &str, problem: &str) {
        let problem = format!("a member treated {subject} as durable, but {problem}");
        self.problem.lock().get_or_insert(problem);
    }
}

pub(super) struct SequenceMember {
    /// The flags of the next start.
    pub(super) config: Config,
    pub(super) extras: OptionalMemberConfig,
    /// The JWT keys of the next start only.
    pub(super) jwt: Option<Jwt>,
    pub(super) machine: Machine,
    program: Shared<Option<Program>>,
    process: Option<MemberProcess>,
    pub(super) problem: Shared<Option<String>>,
    busy_part: Shared<Option<&'static str>>,
    /// Index of the entry that the member applied last.
    pub(super) last_applied: Shared<u64>,
}

struct MemberProcess {
    stop: watch::Sender<bool>,
    ready: oneshot::Receiver<()>,
    exit: oneshot::Receiver<Checked>,
}

#[derive(Default)]
pub(super) struct SequenceCluster {
    pub(super) members: Vec<SequenceMember>,
    /// The sequence's name in a plan.
    name: String,
    /// Descriptions of the steps so far.
    steps: Vec<String>,
    last_step: SequenceStep,
    problem: Shared<Option<String>>,
}

pub(super) fn address(member: u64) -> IpAddr {
    [
        10,
        0,
        0,
        u8::try_from(member).expect("a sequence has few members"),
    ]
    .into()
}

/// Sets the latency of all network messages. `None` restores the default.
pub(super) fn set_latency(latency: Option<Duration>) {
    let default = madsim::Config::default().net.send_latency;
    let range = latency.map_or(default, |latency| latency..latency * 11 / 10);
    NetSim::current().update_config(|config| config.send_latency = range);
}

impl SequenceCluster {
    pub(super) fn new(name: &str) -> SequenceCluster {
        let name = name.to_owned();
        SequenceCluster {
            name,
            ..SequenceCluster::default()
        }
    }

    /// Adds a machine, which is off. The first `size` machines are the initial members, and later ones join them.
    pub(super) fn add(&mut self, size: u64, heartbeat_ms: u64) -> &mut SequenceMember {
        let number = self.members.len() as u64 + 1;
        let initial: Vec<IpAddr> = (1..=size).map(address).collect();
        let config = Config {
            advertise_client: vec![format!("http://{}:{CLIENT_PORT}", address(number))],
            heartbeat: Duration::from_millis(heartbeat_ms),
            election: Duration::from_millis(10 * heartbeat_ms),
            ..settings((number, address(number)), &initial)
        };
        let program = Shared::<Option<Program>>::default();
        let next = program.clone();
        let boot = move || {
            let program = next.lock().take();
            program.map_or_else(|| Box::pin(async {}) as _, |program| program())
        };
        let hardware = (SimDisk::new(madsim::rand::random()), SimClock::new());
        let name_and_address = (config.name.clone(), address(number));
        let machine = Machine::boot(&Handle::current(), name_and_address, hardware, boot);
        machine.leave_off();
        let mut extras = OptionalMemberConfig::default();
        // Pings would be most of the work of a long wait.
        extras.clients.pings = None;
        self.members.push(SequenceMember {
            config,
            extras,
            jwt: None,
            machine,
            program,
            process: None,
            problem: self.problem.clone(),
            busy_part: Shared::default(),
            last_applied: Shared::default(),
        });
        self.members.last_mut().expect("a member was just added")
    }

    /// Begins the next step. `replay --verbose` prints its description.
    #[track_caller]
    pub(super) fn step(&mut self, description: impl Display) {
        let (number, description) = (self.steps.len() + 1, description.to_string());
        tracing::info!("step {number} of {}: {description}", self.name);
        self.steps.push(description.chars().take(300).collect());
        let caller = std::panic::Location::caller();
        self.last_step.number = number;
        self.last_step.source = format!("{}:{}", caller.file(), caller.line());
    }

    /// Waits until each running member has been without work once.
    pub(super) async fn wait_until_idle(&mut self) -> Checked {
        self.step("wait until the members are idle");
        let (start, running) = (Instant::now(), self.members.iter());
        let running = running.filter(|member| member.process.is_some());
        for member in running.clone() {
            *member.busy_part.lock() = Some("the event loop");
        }
        for SequenceMember {
            config, busy_part, ..
        } in running
        {
            while let Some(part) = { *busy_part.lock() } {
                if start.elapsed() > ELECTIONS_MAX * config.election {
                    return Err(format!("{} is not idle: see {part}", config.name));
                }
                sleep(config.heartbeat).await;
            }
        }
        Ok(())
    }

    /// Frees the machines' memory, and adds the steps to an error in `checked` or of a self-check.
    pub(super) async fn finish(&mut self, checked: Checked) -> Result<(), Verdict> {
        self.members.iter_mut().for_each(SequenceMember::crash);
        // The executor drops killed tasks only when it next runs.
        sleep(Duration::from_millis(1)).await;
        for member in &self.members {
            member.machine.disk().wipe();
        }
        let (name, number) = (&self.name, self.steps.len());
        let step = self.steps.last().map_or("", String::as_str);
        let failed_step = checked.is_err().then(|| self.last_step.clone());
        let sentence = match (checked, self.problem.lock().take()) {
            (Err(error), _) => format!("at step {number} of {name} ({step}), {error}"),
            (Ok(()), Some(problem)) => format!("in {name}, {problem}"),
            (Ok(()), None) => return Ok(()),
        };
        let mut finding = Verdict::violation(Property::P34, sentence);
        finding.subjects.step = failed_step;
        let shown = (1..)
            .zip(&self.steps)
            .skip(number.saturating_sub(STEPS_SHOWN));
        finding.explanation = shown
            .map(|(at, step)| format!("step {at}: {step}"))
            .collect();
        Err(finding)
    }
}

impl SequenceMember {
    /// Starts the member's process, and does not wait for it.
    pub(super) fn spawn(&mut self) {
        let (config, extras) = (self.config.clone(), self.extras.clone());
        let parts = MemberDependencies {
            disk: Disk::simulated(self.machine.disk().clone()),
            clock: Clock::simulated(self.machine.clock().clone()),
            observer: Arc::new(SelfChecks {
                problem: self.problem.clone(),
                busy_part: self.busy_part.clone(),
                last_applied: self.last_applied.clone(),
            }),
            jwt: self.jwt.take(),
            tls: MemberTlsConfig::default(),
        };
        let (stop, stopped) = watch::channel(false);
        let ((is_ready, ready), (exited, exit)) = (oneshot::channel(), oneshot::channel());
        *self.program.lock() = Some(Box::new(move || {
            Box::pin(async move {
                let result =
                    run_with_wait_callback(config, extras, parts, stopped, Some(is_ready), &|_| ())
                        .await;
                // Nobody waits for the exit of a member that has been killed.
                let _ = exited.send(result.map_err(|error| error.to_string()));
            })
        }));
        self.process = Some(MemberProcess { stop, ready, exit });
        self.machine.start();
    }

    /// Waits until the spawned member reports that it is ready. Returns its error if it exits instead.
    pub(super) async fn wait_until_ready(&mut self) -> Checked {
        let process = self.process.as_mut().expect("the member was spawned");
        match timeout(ELECTIONS_MAX * self.config.election, &mut process.ready).await {
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) => self
                .wait_for_exit()
                .await
                .and(Err("the member exits".into())),
            Err(_) => Err(format!("{} does not become ready", self.config.name)),
        }
    }

    /// Starts the member, and returns a connection to it once it is ready.
    pub(super) async fn start(&mut self) -> Checked<Session> {
        self.spawn();
        self.wait_until_ready().await?;
        Ok(self.connect())
    }

    /// Waits until the member's process ends, and returns its result. The machine keeps its power.
    pub(super) async fn wait_for_exit(&mut self) -> Checked {
        let process = self.process.as_mut().expect("the member was spawned");
        let exit = timeout(ELECTIONS_MAX * self.config.election, &mut process.exit).await;
        self.machine.disk().cut_power();
        self.machine.leave_off();
        self.process = None;
        let exit = exit.ok().and_then(Result::ok);
        exit.ok_or_else(|| format!("{} does not exit", self.config.name))?
    }

    /// Stops the member as SIGTERM does.
    pub(super) async fn stop(&mut self) -> Checked {
        let process = self.process.as_ref().expect("the member was spawned");
        process.stop.send_replace(true);
        let start = Instant::now();
        self.wait_for_exit().await?;
        // A sole member has nobody to whom it could transfer the leadership.
        match start.elapsed() {
            time if self.config.members.len() == 1 && time >= self.config.election => Err(format!(
                "the member exits only after {} ms",
                time.as_millis()
            )),
            _ => Ok(()),
        }
    }

    /// Cuts the power of the member's machine.
    pub(super) fn crash(&mut self) {
        self.machine.cut_power();
        self.process = None;
    }

    /// Stops the member, by a signal or by a power cut.
    pub(super) async fn end(&mut self, is_graceful: bool) -> Checked {
        if is_graceful {
            return self.stop().await;
        }
        self.crash();
        Ok(())
    }

    /// Returns a copy of the stopped member's data directory.
    pub(super) fn copy_directory(&self) -> SimDisk {
        let copy = SimDisk::new(0);
        FILES
            .iter()
            .for_each(|file| copy.copy_file(*file, self.machine.disk()));
        copy
    }

    /// Restores the backup `file` for this member onto a new disk.
    pub(super) async fn restored_disk(&self, file: &[u8]) -> Checked<SimDisk> {
        let config = RestoredMemberConfig {
            cluster_id: self.config.cluster_id,
            member_id: self.config.member_id,
            members: self.config.members.clone(),
            secured: false,
        };
        restore_to_new_disk(&config, file, 0, 0).await
    }

    /// Replaces each of the stopped member's [`FILES`] by that of the copy at the same position.
    pub(super) fn restore_directory(&self, copies: [&SimDisk; 4]) {
        for (file, copy) in FILES.into_iter().zip(copies) {
            self.machine.disk().copy_file(file, copy);
        }
    }

    /// Makes the member reset the password of `root`, from its next start on.
    pub(super) fn set_root_password(&mut self, password: &str) {
        let hash = bcrypt::hash_with_salt(password, 4, [7; 16]).expect("the cost is valid");
        self.extras.root_password = Some(PasswordHash(hash.to_string().into()));
    }

    /// Makes the member record every call, from its next start on.
    pub(super) fn audit_all_calls(&mut self) {
        self.extras.audit = Some(AuditConfig::new("audit.log".into(), AuditLevel::Reads));
    }

    /// Returns the records in the audit log. `docs/audit.md`: "A record is written within 50 ms".
    pub(super) async fn audit_records(&self) -> Vec<Value> {
        sleep(Duration::from_millis(100)).await;
        let log = self.machine.disk().audit_log();
        let records = serde_json::Deserializer::from_slice(&log).into_iter();
        records.map_while(Result::ok).collect()
    }

    pub(super) fn connect(&self) -> Session {
        let channel = channel_to(self.config.listen_client[0]);
        Session {
            channel,
            token: None,
        }
    }

    pub(super) fn connect_as_peer(&self) -> Channel {
        channel_to(self.config.listen_peer[0])
    }
}

fn channel_to(address: SocketAddr) -> Channel {
    let options = ChannelOptions {
        connect_timeout: Duration::from_secs(1),
        keepalive: None,
    };
    Channel::secured(address.to_string(), options, None)
}
