//! The progress of each member: its applied index, the snapshots that it installed, its starts and its leadership.

use crate::facts::timeline::{Timeline, events};
use crate::model::call_outcomes::HistoryEventInterval;
use crate::record::{FaultEvent, HistoryEventKind};
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// A change of a member's applied index. After a restart, the index can fall.
#[derive(Clone, Copy)]
struct AppliedChange {
    event: usize,
    at_us: u64,
    from: usize,
    to: usize,
    is_snapshot: bool,
}

#[derive(Default)]
struct Member {
    applied: Vec<AppliedChange>,
    /// The events and times at which its process was started, apart from the start of the cluster.
    starts: Vec<(usize, u64)>,
    /// The events at which it became the leader, or stopped believing that it was.
    roles: Vec<(usize, bool)>,
}

pub(crate) struct MemberProgress(BTreeMap<u64, Member>);

impl MemberProgress {
    pub(super) fn of(timeline: &Timeline<'_>) -> MemberProgress {
        let mut members: BTreeMap<u64, Member> = BTreeMap::new();
        for (at, what) in events(timeline.history) {
            let (event, at_us) = (at.event, at.at_us);
            match what {
                HistoryEventKind::Reached {
                    member,
                    index,
                    snapshot,
                } => {
                    let applied = &mut members.entry(*member).or_default().applied;
                    applied.push(AppliedChange {
                        event,
                        at_us,
                        from: applied.last().map_or(0, |last| last.to),
                        to: usize::try_from(*index).unwrap_or(usize::MAX),
                        is_snapshot: *snapshot,
                    });
                }
                HistoryEventKind::Role { member, leader, .. } => {
                    let roles = &mut members.entry(*member).or_default().roles;
                    roles.push((event, *leader));
                }
                HistoryEventKind::Fault { .. } => {
                    if let FaultEvent::Restart { member } = timeline.faults[&event] {
                        let member = members.entry(member).or_default();
                        member.starts.push((event, at_us));
                        member.roles.push((event, false));
                    } else if timeline.faults[&event].survivor().is_some() {
                        for member in members.values_mut() {
                            member.roles.push((event, false));
                        }
                    }
                }
                _ => {}
            }
        }
        MemberProgress(members)
    }

    fn changes(&self, member: u64) -> &[AppliedChange] {
        self.0.get(&member).map_or(&[], |member| &member.applied)
    }

    /// Returns the applied indices that `member` had during `interval`.
    fn applied(&self, member: u64, interval: HistoryEventInterval) -> impl Iterator<Item = usize> {
        let changes = self.changes(member);
        let (earlier, later) =
            changes.split_at(changes.partition_point(|change| change.event <= interval.from));
        let during = (later.iter()).take_while(move |change| change.event < interval.to);
        let first = earlier.last().map_or(0, |change| change.to);
        std::iter::once(first).chain(during.map(|change| change.to))
    }

    pub(crate) fn lowest_applied(&self, member: u64, when: HistoryEventInterval) -> usize {
        self.applied(member, when).min().unwrap_or(0)
    }

    /// Returns the applied index that `member` had at the history event `event`.
    pub(crate) fn applied_before(&self, member: u64, event: usize) -> usize {
        let (from, to) = (event, event);
        self.lowest_applied(member, HistoryEventInterval { from, to })
    }

    pub(crate) fn highest_applied(&self, member: u64, when: HistoryEventInterval) -> usize {
        self.applied(member, when).max().unwrap_or(0)
    }

    /// Returns the times at which `member` passed `index`, in microseconds. It does so again if it replays its log.
    pub(crate) fn times_reaching(&self, member: u64, index: usize) -> impl Iterator<Item = u64> {
        let changes = self.changes(member).iter();
        let passing = changes.filter(move |change| change.from < index && index <= change.to);
        passing.map(|change| change.at_us)
    }

    /// Returns the events and times at which `member` was restarted, or was started to join the cluster.
    pub(crate) fn starts(&self, member: u64) -> &[(usize, u64)] {
        self.0.get(&member).map_or(&[], |member| &member.starts)
    }

    /// Returns the entries that `member` skipped by each snapshot that it installed during `interval`.
    pub(crate) fn snapshots(
        &self,
        member: u64,
        interval: HistoryEventInterval,
    ) -> impl Iterator<Item = RangeInclusive<usize>> {
        let snapshots = self.changes(member).iter().filter(move |change| {
            change.is_snapshot && (interval.from..interval.to).contains(&change.event)
        });
        snapshots.map(|change| change.from + 1..=change.to)
    }

    /// Whether `member` has received the entry at `index` in a snapshot, and so has not applied it.
    pub(crate) fn has_skipped(&self, member: u64, index: usize) -> bool {
        let mut changes = self.changes(member).iter();
        changes.any(|change| change.is_snapshot && change.from < index && index <= change.to)
    }

    /// Returns the members that believed themselves to be the leader at some moment of `interval`.
    pub(crate) fn leaders(&self, interval: HistoryEventInterval) -> impl Iterator<Item = u64> {
        let leaders = self.0.iter().filter(move |(_, Member { roles, .. })| {
            let first = roles.partition_point(|(event, _)| *event <= interval.from);
            let roles = roles[first.saturating_sub(1)..].iter();
            let mut during = roles.take_while(|(event, _)| *event < interval.to);
            during.any(|(_, is_leader)| *is_leader)
        });
        leaders.map(|(number, _)| *number)
    }
}
