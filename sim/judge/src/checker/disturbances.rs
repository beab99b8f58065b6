//! Finds the periods in which the cluster was stable: no fault was active, there was a leader, and no member had just
//! restarted or changed its role. Timing guarantees apply only in these periods.

use crate::record::{Event, History, What};
use std::collections::{BTreeMap, BTreeSet};

/// Time that a fault-free cluster is allowed for committing a log entry, noticing a deadline or notifying a client, in
/// microseconds. It is far longer than a network round trip plus a raft tick, so it is exceeded only if the action
/// never happens.
pub(super) const SLACK_US: u64 = 2_000_000;

/// For each kind of fault, the prefixes of the event descriptions that mark its start and its end (see
/// `sim/src/run/faults/mod.rs` and `run/cluster/mod.rs`). The rest of a description names the affected members.
///
/// A `restart` event ends a `kill`. Even without a preceding `kill`, it makes the cluster briefly unstable.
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

/// For each kind of disk fault, the texts that mark its start and its end. In an event description they follow a prefix
/// such as `disk of n1 ` (see `sim/src/run/faults/disk.rs`).
const DISK_FAULT_TEXTS: [(&str, &str); 4] = [
    ("stalls", "goes on"),
    ("syncs in ", "as fast as before"),
    ("full but for ", "has room again"),
    ("fails: ", "mended"),
];

/// Text that identifies the event in which a member truncates conflicting log entries. This is normal in raft, so it
/// does not make the cluster unstable.
const TAIL_REMOVED: &str = " removed the log's entries ";

/// Prefix of the description of a clock fault. Such a fault does not make the cluster unstable, because every time
/// limit allows for clock drift and TTLs do not use the wall clock.
const CLOCK_FAULT_PREFIX: &str = "clock of ";

/// Prefix of the event that installs another server version on a member. It does not make the cluster unstable, because
/// it takes effect only when the member restarts, which is a separate event.
const VERSION_CHANGE_PREFIX: &str = "install ";

/// Description of the event that ends all faults at once. Slow network links are the exception: they have their own end
/// event.
const HEAL: &str = "heal";

/// The time intervals of a run in which the cluster was unstable because of a fault, a restart, a leader change or a
/// missing leader.
#[derive(Debug, Default)]
pub(super) struct UnstablePeriods {
    /// `(start, end)` of each interval in microseconds, sorted by start. `end` is a running maximum, so it is never
    /// below the end of an earlier interval.
    intervals: Vec<(u64, u64)>,
    /// Time of the history's last event, in microseconds.
    end_us: u64,
}

impl UnstablePeriods {
    /// Finds the intervals of `history` in which the cluster was unstable.
    pub(super) fn of(history: &History) -> UnstablePeriods {
        let mut disturbances = UnstablePeriods::default();
        let mut state = StabilityTracker::default();
        // A new cluster has no leader, so it starts out disturbed.
        let mut disturbed_since = Some(0);
        for Event { at_us, what } in &history.events {
            disturbances.end_us = *at_us;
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
        disturbances
    }

    /// Returns the latest time, at or before `at_us`, at which the cluster was unstable, in microseconds.
    pub(super) fn last_disturbed_at(&self, at_us: u64) -> u64 {
        let begun = self.intervals.partition_point(|(from, _)| *from <= at_us);
        let last = self.intervals[..begun].last();
        last.map_or(0, |(_, to)| (*to).min(at_us))
    }

    /// Whether the cluster was stable from `from_us` to `to_us`. Returns `false` if the history ends before `to_us`.
    pub(super) fn is_stable_between(&self, from_us: u64, to_us: u64) -> bool {
        to_us <= self.end_us && self.last_disturbed_at(to_us) < from_us
    }

    /// Finds the first period of length `length_us` that starts at or after `from_us` and in which the cluster is
    /// stable, and returns the time at which it ends. Returns `None` if the history ends first.
    pub(super) fn first_stable_for(&self, from_us: u64, length_us: u64) -> Option<u64> {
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

    fn add(&mut self, from: u64, to: u64) {
        let last = self.intervals.last().map_or(0, |(_, last)| *last);
        self.intervals.push((from, to.max(last)));
    }
}

/// Tracks the current leaders and the active faults during a scan of a history's events.
#[derive(Debug, Default)]
struct StabilityTracker {
    leaders: BTreeSet<u64>,
    /// Number of active faults for each `(fault kind, affected members)`. The kind is an index into the concatenation
    /// of [`FAULT_PREFIXES`] and [`DISK_FAULT_TEXTS`].
    faults: BTreeMap<(usize, String), u64>,
    /// Whether an unrecognised fault has occurred. It counts as active until the faults are healed.
    unknown: bool,
}

impl StabilityTracker {
    fn is_stable(&self) -> bool {
        !self.leaders.is_empty() && self.faults.is_empty() && !self.unknown
    }

    /// Updates the leaders and active faults from an event. Returns whether the event affects the cluster's stability.
    fn observe(&mut self, what: &What) -> bool {
        match what {
            What::Role { member, leader, .. } => {
                if *leader {
                    self.leaders.insert(*member);
                } else {
                    self.leaders.remove(member);
                }
            }
            What::Started { member, .. } => {
                self.leaders.remove(member);
            }
            What::Fault { what } => self.observe_fault(what),
            What::Healed => {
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
                // The end event does not repeat the latency or the rate, so these faults have no target.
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

/// Returns the length of the delay in microseconds, if the event reports that the simulator delayed a member at a named
/// point in its code (see `sim/src/run/delay_windows.rs`). Such a delay has no end event.
fn injected_delay_us(what: &What) -> Option<u64> {
    let What::Fault { what } = what else {
        return None;
    };
    let (_, length) = what.strip_prefix("hold ")?.rsplit_once(" for ")?;
    let ms: u64 = length.strip_suffix(" ms")?.parse().ok()?;
    Some(ms.saturating_mul(1_000))
}

/// Returns the part of a fault description that names the affected members or network link, without the trailing delay
/// range.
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

    /// Asserts that, just after `events[i]`, the cluster is unstable exactly if `expected[i]` is true. The events are
    /// one second apart, and member 1 is the leader from the start.
    fn check(events: &[What], expected: &[bool]) {
        let leads = What::Role {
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
        let disturbances = UnstablePeriods::of(&history);
        let actual: Vec<bool> = (1..)
            .zip(expected)
            .map(|(second, _)| {
                let just_after = second * 1_000_000 + 1;
                disturbances.last_disturbed_at(just_after) == just_after
            })
            .collect();
        assert_eq!(actual, expected);
    }

    fn fault(what: &str) -> What {
        What::Fault { what: what.into() }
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
    fn fault_ends_only_with_its_own_end_event_or_when_all_are_healed() {
        check(&[fault("clock of n2 runs 50 ppm fast")], &[false]);
        let events = [
            fault("kill n2"),
            fault("restart n3"),
            fault("heal"),
            fault("something new"),
            What::Healed,
        ];
        check(&events, &[true, true, false, true, false]);
        let slow = "slow n1 -> n2, bursts of 5 to 9 ms";
        check(
            &[fault(slow), fault("heal"), What::Healed],
            &[true, true, false],
        );
    }

    #[test]
    fn injected_delay_makes_the_cluster_unstable_for_its_duration() {
        let held = fault("hold n2 in commit-to-publish for 1500 ms");
        check(&[held, fault("heal"), fault("heal")], &[true, true, false]);
    }

    #[test]
    fn cluster_without_a_leader_is_not_stable() {
        let role = |member, leader| What::Role {
            member,
            term: 2,
            leader,
        };
        let started = What::Started {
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
        let leads = What::Role {
            member: 1,
            term: 1,
            leader: true,
        };
        let events = [(5, leads), (9, What::Healed), (20, fault("kill n1"))];
        let events = events.map(|(at_us, what)| Event { at_us, what });
        let disturbances = UnstablePeriods::of(&History {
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
