//! Finds the periods in which the cluster was stable: no fault was active, there was a leader, and no member had just
//! restarted or changed its role. Timing guarantees apply only in these periods.

mod tracker;

use crate::finding::RunFinding;
use crate::property::Property;
use crate::record::{Event, FaultEvent, History, HistoryEventKind};
use tracker::{Absence, ClusterStabilityTracker, EventEffect};

/// Time limit for one action of a fault-free cluster, in microseconds. An action is, for example, committing a log
/// entry, noticing that a deadline has passed, or notifying a client.
///
/// The limit is far longer than a network round trip plus a raft tick. A cluster that exceeds it is therefore stuck,
/// and not just slow.
pub(crate) const SLACK_US: u64 = 2_000_000;

/// The time intervals of a run in which the cluster was unstable because of a fault, a restart, a leader change or a
/// missing leader.
#[derive(Debug, Default)]
pub(crate) struct ClusterInstabilityPeriods {
    /// The intervals in which the cluster was unstable, as `(start, end)` in microseconds, sorted by start. Each `end`
    /// is raised to the highest `end` among the preceding intervals, so the list is sorted by end too.
    intervals: Vec<(u64, u64)>,
    /// The intervals in which a member applied a large deletion, as `(start, end)` in microseconds, sorted by start.
    /// The cluster counts as stable during them.
    deletions: Vec<(u64, u64)>,
    absences: Vec<Absence>,
    /// Time of the history's last event, in microseconds.
    end_us: u64,
}

impl ClusterInstabilityPeriods {
    /// Finds the intervals of `history` in which the cluster was unstable.
    pub(crate) fn of(history: &History) -> ClusterInstabilityPeriods {
        let mut disturbances = ClusterInstabilityPeriods::default();
        let mut state = ClusterStabilityTracker::default();
        // A new cluster has no leader, so it starts out unstable.
        let mut disturbed_since = Some(0);
        for Event { at_us, what } in &history.events {
            disturbances.end_us = *at_us;
            let held_us = match state.observe(*at_us, what) {
                EventEffect::None => continue,
                EventEffect::Disturbance { ms } => ms.saturating_mul(1_000),
                EventEffect::Deletion { ms } => {
                    let start_us = at_us.saturating_sub(ms.saturating_mul(1_000));
                    disturbances.deletions.push((start_us, *at_us));
                    continue;
                }
            };
            let since = disturbed_since.take().unwrap_or(*at_us);
            disturbances.add(since, at_us.saturating_add(held_us));
            if !state.is_stable() {
                disturbed_since = Some(*at_us);
            }
        }
        if let Some(since) = disturbed_since {
            disturbances.add(since, u64::MAX);
        }
        disturbances.deletions.sort_unstable();
        disturbances.absences = state.absences;
        disturbances
    }

    /// Adds `intervals` as further unstable periods, and merges the periods that touch.
    pub(crate) fn with(mut self, mut intervals: Vec<(u64, u64)>) -> ClusterInstabilityPeriods {
        intervals.append(&mut self.intervals);
        intervals.sort_unstable();
        for (from, to) in intervals {
            match self.intervals.last_mut() {
                Some((_, last)) if from <= *last => *last = to.max(*last),
                _ => self.add(from, to.max(from)),
            }
        }
        self
    }

    /// Returns these periods, each longer by the time that `extra_us` returns for its start and end.
    pub(crate) fn prolonged(
        &self,
        extra_us: impl Fn(u64, u64) -> u64,
    ) -> ClusterInstabilityPeriods {
        let mut prolonged = ClusterInstabilityPeriods {
            intervals: Vec::new(),
            deletions: self.deletions.clone(),
            absences: self.absences.clone(),
            end_us: self.end_us,
        };
        for &(from, to) in &self.intervals {
            prolonged.add(from, to.saturating_add(extra_us(from, to)));
        }
        prolonged
    }

    /// Returns the latest time, up to and including `at_us`, at which the cluster was unstable. Returns 0 if there is
    /// none. Times are in microseconds.
    pub(crate) fn last_disturbed_at(&self, at_us: u64) -> u64 {
        let begun = self.intervals.partition_point(|(from, _)| *from <= at_us);
        let last = self.intervals[..begun].last();
        last.map_or(0, |(_, to)| (*to).min(at_us))
    }

    /// Whether the cluster was stable from `from_us` to `to_us`. Returns `false` if the history ends before `to_us`.
    pub(crate) fn is_stable_between(&self, from_us: u64, to_us: u64) -> bool {
        to_us <= self.end_us && self.last_disturbed_at(to_us) < from_us
    }

    /// Whether `member` had no [`Absence`] from `from_us` to `to_us`. A time limit for one member needs this too, because
    /// the cluster can be stable without that member.
    pub(crate) fn is_present(&self, member: u64, from_us: u64, to_us: u64) -> bool {
        let mut absences = self.absences.iter().filter(|it| it.member == member);
        absences.all(|it| to_us < it.from_us || it.to_us.is_some_and(|end_us| end_us < from_us))
    }

    /// Whether the cluster was stable, and `member` was present, from `from_us` to `to_us`.
    pub(crate) fn is_stable_at(&self, member: u64, from_us: u64, to_us: u64) -> bool {
        self.is_stable_between(from_us, to_us) && self.is_present(member, from_us, to_us)
    }

    /// Finds the first period of `length_us` microseconds in which the cluster was stable without interruption, and
    /// returns the time at which the period ends. The period starts at `from_us` or later. Returns `None` if the
    /// history ends before there is such a period.
    pub(crate) fn first_stable_for(&self, from_us: u64, length_us: u64) -> Option<u64> {
        let over = self.intervals.partition_point(|(_, to)| *to <= from_us);
        let mut since_us = from_us;
        for (from, to) in &self.intervals[over..] {
            if since_us.checked_add(length_us)? < *from {
                break;
            }
            since_us = *to;
        }
        let after_us = since_us.checked_add(length_us)?;
        (after_us <= self.end_us).then_some(after_us)
    }

    /// Extends the time limit `due_us`, so that it leaves [`SLACK_US`] of stable time after each large deletion that
    /// begins before the limit. Returns `None` if the history ends before the extended limit.
    pub(crate) fn extend_for_deletions(&self, mut due_us: u64) -> Option<u64> {
        for (start_us, end_us) in &self.deletions {
            if *start_us < due_us && end_us.saturating_add(SLACK_US) > due_us {
                due_us = self.first_stable_for(*end_us, SLACK_US)?;
            }
        }
        Some(due_us)
    }

    fn add(&mut self, from: u64, to: u64) {
        let last = self.intervals.last().map_or(0, |(_, last)| *last);
        self.intervals.push((from, to.max(last)));
    }
}

/// Returns an `Undecided` finding if an unknown fault suspends the time limits. A history that records no leaders has no
/// time limits, so it may describe its faults freely.
pub(crate) fn check_faults_are_known(history: &History) -> Option<RunFinding> {
    let mut events = history.events.iter().map(|event| &event.what);
    let text = events
        .clone()
        .find_map(|what| match FaultEvent::of(what)? {
            FaultEvent::Unknown(text) => Some(text),
            _ => None,
        })?;
    let sentence = format!(
        "cannot check time limits after the unknown fault `{}`",
        text.escape_debug()
    );
    let has_leaders = events.any(|what| matches!(what, HistoryEventKind::Role { .. }));
    has_leaders.then(|| RunFinding::undecided(Property::History, sentence))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{Op, Outcome, StallFault};

    /// Builds a history from `events` and asserts when the cluster is unstable. `expected[i]` is `true` if the cluster
    /// must be unstable just after `events[i]`, and `false` if it must be stable. The events are one second apart, and
    /// member 1 is the leader from the start.
    fn check(events: &[HistoryEventKind], expected: &[bool]) -> ClusterInstabilityPeriods {
        let leads = HistoryEventKind::Role {
            member: 1,
            term: 1,
            leader: true,
        };
        let events = std::iter::once(&leads).chain(events);
        let events = (0..).zip(events).map(|(second, what)| Event {
            at_us: second * 1_000_000,
            what: what.clone(),
        });
        let history = History {
            header: crate::record::Header::default(),
            events: events.collect(),
        };
        let disturbances = ClusterInstabilityPeriods::of(&history);
        let actual: Vec<bool> = (1..)
            .zip(expected)
            .map(|(second, _)| {
                let just_after = second * 1_000_000 + 1;
                disturbances.last_disturbed_at(just_after) == just_after
            })
            .collect();
        assert_eq!(actual, expected, "{:?}", history.events);
        disturbances
    }

    fn fault(what: &str) -> HistoryEventKind {
        HistoryEventKind::Fault { what: what.into() }
    }

    #[test]
    fn cluster_is_unstable_from_the_start_of_a_fault_to_its_end() {
        for (begins, ends) in [
            ("kill n2", "restart n2"),
            ("pause n2", "resume n2"),
            ("disk of n2 stalls", "disk of n2 goes on"),
            ("disk of n2 fails: sync, all", "disk of n2 mended"),
            ("isolate n2", "rejoin n2"),
            ("cut n1 <-> n2+n3", "join n1 <-> n2+n3"),
            ("latency 5 to 9 ms", "latency as before"),
            ("lose 0.5 of all messages", "loss as before"),
            (
                "slow n1 -> n2, bursts of 5 to 9 ms",
                "as fast as before: n1 -> n2",
            ),
        ] {
            check(&[fault(begins), fault(ends)], &[true, false]);
        }
    }

    #[test]
    fn fault_stays_active_until_a_matching_end_event_or_until_all_faults_are_healed() {
        check(&[fault("clock of n2 runs 50 ppm fast")], &[false]);
        let events = [
            fault("isolate n2"),
            fault("rejoin n3"),
            fault("heal"),
            fault("something new"),
            HistoryEventKind::Healed,
        ];
        check(&events, &[true, true, false, true, false]);
        let slow = "slow n1 -> n2, bursts of 5 to 9 ms";
        check(
            &[fault(slow), fault("heal"), HistoryEventKind::Healed],
            &[true, true, false],
        );
    }

    #[test]
    fn faults_suspend_time_limits_only_while_they_have_an_effect() {
        // The cluster is stable after the last event of each row, and no earlier.
        for row in [
            "power cut scheduled on n2 after 3 more disk operations",
            "power of n2 failed inside a commit",
            "bit rot corrupts 7 bytes on the disk of n2",
            "pause n2; crash n2; kill n2; restart n2",
            "pause n2; restart n2",
            "kill n2; restart n3; heal; restart n2",
            "disk of n2 fails: syncs, the next 1; n2 stopped for its disk: error; restart n2",
            "disk of n2 fails: syncs, all; n2 stopped for its disk: error; restart n2; disk of n2 mended",
            "disk of n2 stalls; disk of n2 stalls; disk of n2 goes on",
            "isolate n2; isolate n2; rejoin n2; rejoin n2",
            "kill n2; the disk of n2 is wiped",
            "disk of n2 stalls; n2 has left the cluster",
        ] {
            let events = Vec::from_iter(row.split("; ").map(fault));
            let expected = Vec::from_iter((1..=events.len()).map(|it| it < events.len()));
            check(&events, &expected);
        }
    }

    #[test]
    fn time_limits_apply_to_the_remaining_members() {
        let leads = HistoryEventKind::Role {
            member: 3,
            term: 2,
            leader: true,
        };
        let remove = HistoryEventKind::Invoke {
            call: 1,
            client: "a".into(),
            member: 1,
            token: None,
            op: Box::new(Op::MemberRemove { old: 2 }),
        };
        let removed = HistoryEventKind::Return {
            call: 1,
            outcome: Outcome::Ok(Box::default()),
        };
        for events in [
            [fault("kill n2"), remove, removed],
            [
                fault("kill n2"),
                fault("force a new cluster from n3"),
                leads.clone(),
            ],
            [
                fault("n1 has left the cluster"),
                fault("n2 did not start: no peer"),
                leads,
            ],
        ] {
            let periods = check(&events, &[true, true, false]);
            assert!(periods.is_present(3, 0, u64::MAX) && periods.is_present(2, 0, 1));
            assert!(!periods.is_present(2, 4_000_000, 5_000_000));
        }
    }

    #[test]
    fn injected_delay_makes_the_cluster_unstable_for_its_duration() {
        let stall = StallFault::new(2, "mvcc.(*store).Write:78", 1_500, false).to_string();
        for delay in ["hold n2 in commit-to-publish for 1500 ms", &stall] {
            check(
                &[fault(delay), fault("heal"), fault("heal")],
                &[true, true, false],
            );
        }
    }

    #[test]
    fn cluster_without_a_leader_is_not_stable() {
        let role = |member, leader| HistoryEventKind::Role {
            member,
            term: 2,
            leader,
        };
        let started = HistoryEventKind::Started {
            member: 2,
            index: 0,
        };
        check(
            &[role(1, false), role(2, true), started],
            &[true, false, true],
        );
    }

    #[test]
    fn stable_period_ends_at_the_next_fault_or_the_end_of_the_history() {
        let leads = HistoryEventKind::Role {
            member: 1,
            term: 1,
            leader: true,
        };
        let events = [
            (5, leads),
            (9, HistoryEventKind::Healed),
            (20, fault("kill n1")),
        ];
        let events = events.map(|(at_us, what)| Event { at_us, what });
        let disturbances = ClusterInstabilityPeriods::of(&History {
            header: crate::record::Header::default(),
            events: events.to_vec(),
        });
        assert!(disturbances.is_stable_between(10, 19));
        assert!(!disturbances.is_stable_between(9, 19), "disturbed at 9");
        assert!(!disturbances.is_stable_between(10, 20));
        assert!(!disturbances.is_stable_between(10, 21), "beyond the end");
        assert_eq!(disturbances.last_disturbed_at(12), 9);
        assert_eq!(
            disturbances.first_stable_for(1, 3),
            Some(8),
            "disturbed at 5"
        );
        assert_eq!(
            disturbances.first_stable_for(6, 3),
            Some(12),
            "disturbed at 9"
        );
        assert_eq!(disturbances.first_stable_for(10, 9), Some(19));
        assert_eq!(
            disturbances.first_stable_for(10, 10),
            None,
            "disturbed at 20, where the history ends"
        );
    }
}
