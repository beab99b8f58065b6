//! The periods in which deadlines apply to etcd. Unlike Gatehouse, it promises no time for its recovery, so every
//! disturbance suspends them at all members. Only the deadline of an answer applies again sooner: see [`MemberDelays`].

use crate::facts::disturbances::{Disturbance, Disturbances, Periods, Reach};
use crate::facts::timeline::{Timeline, events};
use crate::record::calls::Call;
use crate::record::operations::{is_membership_change, may_write};
use crate::record::{AnnotationKind, ClusterTiming, FaultEvent, HistoryEventKind, Op};
use std::collections::{BTreeMap, BTreeSet};

/// Longest pause before a member reconnects, or the network of an earlier simulator repeats a blocked message, in
/// microseconds. The pause doubles, so it is also no longer than the fault was.
const BACKOFF_US_MAX: u64 = 10_000_000;

/// Time after a fault in which etcd may still fail calls, in microseconds. It repeats some steps, such as the
/// announcement of a restarted member, only after its request timeout of 7 s.
const RECOVERY_US: u64 = BACKOFF_US_MAX + 7_000_000;

pub(crate) struct Stability {
    /// The periods in which a member may be unreachable, or the cluster may be unable to commit.
    pub(crate) network: ClusterInstabilityPeriods,
    /// The periods in which a call may fail.
    pub(crate) service: ClusterInstabilityPeriods,
    /// The periods in which any injected fault was active.
    pub(crate) faults: Periods,
    /// The delays of each member that has been called.
    pub(crate) delays: BTreeMap<u64, MemberDelays>,
    pub(crate) election_us: u64,
    /// Time in which a stable cluster must answer a call or deliver an event.
    pub(crate) response_us: u64,
}

/// The periods in which the answers of one member can be delayed.
pub(crate) struct MemberDelays {
    /// Those that affect even what the member does alone.
    pub(crate) alone: Periods,
    /// Each disturbance of the cluster, until the member has served a later call that needs a quorum, or has committed
    /// an entry as the leader.
    pub(crate) with_peers: Periods,
}

impl MemberDelays {
    fn of(
        timeline: &Timeline<'_>,
        member: u64,
        disturbances: &[Disturbance],
        periods: &Periods,
    ) -> MemberDelays {
        let own = disturbances
            .iter()
            .filter(|it| it.reach != Reach::Replication && it.member.is_none_or(|it| it == member));
        let alone = Periods::from_iter(own.map(|it| it.period).chain(scheduled_delays(timeline)));
        let served = timeline.calls.values().filter(|call| {
            let needs_quorum = may_write(call.op)
                || matches!(call.op, Op::Login { .. })
                || call.op.is_data() && !call.op.is_local();
            call.member == member && call.reply().is_some() && needs_quorum
        });
        let led = events(timeline.history).filter(|(at, what)| {
            let mut elections = timeline.elections.iter();
            matches!(what, HistoryEventKind::Committed { .. })
                && (elections.rfind(|it| it.at.event < at.event))
                    .is_some_and(|it| it.member == member)
        });
        let served = served.map(|call| (call.sent_us, call.ended_us));
        let served = BTreeMap::from_iter(served.chain(led.map(|(at, _)| (at.at_us, at.at_us))));
        let until_served = periods.iter().map(|(from, to)| {
            let served_us = served
                .range(to..)
                .next()
                .map_or(u64::MAX, |(_, at_us)| *at_us);
            (from, served_us.min(to.saturating_add(RECOVERY_US)))
        });
        MemberDelays {
            with_peers: until_served.chain(alone.iter()).collect(),
            alone,
        }
    }
}

impl Stability {
    /// `without_quorum` has the periods in which the cluster needs a voter that has not joined yet.
    pub(super) fn of(
        timeline: &Timeline<'_>,
        timing: ClusterTiming,
        without_quorum: Vec<(u64, u64)>,
    ) -> Stability {
        let (election_us, response_us) = (
            timing.election_ms.saturating_mul(1_000),
            timing.response_ms.saturating_mul(1_000),
        );
        // A leader drops proposals while it hands over its role, and a membership change while another is pending.
        let transfers = timeline
            .calls
            .values()
            .filter(|call| matches!(call.op, Op::MoveLeader { .. }) && call.error().is_none());
        let transfers = transfers.map(|call| {
            let attempt_us = election_us * u64::from(call.reply().is_none());
            (call.sent_us, call.ended_us.saturating_add(attempt_us))
        });
        let mut others: Vec<(u64, u64)> = transfers.chain(without_quorum).collect();
        others.extend(lost_period(timeline));
        others.extend(
            events(timeline.history).filter_map(|(at, what)| match what {
                HistoryEventKind::Committed { entry } => {
                    is_membership_change(entry.op.as_ref()?).then_some((at.at_us, at.at_us))
                }
                _ => None,
            }),
        );
        others.extend(scheduled_delays(timeline));
        let first_fault_us = first_fault_us(timeline);
        let found = Disturbances::of(timeline);
        let all = found
            .all
            .into_iter()
            .chain(found.by_client.into_values().flatten());
        let (absences, all): (Vec<_>, Vec<_>) = all.partition(|it| it.reach == Reach::Absence);
        let periods = Periods::from_iter(all.iter().map(|it| it.period).chain(others));
        let prolonged = |extra_us: &dyn Fn(u64) -> u64| ClusterInstabilityPeriods {
            periods: Periods::from_iter(periods.iter().map(|(from, to)| {
                (
                    from,
                    to.saturating_add(extra_us(to - from) * u64::from(to >= first_fault_us)),
                )
            })),
            absences: absences.clone(),
            end_us: timeline.end().at_us,
        };
        let mut service = prolonged(&|_| RECOVERY_US);
        service
            .absences
            .extend(start_periods(timeline, response_us));
        let disturbances = [&all[..], &service.absences].concat();
        let called = BTreeSet::from_iter(timeline.calls.values().map(|call| call.member));
        let delays_of = |member| {
            (
                member,
                MemberDelays::of(timeline, member, &disturbances, &periods),
            )
        };
        Stability {
            delays: called.into_iter().map(delays_of).collect(),
            faults: all
                .iter()
                .filter(|it| it.is_injected)
                .map(|it| it.period)
                .collect(),
            network: prolonged(&|length_us| length_us.min(BACKOFF_US_MAX)),
            service,
            election_us,
            response_us,
        }
    }

    /// Returns whether the cluster had to serve from `from_us` until `call` ended.
    pub(crate) fn had_to_serve(&self, from_us: u64, call: &Call<'_>) -> bool {
        self.service.is_stable_between(from_us, call.ended_us)
            && self.service.is_present(call.member, from_us, call.ended_us)
    }

    /// Returns the time by which something that began at `from_us` must have reached its receiver. Returns `None` if the
    /// cluster is never stable for long enough.
    pub(crate) fn delivered_by(&self, from_us: u64) -> Option<u64> {
        self.network.first_stable_for(from_us, self.response_us)
    }

    /// Returns the latest time at which a member can have handled `call`. A request can arrive after its client has
    /// given up.
    pub(crate) fn handled_by(&self, call: &Call<'_>) -> u64 {
        match call.interval().to == call.ended {
            true => call.ended_us,
            false => self.delivered_by(call.ended_us).unwrap_or(u64::MAX),
        }
    }
}

fn scheduled_delays(timeline: &Timeline<'_>) -> impl Iterator<Item = (u64, u64)> {
    let delays =
        (timeline.history.annotations()).filter(|it| it.kind == AnnotationKind::ScheduledDelay);
    delays.map(|it| (it.from_us, it.until_us))
}

/// Returns the time of the first fault or change of the leader, or `u64::MAX`.
fn first_fault_us(timeline: &Timeline<'_>) -> u64 {
    use FaultEvent::{ClockDrift, ClockOffset, Restart};
    // A restart without a kill is the first start of a new member.
    let mut faults = timeline.faults.iter();
    let fault = faults
        .find(|(_, it)| !matches!(it, ClockDrift { .. } | ClockOffset { .. } | Restart { .. }));
    let fault_us = fault.map_or(u64::MAX, |(event, _)| timeline.history.events[*event].at_us);
    (timeline.elections.get(1)).map_or(fault_us, |it| it.at.at_us.min(fault_us))
}

/// Returns the period from each start of a member to its first success. A member that joins may have to repeat its
/// announcement too, although no fault has preceded its start. So may the initial members, if their first leader is
/// replaced within `response_us`.
fn start_periods(timeline: &Timeline<'_>, response_us: u64) -> Vec<Disturbance> {
    let restarts = timeline
        .faults
        .iter()
        .filter_map(|(event, fault)| match *fault {
            FaultEvent::Restart { member } => Some((member, timeline.history.events[*event].at_us)),
            _ => None,
        });
    let mut starts = Vec::from_iter(restarts);
    if let [first, second, ..] = &timeline.elections[..]
        && second.at.at_us <= first.at.at_us.saturating_add(response_us)
    {
        let members = BTreeSet::from_iter(timeline.calls.values().map(|call| call.member));
        starts.extend(members.into_iter().map(|member| (member, first.at.at_us)));
    }
    let period = |(member, start_us): (u64, u64)| {
        let served = timeline.calls.values().filter(|call| {
            call.member == member && call.sent_us >= start_us && call.reply().is_some()
        });
        let limit_us = start_us.saturating_add(RECOVERY_US);
        Disturbance {
            period: (
                start_us,
                served.map(|call| call.ended_us).fold(limit_us, u64::min),
            ),
            member: Some(member),
            reach: Reach::Absence,
            is_injected: false,
        }
    };
    starts.into_iter().map(period).collect()
}

/// Returns the period before a forced new cluster in which the former one may have committed entries that are lost.
fn lost_period(timeline: &Timeline<'_>) -> Option<(u64, u64)> {
    let (history, (stopped, _)) = (timeline.history, timeline.new_cluster()?);
    let mut earlier = history.events[..stopped].iter();
    let last = earlier.rfind(|it| matches!(it.what, HistoryEventKind::Committed { .. }))?;
    Some((last.at_us, history.events[stopped].at_us))
}

pub(crate) struct ClusterInstabilityPeriods {
    pub(crate) periods: Periods,
    absences: Vec<Disturbance>,
    /// Time of the history's last event.
    end_us: u64,
}

impl ClusterInstabilityPeriods {
    /// Returns `false` also if the history ends before `to_us`.
    pub(crate) fn is_stable_between(&self, from_us: u64, to_us: u64) -> bool {
        to_us <= self.end_us && !self.periods.overlaps(from_us, to_us)
    }

    /// A time limit for one member needs this too, because the cluster can be stable without that member.
    pub(crate) fn is_present(&self, member: u64, from_us: u64, to_us: u64) -> bool {
        let mut absences = self.absences.iter().filter(|it| it.member == Some(member));
        absences.all(|it| to_us < it.period.0 || it.period.1 < from_us)
    }

    /// Returns the end of the first stable period of `length_us` from `from_us` on, if the history has one.
    pub(crate) fn first_stable_for(&self, from_us: u64, length_us: u64) -> Option<u64> {
        let end_us = self
            .periods
            .first_gap(from_us, |start_us| start_us.saturating_add(length_us));
        (end_us <= self.end_us).then_some(end_us)
    }
}
