//! When nothing disturbed the cluster: no fault is in force, some member leads, none has just restarted or changed its
//! role. Only then do the rules promise anything about how soon something happens.

use crate::record::{Event, History, What};
use std::collections::{BTreeMap, BTreeSet};

/// What a calm cluster may take to bring something into the log, to notice that it is time for it, or to tell a client:
/// far above a round trip and a tick, so that only what is missing exceeds it.
pub(super) const SLACK_US: u64 = 2_000_000;

/// The verbs with which a fault begins and ends (`sim/src/run/faults/mod.rs`, `run/cluster/mod.rs`); what follows names whom it hits. A
/// `restart` undoes a `kill`, and is a moment of disturbance even without one.
const PAIRS: [(&str, &str); 8] = [
    ("kill ", "restart "),
    ("pause ", "resume "),
    ("isolate ", "rejoin "),
    ("cut ", "join "),
    ("slow ", "as fast as before: "),
    ("latency ", "latency as before"),
    ("lose ", "loss as before"),
    ("garble ", "messages as before"),
];

/// Faults of a disk, `disk of n1 …`: the words with which each begins and ends (`sim/src/run/faults/disk.rs`).
const DISK_PAIRS: [(&str, &str); 4] = [
    ("stalls", "goes on"),
    ("syncs in ", "as fast as before"),
    ("full but for ", "has room again"),
    ("fails: ", "mended"),
];

/// Part of the note that a member removed conflicting log entries, which is ordinary work of raft.
const TAIL_REMOVED: &str = " removed the log's entries ";

/// A clock that is turned stays within the drift that every bound allows for, and lifetimes do not ask the time of day.
const CLOCK: &str = "clock of ";

/// A new version of the server runs from the next start on, and that is told as well.
const VERSION: &str = "install ";

/// The fault that undoes others, except slow links: those go on by themselves.
const HEAL: &str = "heal";

/// The stretches of a run in which something was disturbed.
#[derive(Debug, Default)]
pub(super) struct Calm {
    /// Where each stretch begins and, of all stretches up to this one, the last end; microseconds.
    stretches: Vec<(u64, u64)>,
    /// When the history ends.
    end_us: u64,
}

impl Calm {
    /// Passes over the events.
    pub(super) fn of(history: &History) -> Calm {
        let mut calm = Calm::default();
        let mut state = State::default();
        // Nobody leads at the beginning.
        let mut disturbed_since = Some(0);
        for Event { at_us, what } in &history.events {
            calm.end_us = *at_us;
            let held_us = held_us(what);
            if held_us.is_none() && !state.take(what) {
                continue;
            }
            let since = disturbed_since.take().unwrap_or(*at_us);
            calm.add(since, at_us.saturating_add(held_us.unwrap_or(0)));
            if !state.is_calm() {
                disturbed_since = Some(*at_us);
            }
        }
        if let Some(since) = disturbed_since {
            calm.add(since, u64::MAX);
        }
        calm
    }

    /// The last moment up to `at_us` at which something was disturbed, microseconds.
    pub(super) fn disturbed_before(&self, at_us: u64) -> u64 {
        let begun = self.stretches.partition_point(|(from, _)| *from <= at_us);
        let last = self.stretches[..begun].last();
        last.map_or(0, |(_, to)| (*to).min(at_us))
    }

    /// Whether the history tells what happened until `to_us`, and nothing was disturbed from `from_us` until then.
    pub(super) fn lasts(&self, from_us: u64, to_us: u64) -> bool {
        to_us <= self.end_us && self.disturbed_before(to_us) < from_us
    }

    /// The first moment, if the history tells of it, at which nothing has been disturbed for `length_us` since `from_us` or
    /// later.
    pub(super) fn first_after(&self, from_us: u64, length_us: u64) -> Option<u64> {
        let over = self.stretches.partition_point(|(_, to)| *to <= from_us);
        let mut since_us = from_us;
        for (from, to) in &self.stretches[over..] {
            if since_us.checked_add(length_us)? < *from {
                break;
            }
            since_us = *to;
        }
        let after_us = since_us.checked_add(length_us)?;
        (after_us <= self.end_us).then_some(after_us)
    }

    fn add(&mut self, from: u64, to: u64) {
        let last = self.stretches.last().map_or(0, |(_, last)| *last);
        self.stretches.push((from, to.max(last)));
    }
}

/// What is the matter now.
#[derive(Debug, Default)]
struct State {
    leaders: BTreeSet<u64>,
    /// Number of active faults, by kind (an index into [`PAIRS`] followed by [`DISK_PAIRS`]) and target.
    faults: BTreeMap<(usize, String), u64>,
    /// A fault that this list does not know may last until the healing.
    unknown: bool,
}

impl State {
    fn is_calm(&self) -> bool {
        !self.leaders.is_empty() && self.faults.is_empty() && !self.unknown
    }

    /// Whether the event disturbs, or ends what disturbed.
    fn take(&mut self, what: &What) -> bool {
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
            What::Fault { what } => self.fault(what),
            What::Healed => {
                self.faults.clear();
                self.unknown = false;
            }
            _ => return false,
        }
        true
    }

    fn fault(&mut self, what: &str) {
        if what == HEAL {
            self.faults
                .retain(|(kind, _), _| PAIRS.get(*kind).is_some_and(|(verb, _)| *verb == "slow "));
            self.unknown = false;
            return;
        }
        if what.starts_with(CLOCK) || what.starts_with(VERSION) || what.contains(TAIL_REMOVED) {
            return;
        }
        if let Some((member, state)) = what
            .strip_prefix("disk of ")
            .and_then(|rest| rest.split_once(' '))
        {
            for (kind, (begins, ends)) in (PAIRS.len()..).zip(DISK_PAIRS) {
                // A disk has one state of each kind, so the first end undoes all.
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
        for (kind, (begins, ends)) in PAIRS.iter().enumerate() {
            // The end first: it may begin like the beginning.
            if let Some(whom) = what.strip_prefix(ends) {
                let whom = (kind, target(whom));
                match self.faults.get_mut(&whom) {
                    Some(count) if *count > 1 => *count -= 1,
                    _ => {
                        self.faults.remove(&whom);
                    }
                }
                return;
            }
            if let Some(whom) = what.strip_prefix(begins) {
                // How late and how much is not told again at the end.
                let is_general = matches!(*begins, "latency " | "lose " | "garble ");
                let whom = if is_general {
                    String::new()
                } else {
                    target(whom)
                };
                *self.faults.entry((kind, whom)).or_default() += 1;
                return;
            }
        }
        self.unknown = true;
    }
}

/// How long a member is held in a window, if the event says that (`sim/src/run/window_passages.rs`). No event tells of the end.
fn held_us(what: &What) -> Option<u64> {
    let What::Fault { what } = what else {
        return None;
    };
    let (_, length) = what.strip_prefix("hold ")?.rsplit_once(" for ")?;
    let ms: u64 = length.strip_suffix(" ms")?.parse().ok()?;
    Some(ms.saturating_mul(1_000))
}

/// Whom a fault hits, without how hard.
fn target(whom: &str) -> String {
    whom.split(", bursts").next().unwrap_or(whom).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What is disturbed where, for events a second apart; member 1 leads from the start.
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
        let calm = Calm::of(&history);
        let seen: Vec<bool> = (1..)
            .zip(expected)
            .map(|(second, _)| {
                let just_after = second * 1_000_000 + 1;
                calm.disturbed_before(just_after) == just_after
            })
            .collect();
        assert_eq!(seen, expected);
    }

    fn fault(what: &str) -> What {
        What::Fault { what: what.into() }
    }

    #[test]
    fn a_fault_disturbs_until_it_is_undone() {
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
    fn only_its_own_end_undoes_a_fault_and_a_healing_all() {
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
    fn a_held_window_disturbs_for_as_long_as_it_says() {
        let held = fault("hold n2 in commit-to-publish for 1500 ms");
        check(&[held, fault("heal"), fault("heal")], &[true, true, false]);
    }

    #[test]
    fn a_cluster_without_a_leader_is_not_calm() {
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
    fn what_the_history_does_not_tell_is_not_calm() {
        let leads = What::Role {
            member: 1,
            term: 1,
            leader: true,
        };
        let events = [(5, leads), (9, What::Healed), (20, fault("kill n1"))];
        let events = events.map(|(at_us, what)| Event { at_us, what });
        let calm = Calm::of(&History {
            header: crate::record::Header::default(),
            events: events.to_vec(),
        });
        assert!(calm.lasts(10, 19));
        assert!(!calm.lasts(9, 19), "disturbed at 9");
        assert!(!calm.lasts(10, 20));
        assert!(!calm.lasts(10, 21), "beyond the end");
        assert_eq!(calm.disturbed_before(12), 9);
        assert_eq!(calm.first_after(1, 3), Some(8), "disturbed at 5");
        assert_eq!(calm.first_after(6, 3), Some(12), "disturbed at 9");
        assert_eq!(calm.first_after(10, 9), Some(19));
        assert_eq!(
            calm.first_after(10, 10),
            None,
            "disturbed at 20, and then it ends"
        );
    }
}
