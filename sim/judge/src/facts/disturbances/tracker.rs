//! Decides what each event of a history means for the stability of the cluster.

use super::disturbance::{Disturbance, Disturbances, Reach, Roles};
use crate::facts::timeline::Timeline;
use crate::record::{FaultEvent, HistoryEventKind, Op, Outcome, StallFault};
use std::collections::{BTreeMap, BTreeSet};

/// A member that stops gives open calls five seconds (`docs/running.md`). The rest allows for clock drift.
const SHUTDOWN_MAX_US: u64 = 6_000_000;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ActiveFault<'h> {
    Member(u64, MemberFault),
    Cut(&'h str),
    Slow(&'h str),
    /// A `Cut` or a `Slow` affects the link between this client and this member.
    Client(&'h str, u64),
    Latency,
    Loss,
    Garble,
    Mirror(&'h str),
    Unknown,
    NoLeader,
    Absent(u64),
    /// The member has not started yet, or a call may have removed it.
    Outside(u64),
}

impl ActiveFault<'_> {
    /// Separates the links of each client from those between members.
    fn parts(self) -> Vec<Self> {
        let (ActiveFault::Cut(links) | ActiveFault::Slow(links)) = self else {
            return vec![self];
        };
        let clients = FaultEvent::client_links(links)
            .into_iter()
            .map(|(name, member)| ActiveFault::Client(name, member));
        clients
            .chain(FaultEvent::joins_members(links).then_some(self))
            .collect()
    }

    fn add_to(self, found: &mut Disturbances, disturbance: Disturbance) {
        match self {
            ActiveFault::Client(name, member) => found
                .by_client
                .entry((name.to_owned(), member))
                .or_default()
                .push(disturbance),
            _ => found.all.push(disturbance),
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum MemberFault {
    Down,
    Paused,
    Isolated,
    DiskFails,
    DiskFull,
    DiskStall,
    DiskSlow,
}

/// Tracks the leaders, the active faults and the absent members during a scan of a history's events.
#[derive(Default)]
pub(super) struct ClusterStabilityTracker<'h> {
    now_us: u64,
    roles: Roles,
    /// Number of overlapping faults of each kind. For `DiskFails`, an upper bound on the operations that will fail.
    faults: BTreeMap<ActiveFault<'h>, u64>,
    /// The disturbances that have not ended yet.
    open: BTreeMap<ActiveFault<'h>, Disturbance>,
    /// The calls that may change the members or the leader, with their start, by call number.
    changes: BTreeMap<u64, (&'h Op, u64)>,
    removed: BTreeSet<u64>,
    /// The members that a call may have removed. Such a member can stop at any time, even if it starts after the call.
    leaving: BTreeSet<u64>,
    wiped: BTreeSet<u64>,
    absent: BTreeSet<u64>,
    outside: BTreeSet<u64>,
    /// Whether each boot is known to end with a `Started` event.
    waits_for_starts: bool,
    /// The time at which each member last applied an entry.
    applied_us: BTreeMap<u64, u64>,
    /// The time at which each member's disk first rotted.
    rotted_us: BTreeMap<u64, u64>,
    /// The longest latency that a fault has set, in milliseconds.
    latency_ms: u64,
    found: Disturbances,
}

impl<'h> ClusterStabilityTracker<'h> {
    pub(super) fn new(timeline: &Timeline<'h>) -> Self {
        let mut tracker = ClusterStabilityTracker::default();
        tracker.roles.voters = timeline.starts.iter().map(|(_, member)| *member).collect();
        tracker.waits_for_starts = timeline.history.header.limits.is_some();
        if tracker.waits_for_starts {
            tracker.outside.clone_from(&tracker.roles.voters);
        }
        for call in timeline.calls.values().filter(|call| !call.is_refused()) {
            match *call.op {
                Op::MemberAdd { new, .. } => {
                    tracker.roles.voters.remove(&new);
                    tracker
                        .outside
                        .extend(tracker.waits_for_starts.then_some(new));
                }
                Op::MemberRemove { .. } | Op::MemberPromote { .. } | Op::MoveLeader { .. } => {}
                _ => continue,
            }
            tracker.changes.insert(call.number, (call.op, call.sent_us));
        }
        tracker.update();
        tracker
    }

    pub(super) fn finish(mut self) -> Disturbances {
        for (fault, disturbance) in self.open {
            fault.add_to(&mut self.found, disturbance);
        }
        self.found
    }

    pub(super) fn observe(
        &mut self,
        at_us: u64,
        what: &'h HistoryEventKind,
        fault: Option<FaultEvent<&'h str>>,
    ) {
        self.now_us = at_us;
        match what {
            HistoryEventKind::Role { member, leader, .. } => {
                match leader {
                    true => self.roles.leaders.insert(*member),
                    false => self.roles.leaders.remove(member),
                };
                self.disturb(
                    (at_us, at_us),
                    (!leader).then_some(*member),
                    Reach::Replication,
                );
            }
            HistoryEventKind::Started { member, .. } => {
                self.roles.leaders.remove(member);
                // The peers reject a member that has lost its data.
                if !self.wiped.contains(member) {
                    self.absent.remove(member);
                }
                if !self.removed.contains(member) && !self.leaving.contains(member) {
                    self.outside.remove(member);
                }
                self.disturb((at_us, at_us), Some(*member), Reach::Everything);
            }
            // A wiped machine of etcd has joined again.
            HistoryEventKind::Reached { member, .. } if self.wiped.remove(member) => {
                for members in [
                    &mut self.absent,
                    &mut self.removed,
                    &mut self.leaving,
                    &mut self.outside,
                ] {
                    members.remove(member);
                }
                self.disturb((at_us, at_us), Some(*member), Reach::Everything);
            }
            HistoryEventKind::Applied(entry) => {
                self.applied_us.insert(entry.member, at_us);
                return;
            }
            HistoryEventKind::Installed(snapshot) => {
                let since_us = self.applied_us.insert(snapshot.member, at_us).unwrap_or(0);
                self.disturb((since_us, at_us), Some(snapshot.member), Reach::Replication);
                // It can end the member's watches.
                self.disturb((at_us, at_us), Some(snapshot.member), Reach::Everything);
            }
            HistoryEventKind::Invoke { call, .. } => return self.observe_change(*call, None),
            HistoryEventKind::Return { call, outcome } => {
                return self.observe_change(*call, Some(outcome));
            }
            HistoryEventKind::Healed => self.faults.clear(),
            _ if let Some(fault) = fault => self.observe_fault(fault),
            _ => return,
        }
        self.update();
    }

    /// Handles the start or the `outcome` of a call, if it may change the members or the leader.
    fn observe_change(&mut self, call: u64, outcome: Option<&Outcome>) {
        let Some(&(op, sent_us)) = self.changes.get(&call) else {
            return;
        };
        let is_done = matches!(outcome, Some(Outcome::Ok(_)));
        match *op {
            Op::MemberAdd {
                new,
                learner: false,
            }
            | Op::MemberPromote { new }
                if is_done =>
            {
                self.roles.uncertain.remove(&new);
                self.roles.voters.insert(new);
            }
            Op::MemberAdd {
                new,
                learner: false,
            }
            | Op::MemberPromote { new } => drop(self.roles.uncertain.insert(new)),
            Op::MemberRemove { old } if is_done => {
                self.roles.uncertain.remove(&old);
                self.roles.voters.remove(&old);
                self.removed.insert(old);
                // A running member reports itself that it has left.
                if self.has(old, MemberFault::Down) {
                    self.leave(old);
                }
            }
            Op::MemberRemove { old } => {
                self.roles.uncertain.insert(old);
                self.leaving.insert(old);
                self.outside.insert(old);
            }
            // A leader accepts no proposals while it hands over its role.
            Op::MoveLeader { .. } => self.disturb((sent_us, self.now_us), None, Reach::Replication),
            _ => {}
        }
        self.update();
    }

    /// Records the disturbances that have begun or ended.
    fn update(&mut self) {
        let is_harmful =
            |it: &_| !matches!(it, ActiveFault::Member(member, _) if self.absent.contains(member));
        let mut active = BTreeSet::from_iter(
            self.faults
                .keys()
                .copied()
                .filter(is_harmful)
                .flat_map(ActiveFault::parts),
        );
        active.extend(self.absent.iter().copied().map(ActiveFault::Absent));
        active.extend(self.outside.iter().copied().map(ActiveFault::Outside));
        active.extend(
            self.roles
                .leaders
                .is_empty()
                .then_some(ActiveFault::NoLeader),
        );
        for (fault, mut ended) in self.open.extract_if(.., |it, _| !active.contains(it)) {
            ended.period.1 = self.now_us;
            fault.add_to(&mut self.found, ended);
        }
        for fault in active {
            let disturbance = self.disturbance_of(fault);
            self.open.entry(fault).or_insert(disturbance);
        }
        // Messages that are on their way keep their latency.
        if self.latency_ms > 0 && !self.faults.contains_key(&ActiveFault::Latency) {
            let period = self.next_ms(self.latency_ms);
            self.disturb(period, None, Reach::Everything);
            self.latency_ms = 0;
        }
        self.found.roles.insert(self.now_us, self.roles.clone());
    }

    fn disturbance_of(&self, fault: ActiveFault<'_>) -> Disturbance {
        use ActiveFault as F;
        let (member, reach) = match fault {
            F::Member(member, _) => (Some(member), Reach::Everything),
            F::Absent(member) | F::Outside(member) => (Some(member), Reach::Absence),
            // If one side is a single follower, the others still reach each other.
            F::Cut(links) | F::Slow(links) => (
                FaultEvent::single_sides(links).find(|it| !self.roles.leaders.contains(it)),
                Reach::Replication,
            ),
            F::Garble | F::NoLeader => (None, Reach::Replication),
            F::Client(..) | F::Latency | F::Loss | F::Mirror(_) | F::Unknown => {
                (None, Reach::Everything)
            }
        };
        Disturbance {
            period: (self.now_us, u64::MAX),
            member,
            reach,
            is_injected: !matches!(fault, F::NoLeader | F::Absent(_) | F::Outside(_)),
        }
    }

    fn disturb(&mut self, period: (u64, u64), member: Option<u64>, reach: Reach) {
        self.found.all.push(Disturbance {
            period,
            member,
            reach,
            is_injected: false,
        });
    }

    fn next_ms(&self, ms: u64) -> (u64, u64) {
        (
            self.now_us,
            self.now_us.saturating_add(ms.saturating_mul(1_000)),
        )
    }

    fn observe_fault(&mut self, fault: FaultEvent<&'h str>) {
        use ActiveFault::{Cut, Garble, Latency, Loss, Member, Mirror, Slow, Unknown};
        use FaultEvent as E;
        use MemberFault::{DiskFails, DiskFull, DiskSlow, DiskStall, Down, Isolated, Paused};
        match fault {
            E::Kill { member }
            | E::Crash { member }
            | E::StoppedByItself { member, .. }
            | E::EtcdExited { member, .. } => self.stop(member),
            E::StoppedForDisk { member, .. } => self.stop_for_disk(member),
            E::Restart { member } | E::RestartWithoutData { member } => self.restart(member),
            E::Left { member } | E::DidNotStart { member, .. } => self.leave(member),
            E::DiskRot { member, .. } => _ = self.rotted_us.entry(member).or_insert(self.now_us),
            E::StoreRotted { member, .. } => self.stop_for_rot(member),
            E::DiskWiped { member } => {
                self.wiped.insert(member);
                self.leave(member);
            }
            E::ForceNewCluster { survivor } => self.force_new_cluster(survivor),
            E::Pause { member } => self.begin(Member(member, Paused)),
            E::Resume { member } => self.clear(member, Paused),
            E::Isolate { member } => self.begin(Member(member, Isolated)),
            E::Rejoin { member } => self.end(Member(member, Isolated)),
            E::Cut { links } | E::LivePartition { links } | E::LiveDelay { links, .. } => {
                self.begin(Cut(links))
            }
            E::Join { links } | E::LiveHeal { links } => self.end(Cut(links)),
            E::Slow { links, .. } => self.begin(Slow(links)),
            E::SlowEnded { links } => self.end(Slow(links)),
            E::Latency { high_ms, .. } => self.set_latency(high_ms),
            E::LatencyEnded => self.end(Latency),
            E::Loss { .. } => self.begin(Loss),
            E::LossEnded => self.end(Loss),
            E::Garble { .. } => self.begin(Garble),
            E::GarbleEnded => self.end(Garble),
            E::DiskFails { member, .. } => self.add(Member(member, DiskFails), u64::MAX),
            E::DiskFailsNext { member, count, .. } => self.add(Member(member, DiskFails), count),
            E::DiskMended { member } => self.clear(member, DiskFails),
            E::DiskFull { member, .. } => self.begin(Member(member, DiskFull)),
            E::DiskFullEnded { member } => self.clear(member, DiskFull),
            E::DiskStall { member } => self.begin(Member(member, DiskStall)),
            E::DiskStallEnded { member } => self.clear(member, DiskStall),
            E::DiskSlow { member, .. } => self.begin(Member(member, DiskSlow)),
            E::DiskSlowEnded { member } => self.clear(member, DiskSlow),
            E::MirrorFault { what } => self.begin(Mirror(what)),
            E::MirrorFaultEnded { what } => self.end(Mirror(what)),
            // Each member that boots has its own event.
            E::Heal => self
                .faults
                .retain(|it, _| matches!(it, Slow(_) | Member(_, Down))),
            E::LiveHealAll => self.faults.clear(),
            E::Unknown(_) => self.begin(Unknown),
            E::Hold { member, ms, .. } | E::Stall(StallFault { member, ms, .. }) => {
                self.hold(member, ms)
            }
            E::Deleted { ms, .. } | E::LargeTransaction { ms, .. } => {
                let start_us = self.now_us.saturating_sub(ms.saturating_mul(1_000));
                self.found.deletions.push((start_us, self.now_us));
            }
            // Every time limit allows for clock drift, and TTLs are not measured on the wall clock.
            E::ClockDrift { .. } | E::ClockOffset { .. } => {}
            // If these have a lasting effect, another event reports it.
            E::PowerFailedInCommit { .. } | E::PowerFailedBetweenCommits { .. } => {}
            E::Install { .. } | E::TailRemoved { .. } => {}
            E::PowerCutScheduled { .. }
            | E::MirrorReport { .. }
            | E::MirrorCompaction { .. }
            | E::HeavyUser { .. }
            | E::GreedyClient { .. } => {}
        }
    }

    fn hold(&mut self, member: u64, ms: u64) {
        let paused = self.disturbance_of(ActiveFault::Member(member, MemberFault::Paused));
        let period = self.next_ms(ms);
        self.found.all.push(Disturbance { period, ..paused });
    }

    fn set_latency(&mut self, high_ms: u64) {
        self.latency_ms = self.latency_ms.max(high_ms);
        self.begin(ActiveFault::Latency);
    }

    fn restart(&mut self, member: u64) {
        self.clear(member, MemberFault::Down);
        self.clear(member, MemberFault::Paused);
        self.disturb(self.next_ms(0), Some(member), Reach::Everything);
        self.outside.extend(self.waits_for_starts.then_some(member));
    }

    fn stop(&mut self, member: u64) {
        self.roles.leaders.remove(&member);
        self.begin(ActiveFault::Member(member, MemberFault::Down));
        if self.removed.contains(&member) {
            self.leave(member);
        }
    }

    fn stop_for_disk(&mut self, member: u64) {
        self.stop(member);
        // Unless the disk is full, at least one of the injected errors has been used up.
        if !self.has(member, MemberFault::DiskFull) {
            self.end(ActiveFault::Member(member, MemberFault::DiskFails));
        }
    }

    fn force_new_cluster(&mut self, survivor: u64) {
        let former = std::mem::take(&mut self.roles).voters;
        self.roles.voters.insert(survivor);
        self.removed.extend(&former);
        self.outside.extend(former);
        self.removed.remove(&survivor);
        self.leaving.remove(&survivor);
        for fault in self.faults.clone().into_keys() {
            if let ActiveFault::Member(member, MemberFault::Down) = fault
                && member != survivor
            {
                self.leave(member);
            }
        }
    }

    /// The history has only the end of this shutdown, which began after the member's last entry and ended its streams.
    fn stop_for_rot(&mut self, member: u64) {
        let since_us = self
            .rotted_us
            .get(&member)
            .max(self.applied_us.get(&member));
        let earliest_us = self.now_us.saturating_sub(SHUTDOWN_MAX_US);
        let period = (
            earliest_us.max(*since_us.unwrap_or(&self.now_us)),
            self.now_us,
        );
        self.disturb(period, Some(member), Reach::Everything);
        self.leave(member);
    }

    fn leave(&mut self, member: u64) {
        self.roles.leaders.remove(&member);
        self.absent.insert(member);
    }

    fn has(&self, member: u64, kind: MemberFault) -> bool {
        self.faults.contains_key(&ActiveFault::Member(member, kind))
    }

    fn begin(&mut self, fault: ActiveFault<'h>) {
        self.add(fault, 1);
    }

    fn add(&mut self, fault: ActiveFault<'h>, count: u64) {
        let total = self.faults.entry(fault).or_default();
        *total = total.saturating_add(count);
    }

    /// Ends one of the overlapping faults of a kind.
    fn end(&mut self, fault: ActiveFault<'h>) {
        if let Some(count @ 2..) = self.faults.remove(&fault) {
            self.add(fault, count - 1);
        }
    }

    /// Ends all faults of a kind.
    fn clear(&mut self, member: u64, kind: MemberFault) {
        self.faults.remove(&ActiveFault::Member(member, kind));
    }
}
