//! Tracks each member's applied index over the course of a history.

use super::run::ClientCall;
use crate::facts::timeline::{HistoryEventNumberAndTime, events};
use crate::record::{History, HistoryEventKind};
use std::collections::BTreeMap;

/// Every member's applied index over time.
#[derive(Debug, Default)]
pub(crate) struct AppliedIndices {
    /// For each member, the history of its applied index. Each element holds an event that changed the applied index,
    /// and the new value.
    members: BTreeMap<u64, Vec<(HistoryEventNumberAndTime, u64)>>,
    pub(crate) skips: Vec<EntriesSkippedBySnapshot>,
}

/// A range of log entries that a member skipped by installing a snapshot.
#[derive(Debug)]
pub(crate) struct EntriesSkippedBySnapshot {
    pub(crate) member: u64,
    /// Index of the history event that records the snapshot installation.
    pub(crate) event: usize,
    pub(crate) from: u64,
    pub(crate) to: u64,
}

impl EntriesSkippedBySnapshot {
    pub(crate) fn covers(&self, member: u64, index: u64) -> bool {
        self.member == member && self.from < index && index <= self.to
    }
}

impl AppliedIndices {
    pub(crate) fn of(history: &History) -> AppliedIndices {
        let mut indices = AppliedIndices::default();
        for (position, what) in events(history) {
            let (member, index) = match what {
                HistoryEventKind::Applied(applied) => (applied.member, applied.index),
                HistoryEventKind::Installed(installed) => (installed.member, installed.index),
                HistoryEventKind::Started { member, index } => (*member, *index),
                _ => continue,
            };
            let steps = indices.members.entry(member).or_default();
            if let HistoryEventKind::Installed(_) = what {
                indices.skips.push(EntriesSkippedBySnapshot {
                    member,
                    event: position.event,
                    from: index_before(steps, position.event),
                    to: index,
                });
            }
            steps.push((position, index));
        }
        indices
    }

    /// Returns the applied index that `member` had just before the history event numbered `event`.
    pub(crate) fn of_member(&self, member: u64, event: usize) -> u64 {
        self.members
            .get(&member)
            .map_or(0, |steps| index_before(steps, event))
    }

    /// Returns the highest applied index that the member handling `call` reached while the call was in progress.
    pub(crate) fn max_during(&self, call: &ClientCall<'_>) -> u64 {
        let steps = self
            .members
            .get(&call.member)
            .map_or(&[][..], Vec::as_slice);
        let end = call.returned().map_or(usize::MAX, |(end, _)| end.event);
        let first = steps.partition_point(|(at, _)| at.event < call.sent);
        let during = steps[first..].iter().take_while(|(at, _)| at.event < end);
        during
            .map(|(_, index)| *index)
            .fold(index_before(steps, call.sent), u64::max)
    }

    /// Returns the first history event in which `member` reports an applied index of at least `index`. The search
    /// starts at the event numbered `event`, and includes this event.
    pub(crate) fn first_reaching(
        &self,
        member: u64,
        index: u64,
        event: usize,
    ) -> Option<HistoryEventNumberAndTime> {
        let steps = self.members.get(&member)?;
        let from = steps.partition_point(|(at, _)| at.event < event);
        let mut later = steps[from..].iter();
        let step = later.find(|(_, reached)| *reached >= index);
        step.map(|(at, _)| *at)
    }

    /// Returns the first event that proves that `member` has published a state beyond `index`. A member reports all
    /// entries of a batch at once, and publishes their state before it applies the next batch.
    pub(crate) fn first_published_beyond(
        &self,
        member: u64,
        index: u64,
    ) -> Option<HistoryEventNumberAndTime> {
        let steps = self.members.get(&member)?.iter();
        let mut later = steps.skip_while(|(_, reached)| *reached <= index);
        let (applied, _) = later.next()?;
        later.map(|(at, _)| *at).find(|at| at.at_us > applied.at_us)
    }

    /// Returns the member's last reported applied index and the event that reported it.
    pub(crate) fn last(&self, member: u64) -> Option<(HistoryEventNumberAndTime, u64)> {
        self.members.get(&member)?.last().copied()
    }

    /// Returns the first history event in which any member applied a log index higher than `index`.
    pub(crate) fn first_beyond(&self, index: u64) -> Option<HistoryEventNumberAndTime> {
        let beyond = self.members.values().filter_map(|steps| {
            let mut steps = steps.iter();
            steps.find(|(_, reached)| *reached > index)
        });
        beyond.map(|(at, _)| *at).min()
    }

    /// Returns the highest applied index that any member had just before the history event numbered `event`.
    pub(crate) fn max_before(&self, event: usize) -> u64 {
        let members = self
            .members
            .values()
            .map(|steps| index_before(steps, event));
        members.max().unwrap_or(0)
    }
}

fn index_before(steps: &[(HistoryEventNumberAndTime, u64)], event: usize) -> u64 {
    let after = steps.partition_point(|(at, _)| at.event < event);
    steps[..after].last().map_or(0, |(_, index)| *index)
}
