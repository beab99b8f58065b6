//! Runs etcd processes as the members of a simulated cluster.

use super::etcd_network::ProcessNetwork;
use super::etcd_stalls::StallInjector;
use crate::etcd::process::{
    EtcdProcess, Exit, ExitKind, Input, LogProgress, Output, StallDecision, Step,
};
use crate::etcd::wal::WalFollower;
use crate::etcd::{Etcd, RunDirectory};
use crate::run::credentials::jwt_signing_key;
use crate::run::recorder::{HistoryRecorder, LinkOrMemberOutage, peer_url};
use gatehouse::platform::{Clock, SimClock, timing_bytes};
use gatehouse_judge::record::{AnnotationKind, FaultEvent, HistoryEventKind};
use gatehouse_madsim::CLIENT_PORT;
use gatehouse_plans::calls::peer_urls;
use gatehouse_plans::plan::{ClusterSpec, Plan};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, sleep, timeout};

/// Name of the file with the key that signs JWTs, in the run's directory.
const KEY_FILE: &str = "jwt.key";

/// Pause before a spare machine tries again to join the cluster, as an operator would.
const JOIN_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Longest time between two steps. It bounds the error of a timer when the clock's drift changes.
const IDLE_MAX: Duration = Duration::from_secs(1);

const MILLION: u64 = 1_000_000;

/// The etcd processes of one run.
///
/// They are kept outside the simulation, because madsim leaks the tasks of a run that it aborts. The process of a
/// killed machine gets no further step, and is replaced at the next boot.
pub(crate) struct EtcdMembers {
    etcd: Arc<Etcd>,
    plan: Arc<Plan>,
    recorder: HistoryRecorder,
    state: Mutex<Processes>,
}

#[derive(Default)]
struct Processes {
    by_member: BTreeMap<u64, EtcdProcess>,
    /// The initial members that have moved to the tested etcd.
    upgraded: BTreeSet<u64>,
    /// Number of processes that each member has had.
    starts: BTreeMap<u64, u64>,
    /// The members whose raft node has started with their present data, each with its raft ID.
    joined: BTreeMap<u64, u64>,
    /// The members whose data has been erased, each with the raft ID that it had.
    wiped: BTreeMap<u64, Option<u64>>,
    /// The log of each member, and the applied index that the history has for it.
    logs: BTreeMap<u64, (WalFollower, u64)>,
    directory: Option<RunDirectory>,
    failure: Option<MemberFailure>,
    /// Present while members may stall.
    stalls: Option<StallInjector>,
    /// The member that starts with `--force-new-cluster`. It loses the flag once it has stored its first election.
    forcing: Option<u64>,
}

/// The first unexpected event among the processes of a run.
pub(crate) enum MemberFailure {
    /// The member with this number ended.
    Crash(u64, Exit),
    /// A member exited during its first start, so it does not accept the settings of the plan or the user.
    Settings(Exit),
    /// The host could not run a process, which says nothing about etcd.
    Host(io::Error),
    /// The log of the member with this number cannot be read, so the run cannot be checked.
    Log(u64, io::Error),
}

impl EtcdMembers {
    pub(crate) fn new(etcd: &Arc<Etcd>, plan: &Arc<Plan>, recorder: &HistoryRecorder) -> Arc<Self> {
        Arc::new(EtcdMembers {
            etcd: Arc::clone(etcd),
            plan: Arc::clone(plan),
            recorder: recorder.clone(),
            state: Mutex::default(),
        })
    }

    fn state(&self) -> MutexGuard<'_, Processes> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn is_initial(&self, member: u64) -> bool {
        member <= self.plan.cluster.members && !self.state().wiped.contains_key(&member)
    }

    /// Makes the next process of `member` one of the tested etcd, if it has run another release.
    pub(crate) fn upgrade(&self, member: u64) {
        let is_earlier = self.etcd.settings.upgrade_from.is_some() && self.is_initial(member);
        if is_earlier && self.state().upgraded.insert(member) {
            let version = &self.etcd.description().version;
            self.recorder.fault(FaultEvent::Install { version, member });
        }
    }

    /// Erases the data of `member`, which must be down.
    pub(super) fn wipe(&self, member: u64) {
        let state = &mut *self.state();
        state.by_member.remove(&member);
        state.logs.remove(&member);
        state.wiped.insert(member, state.joined.remove(&member));
        if let Some(directory) = &state.directory
            && let Err(error) = std::fs::remove_dir_all(directory.0.join(format!("n{member}")))
            && error.kind() != io::ErrorKind::NotFound
        {
            state.failure.get_or_insert(MemberFailure::Host(error));
        }
        let (index, snapshot) = (0, false);
        self.recorder.event(HistoryEventKind::Reached {
            member,
            index,
            snapshot,
        });
    }

    /// Whether `member` has been wiped, and not added again since. etcd must not start then.
    pub(super) fn lacks_identity(&self, member: u64) -> bool {
        let former = self.state().wiped.get(&member).copied();
        former.is_some_and(|id| {
            id == self.recorder.raft_id(member) || self.recorder.is_removed(member)
        })
    }

    /// Whether `member` is about to join, and a voter that has not applied its removal could give it its former ID.
    fn may_get_former_id(&self, member: u64) -> bool {
        let Processes { joined, wiped, .. } = &*self.state();
        let is_joining = wiped.contains_key(&member) && !joined.contains_key(&member);
        is_joining
            && joined
                .keys()
                .any(|peer| self.recorder.has_missed_removal(*peer, member))
    }

    pub(crate) fn start_stalls(&self, stalls: StallInjector) {
        self.state().stalls = Some(stalls);
    }

    pub(crate) fn may_stall(&self) -> bool {
        self.state().stalls.is_some()
    }

    /// Returns a number that identifies the latest process of `member`.
    pub(crate) fn process_number(&self, member: u64) -> Option<u64> {
        self.state().starts.get(&member).copied()
    }

    /// Lets no further stall begin, and returns the time at which the last one ends.
    pub(crate) fn stop_stalls(&self) -> Option<Instant> {
        Some(self.state().stalls.take()?.end)
    }

    /// Gives `member`, which must be down, the flag `--force-new-cluster`.
    pub(super) fn force_new_cluster(&self, member: u64) {
        let Processes {
            logs,
            failure,
            forcing,
            ..
        } = &mut *self.state();
        if let Some((wal, _)) = logs.get_mut(&member) {
            if let Err(error) = wal.catch_up() {
                failure.get_or_insert(MemberFailure::Log(member, error));
            }
            (wal.first_appended, *forcing) = (None, Some(member));
        }
    }

    /// Kills all processes, removes their files, and returns the first failure.
    pub(crate) fn finish(&self) -> Option<MemberFailure> {
        let state = &mut *self.state();
        state.by_member.clear();
        state.directory = None;
        state.failure.take()
    }

    /// The program of a member's machine, from its boot until its process ends.
    pub(super) async fn run(
        self: Arc<Self>,
        member: u64,
        clock: SimClock,
        out_of_service: Arc<AtomicBool>,
    ) {
        // The listeners of the previous boot close when the executor drops its tasks.
        sleep(Duration::from_millis(1)).await;
        while self.may_get_former_id(member) {
            sleep(JOIN_RETRY_DELAY).await;
        }
        let failure = loop {
            if let Err(error) = self.start(member) {
                break MemberFailure::Host(error);
            }
            let (network, inputs) = ProcessNetwork::new();
            let exit = self.drive(member, &clock, &network, inputs).await;
            network.shut_down();
            let id = self.state().joined.get(&member).copied();
            let (is_orderly, has_joined) = (exit.kind == ExitKind::Orderly, id.is_some());
            let is_replaced = has_joined && id != self.recorder.raft_id(member);
            if exit.kind == ExitKind::Host {
                let lines = std::iter::once(format!("n{member} {}", exit.event))
                    .chain(exit.log.into_iter().take(1));
                break MemberFailure::Host(io::Error::other(lines.collect::<Vec<_>>().join(": ")));
            }
            if is_orderly && (is_replaced || self.recorder.is_removed(member)) {
                out_of_service.store(true, Ordering::Relaxed);
                self.recorder
                    .start_outage(LinkOrMemberOutage::DownOrPaused(member));
                return self.recorder.fault(FaultEvent::Left { member });
            }
            if is_orderly && !has_joined && self.is_initial(member) {
                break MemberFailure::Settings(exit);
            }
            // Joining fails while the peers are unreachable or do not know this member yet.
            if !is_orderly || has_joined {
                let how = &exit.event;
                self.recorder.fault(FaultEvent::EtcdExited { member, how });
                break MemberFailure::Crash(member, exit);
            }
            sleep(JOIN_RETRY_DELAY).await;
        };
        out_of_service.store(true, Ordering::Relaxed);
        self.recorder
            .start_outage(LinkOrMemberOutage::DownOrPaused(member));
        let mut state = self.state();
        if let (None, MemberFailure::Crash(_, exit)) = (&state.failure, &failure) {
            self.recorder
                .annotate(AnnotationKind::Crash, member, exit.log.join("\n"));
        }
        state.failure.get_or_insert(failure);
    }

    /// Records the entries that `member` is the first to know as committed, and its applied index.
    fn record_progress(&self, member: u64, progress: LogProgress) {
        let LogProgress {
            committed,
            mut applied,
            is_stalled,
        } = progress;
        let Processes {
            logs,
            failure,
            forcing,
            ..
        } = &mut *self.state();
        let Some((wal, recorded)) = logs.get_mut(&member) else {
            return;
        };
        let read = wal.catch_up();
        if let Some(first) = wal.first_appended.filter(|_| *forcing == Some(member)) {
            self.recorder.etcd_forked(first);
            forcing.take_if(|_| wal.ends_with_request());
        }
        let read = read.and_then(|()| match self.recorder.etcd_committed(wal, committed) {
            last if is_stalled => {
                applied = applied.min(last);
                Ok(())
            }
            last if last < applied => Err(io::Error::other(format!("it lacks entry {}", last + 1))),
            _ => Ok(()),
        });
        if let Err(error) = read {
            failure.get_or_insert(MemberFailure::Log(member, error));
        } else if applied != *recorded {
            self.recorder.event(HistoryEventKind::Reached {
                member,
                index: applied,
                snapshot: (*recorded + 1..=applied).contains(&wal.received_snapshot),
            });
            *recorded = applied;
        }
    }

    fn start(&self, member: u64) -> io::Result<()> {
        let is_initial = self.is_initial(member);
        let state = &mut *self.state();
        // The previous process holds locks on the member's files.
        state.by_member.remove(&member);
        *state.starts.entry(member).or_default() += 1;
        if let Some(stalls) = &mut state.stalls {
            stalls.dying.remove(&member);
        }
        let directory = match &mut state.directory {
            Some(directory) => directory,
            none => none.insert(self.etcd.run_directory()?),
        };
        if let Some(jwt) = &self.plan.cluster.signed_tokens {
            std::fs::write(directory.0.join(KEY_FILE), jwt_signing_key(&jwt.method))?;
        }
        let wal = WalFollower::new(directory.0.join(format!("n{member}")));
        state.logs.entry(member).or_insert((wal, 0));
        let place = (directory.0.as_path(), &*format!("n{member}"));
        let etcd = match is_initial && !state.upgraded.contains(&member) {
            true => self.etcd.initial(),
            false => &*self.etcd,
        };
        let configure = |command: &mut Command| {
            self.configure(member, is_initial, command);
            etcd.set_limits(&self.plan.etcd, command);
            command.args((state.forcing == Some(member)).then_some("--force-new-cluster"));
        };
        let seed = u64::from_le_bytes(timing_bytes(format_args!("process")));
        let process = EtcdProcess::start(etcd, place, seed, configure)?;
        state.by_member.insert(member, process);
        Ok(())
    }

    fn configure(&self, member: u64, is_initial: bool, command: &mut Command) {
        let cluster = &self.plan.cluster;
        let is_listed = |other: &u64| match is_initial {
            true => *other <= cluster.members,
            false => {
                *other == member
                    || self.recorder.is_voter(*other)
                    || self.recorder.is_learner(*other)
            }
        };
        let listed = (1..=cluster.machines()).filter(is_listed);
        // A joining member must list all peer URLs that the cluster has.
        let second_urls = self.recorder.second_urls();
        let listed = listed.flat_map(|other| {
            let second = second_urls.get(&other).filter(|_| !is_initial);
            let urls = peer_urls(peer_url(other), second.copied().unwrap_or(0));
            urls.into_iter().map(move |url| format!("n{other}={url}"))
        });
        let listed = Vec::from_iter(listed);
        let (peer, client) = (
            peer_url(member),
            format!("http://10.0.0.{member}:{CLIENT_PORT}"),
        );
        // Paths are relative, so that the name of the temporary directory cannot affect the run.
        command.args([
            format!("--name=n{member}"),
            format!("--data-dir=n{member}"),
            format!("--listen-peer-urls={peer}"),
            format!("--initial-advertise-peer-urls={peer}"),
            format!("--listen-client-urls={client}"),
            format!("--advertise-client-urls={client}"),
            format!("--initial-cluster={}", listed.join(",")),
            format!(
                "--initial-cluster-state={}",
                if is_initial { "new" } else { "existing" }
            ),
            format!("--heartbeat-interval={}", cluster.heartbeat_ms),
            format!("--election-timeout={}", cluster.election_ms),
            format!(
                "--auth-token-ttl={}",
                self.plan.tokens.ttl_ms.div_ceil(1_000)
            ),
            "--bcrypt-cost=4".to_owned(),
        ]);
        if let Some(jwt) = &cluster.signed_tokens {
            let (method, ttl) = (&jwt.method, jwt.ttl_s);
            command.arg(format!(
                "--auth-token=jwt,sign-method={method},priv-key={KEY_FILE},ttl={ttl}s"
            ));
        }
        if cluster.snapshot_count != ClusterSpec::default().snapshot_count {
            command.arg(format!("--snapshot-count={}", cluster.snapshot_count));
            // etcd 3.5 lacks this flag, but only warns about an unknown variable. Setting both is an error.
            if !self.etcd.has_user_flag("snapshot-catchup-entries") {
                command.env("ETCD_SNAPSHOT_CATCHUP_ENTRIES", "1");
            }
        }
    }

    /// Gives the member's process one step. Its clock advances by `rate` in a million units of true time.
    fn step(
        &self,
        member: u64,
        inputs: Vec<Input>,
        clock: &Clock,
        rate: u64,
    ) -> Result<Step, Exit> {
        let Processes {
            by_member, stalls, ..
        } = &mut *self.state();
        let process = by_member.get_mut(&member);
        let process = process.expect("a process is removed only when its machine is off");
        process.step(inputs, clock, &mut |site| match stalls
            .as_mut()
            .map(|stalls| stalls.decide(member, site))
        {
            Some(StallDecision::Sleep(length)) => {
                StallDecision::Sleep(scale(length, rate, MILLION))
            }
            _ => StallDecision::Never,
        })
    }

    /// Gives the member's process a step for every input and timer, until it ends.
    async fn drive(
        &self,
        member: u64,
        sim_clock: &SimClock,
        network: &ProcessNetwork,
        mut receiver: UnboundedReceiver<Input>,
    ) -> Exit {
        let clock = Clock::simulated(sim_clock.clone());
        let (mut inputs, mut may_stall) = (Vec::new(), false);
        loop {
            if may_stall != self.may_stall() {
                may_stall = !may_stall;
                inputs.push(Input::EnableStalls(may_stall));
            }
            let rate = MILLION.saturating_add_signed(sim_clock.error().1).max(1);
            let step = match self.step(member, inputs, &clock, rate) {
                Ok(step) => step,
                Err(exit) => return exit,
            };
            self.recorder.etcd_step(member, step.hash);
            for output in step.outputs {
                match output {
                    Output::Listen(address) => network.listen(&address),
                    Output::Dial(number, address) => network.dial(number, address),
                    Output::Write(number, data) => network.write(number, data),
                    Output::Close(number) => network.close(number),
                    Output::Progress(progress) => self.record_progress(member, progress),
                    Output::Status(status) => {
                        self.state().joined.insert(member, status.id);
                        self.recorder.etcd_status(member, &status);
                    }
                }
            }
            let idle = step.next_timer.saturating_sub(clock.mono()).min(IDLE_MAX);
            let idle = scale(idle, MILLION, rate);
            let first = timeout(idle.min(IDLE_MAX), receiver.recv())
                .await
                .ok()
                .flatten();
            inputs = first
                .into_iter()
                .chain(std::iter::from_fn(|| receiver.try_recv().ok()))
                .collect();
        }
    }
}

fn scale(time: Duration, factor: u64, divisor: u64) -> Duration {
    Duration::from_nanos_u128(time.as_nanos() * u128::from(factor) / u128::from(divisor))
}
