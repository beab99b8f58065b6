//! Finds the periods in which the cluster was stable: no fault was active, there was a leader, and no member had just
//! restarted or changed its role. Timing guarantees apply only in these periods.

use crate::record::{Event, History, HistoryEventKind, StallFault};
use std::collections::{BTreeMap, BTreeSet};

/// Time limit for one action of a fault-free cluster, in microseconds. An action is, for example, committing a log
/// entry, noticing that a deadline has passed, or notifying a client.
///
/// The limit is far longer than a network round trip plus a raft tick. A cluster that exceeds it is therefore stuck,
/// and not just slow.
pub(crate) const SLACK_US: u64 = 2_000_000;

/// For each kind of fault, the two prefixes that identify its events in a history. An event whose description begins
/// with the first prefix starts the fault, as in `kill n2`. The second prefix ends the fault, as in `restart n2`. The
/// rest of the description names the affected members. The descriptions are written in `sim/src/run/faults/mod.rs` and
/// `run/cluster/mod.rs`.
///
/// A `restart` event makes the cluster briefly unstable even if no `kill` event came before it.
const FAULT_PREFIXES: [(&str, &str); 8] = [
    ("kill ", "restart "),
    ("pause ", "resume "),
    ("isolate ", "rejoin "),
    ("cut ", "join "),
    ("slow ", "as fast as before: "),
    ("latency ", "latency as before"),
    ("lose ", "loss as before"),
    ("garble ", "messages as before"),
];

/// For each kind of disk fault, the text that reports its start and the text that reports its end. In the description
/// of a history event, the text follows a prefix that names the member, as in `disk of n1 stalls`. The descriptions are
/// written in `sim/src/run/faults/disk.rs`.
const DISK_FAULT_TEXTS: [(&str, &str); 4] = [
    ("stalls", "goes on"),
    ("syncs in ", "as fast as before"),
    ("full but for ", "has room again"),
    ("fails: ", "mended"),
];

/// Text that identifies the history event in which a member truncates conflicting log entries. Such a truncation is
/// normal in raft, so the event does not make the cluster unstable.
const TAIL_REMOVED: &str = " removed the log's entries ";

/// Prefix of the description of a history event that reports a clock fault. A clock fault does not make the cluster
/// unstable, for two reasons. Every time limit of the checker allows for clock drift, and TTLs are not measured on the
/// wall clock.
const CLOCK_FAULT_PREFIX: &str = "clock of ";

/// Prefix that marks a fault event as the installation of another server version on a member. Such an event does not
/// make the cluster unstable. The new version takes effect only when the member restarts, and the restart is a separate
/// event.
const VERSION_CHANGE_PREFIX: &str = "install ";

/// Description text of the history event that ends all active faults at once. The event does not end a slow network
/// link, because that fault has its own end event.
const HEAL: &str = "heal";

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
            if let Some(length_us) = finished_deletion_us(what) {
                let interval = (at_us.saturating_sub(length_us), *at_us);
                disturbances.deletions.push(interval);
                continue;
            }
            let held_us = injected_delay_us(what);
            if held_us.is_none() && !state.observe(what) {
                continue;
            }
            let since = disturbed_since.take().unwrap_or(*at_us);
            disturbances.add(since, at_us.saturating_add(held_us.unwrap_or(0)));
            if !state.is_stable() {
                disturbed_since = Some(*at_us);
            }
        }
        if let Some(since) = disturbed_since {
            disturbances.add(since, u64::MAX);
        }
        disturbances.deletions.sort_unstable();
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
    pub(super) fn extend_for_deletions(&self, mut due_us: u64) -> Option<u64> {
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

/// Tracks the current leaders and the active faults during a scan of a history's events.
#[derive(Debug, Default)]
struct ClusterStabilityTracker {
    leaders: BTreeSet<u64>,
    /// Number of active faults for each pair `(kind of fault, affected members)`. The kinds are numbered from 0: first
    /// the elements of [`FAULT_PREFIXES`], then those of [`DISK_FAULT_TEXTS`].
    faults: BTreeMap<(usize, String), u64>,
    /// Whether the history has reported a fault whose description the checker does not recognise. Such a fault counts
    /// as active until an event reports that all faults have been healed.
    unknown: bool,
}

impl ClusterStabilityTracker {
    fn is_stable(&self) -> bool {
        !self.leaders.is_empty() && self.faults.is_empty() && !self.unknown
    }

    /// Updates the set of current leaders and the set of active faults from the event `what`. Returns whether the event
    /// affects the cluster's stability.
    fn observe(&mut self, what: &HistoryEventKind) -> bool {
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
            }
            HistoryEventKind::Fault { what } => self.observe_fault(what),
            HistoryEventKind::Healed => {
                self.faults.clear();
                self.unknown = false;
            }
            _ => return false,
        }
        true
    }

    fn observe_fault(&mut self, what: &str) {
        if what == HEAL {
            self.faults.retain(|(kind, _), _| {
                FAULT_PREFIXES
                    .get(*kind)
                    .is_some_and(|(verb, _)| *verb == "slow ")
            });
            self.unknown = false;
            return;
        }
        if what.starts_with(CLOCK_FAULT_PREFIX)
            || what.starts_with(VERSION_CHANGE_PREFIX)
            || what.contains(TAIL_REMOVED)
        {
            return;
        }
        if let Some((member, state)) = what
            .strip_prefix("disk of ")
            .and_then(|rest| rest.split_once(' '))
        {
            for (kind, (begins, ends)) in (FAULT_PREFIXES.len()..).zip(DISK_FAULT_TEXTS) {
                // Disk faults of one kind do not stack, so the first end event clears the fault.
                if state.starts_with(begins) {
                    self.faults.insert((kind, member.to_owned()), 1);
                    return;
                }
                if state == ends {
                    self.faults.remove(&(kind, member.to_owned()));
                    return;
                }
            }
        }
        for (kind, (begins, ends)) in FAULT_PREFIXES.iter().enumerate() {
            // Match the end event first, because it may have the same prefix as the start event.
            if let Some(subject) = what.strip_prefix(ends) {
                let subject = (kind, target(subject));
                match self.faults.get_mut(&subject) {
                    Some(count) if *count > 1 => *count -= 1,
                    _ => {
                        self.faults.remove(&subject);
                    }
                }
                return;
            }
            if let Some(subject) = what.strip_prefix(begins) {
                // The end events of these faults do not repeat the latency or the rate. Leave that text out of the key,
                // so that the end event finds the fault.
                let is_general = matches!(*begins, "latency " | "lose " | "garble ");
                let subject = if is_general {
                    String::new()
                } else {
                    target(subject)
                };
                *self.faults.entry((kind, subject)).or_default() += 1;
                return;
            }
        }
        self.unknown = true;
    }
}

/// Returns the length of an injected delay in microseconds, or `None` if the event does not report such a delay. The
/// simulator injects these delays at named points in a member's code (see `sim/src/run/delay_windows.rs`). No separate
/// event reports the end of the delay.
fn injected_delay_us(what: &HistoryEventKind) -> Option<u64> {
    let HistoryEventKind::Fault { what } = what else {
        return None;
    };
    if let Some(stall) = StallFault::parse(what) {
        return Some(stall.ms.saturating_mul(1_000));
    }
    let (_, length) = what.strip_prefix("hold ")?.rsplit_once(" for ")?;
    let ms: u64 = length.strip_suffix(" ms")?.parse().ok()?;
    Some(ms.saturating_mul(1_000))
}

/// Returns how long a large deletion took in microseconds, or `None` if the event does not report the end of one (see
/// `sim/src/run/recorder/deletions.rs`).
fn finished_deletion_us(what: &HistoryEventKind) -> Option<u64> {
    let HistoryEventKind::Fault { what } = what else {
        return None;
    };
    let (_, length) = what.split_once(" deleted ")?.1.split_once(" keys in ")?;
    let ms: u64 = length.strip_suffix(" ms")?.parse().ok()?;
    Some(ms.saturating_mul(1_000))
}

/// Returns the part of a fault's description that names the affected members or network link. The description of a slow
/// link ends with a range of delays, such as `, bursts of 5 to 9 ms`, which is removed.
fn target(description: &str) -> String {
    description
        .split(", bursts")
        .next()
        .unwrap_or(description)
        .to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a history from `events` and asserts when the cluster is unstable. `expected[i]` is `true` if the cluster
    /// must be unstable just after `events[i]`, and `false` if it must be stable. The events are one second apart, and
    /// member 1 is the leader from the start.
    fn check(events: &[HistoryEventKind], expected: &[bool]) {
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
        assert_eq!(actual, expected);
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
            fault("kill n2"),
            fault("restart n3"),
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
