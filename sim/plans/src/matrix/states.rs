//! Brings the caller's member into its state. Faults wait for steps, and root's steps wait for the cluster, so a pause is needed
//! only where the state is defined by time.

use super::changes::ChangeKind;
use super::labels::{
    ANSWERED, ARRIVED, BEGIN, CHANGED, DONE, LOST, PREPARED, SERVING, SETTLED, START,
};
use super::plan::{CellPlanner, EXPIRY_MS};
use super::{Credential, Phase, State};
use crate::fuzz::ops::{add_role, plain_delete, plain_get};
use crate::fuzz::steps::{LEADER, exactly, login_step};
use crate::plan::{
    ClusterSpec, Fault, FaultKind, FaultTime, LinkDirection, MemberRole, MemberSelector,
    MessageFaultRates, PlanStep,
};
use gatehouse_judge::record::{HealthProbe, Op, PutOptions};

const HIT: MemberSelector = MemberSelector::HitBy { fault: 1 };
const FOLLOWER: MemberSelector = MemberSelector::Named(MemberRole::Follower);
const NEW_MEMBER: u64 = 4;

/// Longer than the default bound on staleness.
const STALE_MS: u64 = 1_200;

/// Longer than the checks of the passwords of the v2 requests that arrive together.
const HASH_MS: u64 = 400;

/// Delay of the messages to a distant member. It is longer than the steps of root after a change.
const DISTANCE_MS: u64 = 400;

/// Entries after which a member truncates its log. A follower that works is rarely half as far behind.
const SNAPSHOT_COUNT: u64 = 40;

/// Size of a value whose events, with their previous values, soon fill the 2 MiB that HTTP/2 sends to a client unread.
const LARGE_VALUE_BYTES: usize = 300_000;

/// Time for which a watcher does not read.
pub(super) const UNREAD_MS: u64 = 1_500;

/// Returns a step that needs no credential, no quorum and no log entry.
pub(super) fn probe() -> PlanStep {
    PlanStep::plain(Op::Health {
        probe: HealthProbe::Grpc,
    })
    .anonymous()
    .within_ms(300)
}

/// Returns a step that root repeats until `member` has a leader, and has applied all that is committed.
pub(super) fn barrier(member: MemberSelector) -> PlanStep {
    PlanStep::plain(plain_get("z")).at(member).within_ms(400)
}

/// Returns a step that adds a log entry, and changes nothing.
pub(super) fn filler() -> PlanStep {
    PlanStep::plain(plain_delete("z"))
}

fn fault(kind: FaultKind, label: &str, at_ms: u64) -> Fault {
    let when = FaultTime {
        at_ms: exactly(at_ms),
        wait_for: Some(label.to_owned()),
        ..FaultTime::default()
    };
    Fault { kind, when }
}

fn cut_off(member: MemberSelector) -> FaultKind {
    FaultKind::CutOff {
        member,
        direction: LinkDirection::Both,
    }
}

fn restart(member: MemberSelector) -> FaultKind {
    FaultKind::Restart {
        member,
        version: None,
    }
}

impl CellPlanner {
    /// Returns the caller's member.
    pub(super) fn member(&self) -> MemberSelector {
        match self.cell.state {
            State::Leader => LEADER,
            State::Deposed => MemberSelector::One(1),
            State::Distant => MemberSelector::One(3),
            State::Joined => MemberSelector::One(NEW_MEMBER),
            State::Lagging | State::CutOff | State::Restarted | State::CaughtUp => HIT,
            _ => MemberSelector::Named(MemberRole::LastFollower),
        }
    }

    /// Returns the member that gets the caller's calls before the change.
    pub(super) fn first_member(&self) -> MemberSelector {
        match self.cell.state == State::Joined && !self.cell.has_state_first() {
            true => LEADER,
            false => self.member(),
        }
    }

    pub(super) fn configure_state(&self, cluster: &mut ClusterSpec) {
        match self.cell.state {
            // The clients' connections to the paused leader last only a second.
            State::Deposed => (cluster.heartbeat_ms, cluster.election_ms) = (40, 200),
            State::CaughtUp => cluster.snapshot_count = SNAPSHOT_COUNT,
            State::Upgraded => {
                let is_old = !self.role.contains(':') && self.cell.rng("version").chance(0.5);
                cluster.versions = vec![if is_old { "0.4" } else { "0.5" }.to_owned(); 3];
            }
            _ => {}
        }
    }

    pub(super) fn state_setup(&self) -> Vec<PlanStep> {
        let leader = match self.cell.state {
            State::Deposed | State::Distant => Some(1),
            // A new member asks the others about the cluster in the order of their numbers.
            State::Joined => Some(3),
            _ => None,
        };
        Vec::from_iter(leader.map(|to| PlanStep::plain(Op::MoveLeader { to }).at(LEADER)))
    }

    /// Returns root's steps that end when a member that restarts or joins before the calls serves.
    pub(super) fn entering_first(&self) -> Vec<PlanStep> {
        let mut steps = match self.cell.state {
            State::Joined => vec![add_member().labelled(START)],
            _ => vec![probe().labelled(START)],
        };
        steps[0].when.wait_for = Some(PREPARED.to_owned());
        steps.push(barrier(self.member()).labelled(SERVING));
        steps[1].when.after_ms = Some(exactly(1));
        steps
    }

    /// Whether the member gets all that it has missed in one snapshot, or in one batch.
    pub(super) fn catches_up_at_once(&self) -> bool {
        let cell = &self.cell;
        let is_batch =
            cell.change.is_undone || !cell.change.is_gain && cell.rng("batch").chance(0.6);
        cell.state == State::CaughtUp || cell.state == State::Lagging && is_batch
    }

    /// Returns root's steps between the first faults and the change.
    pub(super) fn before_change(&self) -> Vec<PlanStep> {
        let cell = &self.cell;
        match cell.state {
            // The survivor lacks this auth change and this token.
            _ if cell.change.kind == ChangeKind::ClusterForced => vec![
                PlanStep::plain(add_role("lost")),
                login_step("root").labelled(LOST),
            ],
            State::Deposed => vec![barrier(MemberSelector::One(2))],
            // The one entry that waits on the connection must not be the change.
            _ if self.catches_up_at_once() => vec![filler()],
            State::NoSpace => vec![PlanStep::plain(Op::AlarmRaise { of: 1 })],
            State::Congested => {
                let options = PutOptions {
                    ignore_value: true,
                    ignore_lease: false,
                };
                let mut again = PlanStep::plain(Op::Put {
                    key: "a/k".into(),
                    value: "".into(),
                    prev_kv: false,
                    lease: 0,
                    options,
                });
                again.when.repeat = Some(6);
                vec![
                    PlanStep::plain(Op::put("a/k", "x".repeat(LARGE_VALUE_BYTES))),
                    again,
                ]
            }
            _ => Vec::new(),
        }
    }

    /// Returns the time from the step `begin` to the first of root's later steps.
    pub(super) fn pause_ms(&self) -> u64 {
        let cell = &self.cell;
        match cell.state {
            _ if cell.change.is_timed() => EXPIRY_MS,
            State::CutOff if cell.has_call_first() => STALE_MS,
            // The requests that race with the change reach the leader first.
            State::Distant => 20,
            // The faults begin within a millisecond.
            _ => self.hashing_ms() + 2,
        }
    }

    /// Returns the time that calls which come first need after their check, before they wait.
    fn hashing_ms(&self) -> u64 {
        let has_password = self.cell.call.is_v2() || self.calls.iter().any(|it| it.name == "login");
        if has_password && self.cell.has_call_first() {
            HASH_MS
        } else {
            0
        }
    }

    /// Returns root's steps from the end of the change until the member is in its state.
    pub(super) fn after_change(&self) -> Vec<PlanStep> {
        let (cell, is_first) = (&self.cell, self.cell.has_state_first());
        let (mut changed, mut done) = (probe(), probe());
        match cell.state {
            _ if is_first || cell.change.kind == ChangeKind::ClusterForced => {}
            State::CutOff if !cell.has_call_first() => done.when.after_ms = Some(exactly(STALE_MS)),
            State::CaughtUp => {
                changed = filler();
                changed.when.in_flight =
                    Some(SNAPSHOT_COUNT + 1 + 20 * u64::from(self.is_for_etcd));
                done = barrier(HIT);
            }
            State::Restarted => done = done.at(HIT),
            State::Joined => (changed, done) = (add_member(), done.at(self.member())),
            _ => {}
        }
        vec![changed.labelled(CHANGED), done.labelled(DONE)]
    }

    pub(super) fn faults(&self) -> Vec<Fault> {
        let cell = &self.cell;
        if cell.has_state_first() {
            return self.first_faults();
        }
        let is_open = cell.phase == Phase::Open && cell.has_call_first();
        let begin = |kind| fault(kind, BEGIN, self.fault_delay_ms());
        let is_hashing = cell.call.is_v2() && !cell.has_call_first();
        let heal_after = |label, at_ms| fault(FaultKind::Heal {}, label, at_ms);
        let heal = heal_after(ARRIVED, HASH_MS * u64::from(is_hashing));
        let crash = begin(FaultKind::Crash { member: FOLLOWER });
        let mut again = fault(FaultKind::Crash { member: HIT }, SETTLED, 0);
        again.when.for_ms = Some(exactly(5));
        match cell.state {
            _ if cell.change.kind == ChangeKind::ClusterForced => {
                let force = fault(FaultKind::ForceNewCluster { member: HIT }, LOST, 0);
                vec![begin(cut_off(FOLLOWER)), force]
            }
            State::Lagging => vec![begin(cut_off(FOLLOWER)), heal],
            State::CutOff if is_open => vec![begin(cut_off(FOLLOWER)), heal],
            State::CutOff => vec![begin(cut_off(FOLLOWER)), heal_after(ANSWERED, 0)],
            State::Deposed => {
                let member = self.member();
                let cut = begin(cut_off(member.clone()));
                let pause = begin(FaultKind::Pause { member });
                let member = self.member();
                let resume = fault(FaultKind::Resume { member }, CHANGED, 0);
                vec![pause, cut, resume, heal]
            }
            // The second start loads the change from the member's own disk.
            State::Restarted => vec![
                crash,
                fault(cut_off(HIT), CHANGED, 0),
                fault(restart(HIT), CHANGED, 0),
                heal,
                again,
            ],
            // etcd keeps all entries that wait on a connection.
            State::CaughtUp if self.is_for_etcd && cell.phase == Phase::After => {
                vec![crash, fault(restart(HIT), CHANGED, 0)]
            }
            State::CaughtUp => vec![begin(cut_off(FOLLOWER)), heal_after(CHANGED, 0)],
            // The followers tell the new member about the cluster, but only the leader has data for it.
            State::Joined => {
                let (a, b) = (vec![LEADER], vec![self.member()]);
                let direction = LinkDirection::Both;
                let partition = fault(FaultKind::Partition { a, b, direction }, CHANGED, 0);
                let join = fault(FaultKind::Join { member: NEW_MEMBER }, CHANGED, 0);
                vec![partition, join, heal]
            }
            State::Distant => vec![self.slow_link()],
            State::Lossy => {
                let fates = MessageFaultRates {
                    lost: 0.9,
                    twice: 0.0,
                    late: 0.0,
                    ms: exactly(0),
                };
                vec![fault(FaultKind::Messages { fates }, DONE, 0), heal]
            }
            _ => Vec::new(),
        }
    }

    /// Returns the time from the step `begin` to the first faults.
    fn fault_delay_ms(&self) -> u64 {
        let cell = &self.cell;
        // An expiry ends an open call, so its member must be in its state by then.
        let is_open = cell.phase == Phase::Open && cell.has_call_first();
        let is_early = cell.state == State::CutOff || is_open && cell.state != State::CaughtUp;
        // The expiry of a simple token is a log entry, which the member must miss.
        let is_logged = cell.change.is_timed() && cell.credential == Credential::SimpleToken;
        match is_logged || is_early && cell.state != State::Deposed {
            true => 0,
            false => self.pause_ms() - 2,
        }
    }

    fn slow_link(&self) -> Fault {
        let kind = FaultKind::SlowLink {
            a: MemberSelector::group([1, 2]),
            b: vec![self.member()],
            ms: exactly(DISTANCE_MS),
            direction: LinkDirection::OneWay,
        };
        let mut slow = fault(kind, BEGIN, 0);
        slow.when.for_ms = Some(exactly(6 * DISTANCE_MS));
        slow
    }

    fn first_faults(&self) -> Vec<Fault> {
        let kinds = match self.cell.state {
            State::Joined => vec![FaultKind::Join { member: NEW_MEMBER }],
            State::Restarted => vec![restart(FOLLOWER)],
            _ => Vec::from_iter((1..=3).map(|member| FaultKind::Restart {
                member: MemberSelector::One(member),
                version: Some(gatehouse::state::Version::CURRENT.to_string()),
            })),
        };
        kinds
            .into_iter()
            .map(|kind| fault(kind, START, 0))
            .collect()
    }
}

fn add_member() -> PlanStep {
    PlanStep::plain(Op::MemberAdd {
        new: NEW_MEMBER,
        learner: false,
    })
}
