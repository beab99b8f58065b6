//! The periods in which deadlines apply to etcd. They are those of Gatehouse, less the time that etcd needs to recover.

use crate::facts::disturbances::ClusterInstabilityPeriods;
use crate::record::calls::Call;
use crate::record::operations::is_membership_change;
use crate::record::{AnnotationKind, ClusterTiming, FaultEvent, History, HistoryEventKind, Op};
use std::collections::BTreeMap;

/// Longest pause before the simulated network repeats a blocked message, in microseconds. The pause doubles, so it is
/// also no longer than the fault was.
const BACKOFF_US_MAX: u64 = 10_000_000;

/// Time after a fault in which etcd may still fail calls, in microseconds. It repeats some steps, such as the
/// announcement of a restarted member, only after its request timeout of 7 s.
const RECOVERY_US: u64 = BACKOFF_US_MAX + 7_000_000;

pub(crate) struct Stability {
    /// The periods in which a member may be unreachable, or the cluster may be unable to commit.
    pub(crate) network: ClusterInstabilityPeriods,
    /// The periods in which a call may fail.
    pub(crate) service: ClusterInstabilityPeriods,
    pub(crate) election_us: u64,
    /// Time in which a stable cluster must answer a call or deliver an event.
    pub(crate) response_us: u64,
    /// The time at which the faults were healed, unless one began or ended then. That is when the last call of a plan
    /// ends, and it counts as a disturbance, which cannot have affected the call.
    healed_us: Option<u64>,
}

impl Stability {
    pub(super) fn of(
        history: &History,
        calls: &BTreeMap<u64, Call<'_>>,
        timing: ClusterTiming,
    ) -> Stability {
        let (election_us, response_us) = (
            timing.election_ms.saturating_mul(1_000),
            timing.response_ms.saturating_mul(1_000),
        );
        // A leader drops proposals while it hands over its role, and a membership change while another is pending.
        let transfers = calls
            .values()
            .filter(|call| matches!(call.op, Op::MoveLeader { .. }) && call.error().is_none());
        let transfers =
            transfers.map(|call| (call.sent_us, call.ended_us.saturating_add(election_us)));
        let mut others: Vec<(u64, u64)> = transfers.collect();
        let (mut first_fault_us, mut elections) = (u64::MAX, 0);
        for event in &history.events {
            let is_fault = match &event.what {
                HistoryEventKind::Committed { entry } => {
                    let is_change = entry.op.as_ref().is_some_and(is_membership_change);
                    others.extend(is_change.then_some((event.at_us, event.at_us)));
                    false
                }
                HistoryEventKind::Annotations { annotations } => {
                    let delays = annotations.iter();
                    let delays = delays.filter(|it| it.kind == AnnotationKind::ScheduledDelay);
                    others.extend(delays.map(|it| (it.from_us, it.until_us)));
                    false
                }
                HistoryEventKind::Role { leader: true, .. } => {
                    elections += 1;
                    elections > 1
                }
                // A restart without a kill is the first start of a new member.
                HistoryEventKind::Fault { what } => !matches!(
                    FaultEvent::parse(what),
                    FaultEvent::ClockDrift { .. }
                        | FaultEvent::ClockOffset { .. }
                        | FaultEvent::Restart { .. }
                ),
                _ => false,
            };
            if is_fault {
                first_fault_us = first_fault_us.min(event.at_us);
            }
        }
        let periods = ClusterInstabilityPeriods::of(history).with(others);
        let after_faults =
            |to_us: u64, extra_us: u64| extra_us * u64::from(to_us >= first_fault_us);
        Stability {
            network: periods
                .prolonged(|from, to| after_faults(to, (to - from).min(BACKOFF_US_MAX))),
            service: periods.prolonged(|_, to| after_faults(to, RECOVERY_US)),
            election_us,
            response_us,
            healed_us: healed_us(history),
        }
    }

    /// Returns whether the cluster had to serve from `from_us` until `call` ended.
    pub(crate) fn had_to_serve(&self, from_us: u64, call: &Call<'_>) -> bool {
        let to_us = call.ended_us - u64::from(self.healed_us == Some(call.ended_us));
        self.service.is_stable_at(call.member, from_us, to_us)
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

fn healed_us(history: &History) -> Option<u64> {
    let mut events = history.events.iter();
    let healed = events.find(|event| event.what == HistoryEventKind::Healed)?;
    let mut at_once = history.events.iter().filter(|it| it.at_us == healed.at_us);
    let has_fault = at_once.any(|event| matches!(event.what, HistoryEventKind::Fault { .. }));
    Some(healed.at_us).filter(|at_us| *at_us > 0 && !has_fault)
}
