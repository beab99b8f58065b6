//! Decides what each event of a history means for the stability of the cluster.

use crate::record::{FaultEvent, HistoryEventKind, Op, Outcome, StallFault};
use std::collections::{BTreeMap, BTreeSet};

/// The effect of an event, apart from the faults that it starts or ends.
pub(super) enum EventEffect {
    None,
    /// The cluster is unstable at the event, and for `ms` after it.
    Disturbance {
        ms: u64,
    },
    /// A large deletion ran for `ms` before the event.
    Deletion {
        ms: u64,
    },
}

/// A period in which the cluster runs without a member, because it has left, has lost its data or cannot join.
///
/// Time limits still apply to the other members. If those have no quorum, their leader steps down, which makes the
/// cluster unstable.
#[derive(Clone, Copy, Debug)]
pub(super) struct Absence {
    pub(super) member: u64,
    pub(super) from_us: u64,
    pub(super) to_us: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ActiveFault<'h> {
    Member(u64, MemberFault),
    Cut(&'h str),
    Slow(&'h str),
    Latency,
    Loss,
    Garble,
    Mirror(&'h str),
    Unknown,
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
    leaders: BTreeSet<u64>,
    /// Number of overlapping faults of each kind. For `DiskFails`, an upper bound on the operations that will fail.
    faults: BTreeMap<ActiveFault<'h>, u64>,
    /// The member that each MemberRemove call names, by call number.
    removals: BTreeMap<u64, u64>,
    removed: BTreeSet<u64>,
    wiped: BTreeSet<u64>,
    pub(super) absences: Vec<Absence>,
}

impl<'h> ClusterStabilityTracker<'h> {
    pub(super) fn is_stable(&self) -> bool {
        let is_harmless =
            |fault: &_| matches!(fault, ActiveFault::Member(member, _) if self.is_absent(*member));
        !self.leaders.is_empty() && self.faults.keys().all(is_harmless)
    }

    pub(super) fn observe(&mut self, at_us: u64, what: &'h HistoryEventKind) -> EventEffect {
        self.now_us = at_us;
        match what {
            HistoryEventKind::Role { member, leader, .. } => {
                if *leader {
                    self.leaders.insert(*member);
                } else {
                    self.leaders.remove(member);
                }
            }
            HistoryEventKind::Started { member, .. } => {
                self.leaders.remove(member);
                // The peers reject a member that has lost its data.
                if !self.wiped.contains(member) {
                    for absence in self.absences.iter_mut().filter(|it| it.member == *member) {
                        absence.to_us.get_or_insert(at_us);
                    }
                }
            }
            HistoryEventKind::Invoke { call, op, .. } => {
                if let Op::MemberRemove { old } = **op {
                    self.removals.insert(*call, old);
                }
                return EventEffect::None;
            }
            HistoryEventKind::Return { call, outcome } => {
                let (Some(&member), Outcome::Ok(_)) = (self.removals.get(call), outcome) else {
                    return EventEffect::None;
                };
                self.removed.insert(member);
                // A running member reports itself that it has left.
                if !self.has(member, MemberFault::Down) || self.is_absent(member) {
                    return EventEffect::None;
                }
                self.leave(member);
            }
            HistoryEventKind::Fault { what } => return self.observe_fault(FaultEvent::parse(what)),
            HistoryEventKind::Healed => self.faults.clear(),
            _ => return EventEffect::None,
        }
        EventEffect::Disturbance { ms: 0 }
    }

    fn observe_fault(&mut self, fault: FaultEvent<'h>) -> EventEffect {
        use ActiveFault::{Cut, Garble, Latency, Loss, Member, Mirror, Slow, Unknown};
        use FaultEvent as E;
        use MemberFault::{DiskFails, DiskFull, DiskSlow, DiskStall, Down, Isolated, Paused};
        match fault {
            E::Kill { member }
            | E::Crash { member }
            | E::StoppedByItself { member, .. }
            | E::EtcdExited { member, .. } => self.stop(member),
            E::StoppedForDisk { member, .. } => self.stop_for_disk(member),
            E::Restart { member } | E::RestartWithoutData { member } => {
                self.clear(member, Down);
                self.clear(member, Paused);
            }
            E::Left { member } | E::DidNotStart { member, .. } | E::StoreRotted { member, .. } => {
                self.leave(member)
            }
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
            E::Latency { .. } => self.begin(Latency),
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
            E::Hold { ms, .. } | E::Stall(StallFault { ms, .. }) => {
                return EventEffect::Disturbance { ms };
            }
            E::Deleted { ms, .. } => return EventEffect::Deletion { ms },
            // Every time limit allows for clock drift, and TTLs are not measured on the wall clock.
            E::ClockDrift { .. } | E::ClockOffset { .. } => {}
            // If these have a lasting effect, another event reports it.
            E::PowerFailedInCommit { .. } | E::PowerFailedBetweenCommits { .. } => {}
            E::Install { .. } | E::DiskRot { .. } | E::TailRemoved { .. } => {}
            E::PowerCutScheduled { .. }
            | E::MirrorReport { .. }
            | E::MirrorCompaction { .. }
            | E::HeavyUser { .. }
            | E::GreedyClient { .. } => return EventEffect::None,
        }
        EventEffect::Disturbance { ms: 0 }
    }

    fn stop(&mut self, member: u64) {
        self.leaders.remove(&member);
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
        self.leaders.clear();
        self.removed.remove(&survivor);
        for fault in self.faults.clone().into_keys() {
            if let ActiveFault::Member(member, MemberFault::Down) = fault
                && member != survivor
            {
                self.leave(member);
            }
        }
    }

    fn leave(&mut self, member: u64) {
        self.leaders.remove(&member);
        self.absences.push(Absence {
            member,
            from_us: self.now_us,
            to_us: None,
        });
    }

    fn is_absent(&self, member: u64) -> bool {
        (self.absences.iter()).any(|it| it.member == member && it.to_us.is_none())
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
