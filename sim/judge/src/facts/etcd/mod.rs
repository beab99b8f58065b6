//! The facts that only a simulation of etcd records: the committed log, and how far each member has applied it.
//!
//! With the log, the state of the cluster is known at every moment, so no order of the calls has to be searched.
//! [`replay`] computes those states and finds the call of each entry. [`members`] says which of them a member can have
//! had, and [`stability`] when deadlines apply.

mod members;
mod replay;
mod stability;
mod state;

pub(crate) use replay::{ReplayedEntry, is_same_result};
pub(crate) use state::{ClusterState, is_served_by_learner};

use crate::facts::timeline::Timeline;
use crate::model::call_outcomes::HistoryEventInterval;
use crate::record::calls::Call;
use crate::record::{ClusterTiming, Op};
use members::MemberProgress;
use stability::Stability;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;

/// The committed log of a history, with the state after each entry. Log indices start at 1.
pub(crate) struct ReplayedLog<'h> {
    entries: Vec<ReplayedEntry<'h>>,
    /// The state at each log index, beginning with the empty one.
    pub(crate) states: Vec<ClusterState>,
    /// Log index of each call that has an entry, by call number. Logins, Lock and Campaign can have several entries,
    /// and are not listed.
    by_call: BTreeMap<u64, usize>,
    pub(crate) members: MemberProgress,
    pub(crate) stability: Stability,
}

impl<'h> ReplayedLog<'h> {
    pub(crate) fn of(timeline: &Timeline<'h>, timing: ClusterTiming) -> Self {
        let (entries, states) = replay::replay(timeline);
        let numbered = (1..).zip(&entries);
        let by_call = numbered.filter_map(|(index, entry)| Some((entry.call?, index)));
        let members = MemberProgress::of(timeline);
        // etcd lets only a single voter add a voter that it then needs for its quorum.
        let voters = |state: &ClusterState| state.members.values().filter(|it| !**it).count();
        let without_quorum = (1..).zip(&entries).filter_map(|(index, entry)| {
            let Op::MemberAdd { new, .. } = entry.op? else {
                return None;
            };
            let joined_us = members.times_reaching(*new, index).next();
            (entry.call.is_some() && (voters(&states[index - 1]), voters(&states[index])) == (1, 2))
                .then_some((entry.at_us, joined_us.unwrap_or(u64::MAX)))
        });
        ReplayedLog {
            by_call: by_call.collect(),
            stability: Stability::of(timeline, timing, without_quorum.collect()),
            members,
            entries,
            states,
        }
    }

    /// Returns all entries, each with its index.
    pub(crate) fn entries(&self) -> impl DoubleEndedIterator<Item = (usize, &ReplayedEntry<'h>)> {
        let entries = self.entries.iter().enumerate();
        entries.map(|(position, entry)| (position + 1, entry))
    }

    pub(crate) fn entry(&self, index: usize) -> &ReplayedEntry<'h> {
        &self.entries[index - 1]
    }

    pub(crate) fn index_of(&self, call: &Call<'_>) -> Option<usize> {
        self.by_call.get(&call.number).copied()
    }

    /// Returns the first entry that can be that of `call`. Equal requests from one member and user cannot be told apart.
    pub(crate) fn earliest_entry_of(&self, call: &Call<'_>) -> Option<&ReplayedEntry<'h>> {
        let chosen = self.entry(self.index_of(call)?).committed;
        let later = self
            .entries
            .partition_point(|entry| entry.event < call.sent);
        self.entries[later..].iter().find(|entry| {
            let other = entry.committed;
            (other.member, &other.user, &other.op) == (chosen.member, &chosen.user, &chosen.op)
        })
    }

    /// Returns the indices that were the last committed one at some moment of `interval`.
    pub(crate) fn indices(&self, interval: HistoryEventInterval) -> RangeInclusive<usize> {
        let before = |event: usize| self.entries.partition_point(|entry| entry.event < event);
        let first = before(interval.from + 1);
        first..=before(interval.to).max(first)
    }

    pub(crate) fn states_during(&self, interval: HistoryEventInterval) -> &[ClusterState] {
        &self.states[self.indices(interval)]
    }

    /// Returns the interval whose states can decide `call` if it is linearizable. That is a single state if the call has
    /// an entry.
    pub(crate) fn deciding_interval(&self, call: &Call<'_>) -> HistoryEventInterval {
        match self.index_of(call).map(|index| self.entry(index).event) {
            Some(to) => HistoryEventInterval { from: to - 1, to },
            None => call.interval(),
        }
    }

    /// Returns the interval whose states `member` can have had from the start of `call` until it was decided.
    pub(crate) fn local_interval(&self, call: &Call<'_>, member: u64) -> HistoryEventInterval {
        let to = self.deciding_interval(call).to;
        let from = call.sent;
        let applied = self
            .members
            .lowest_applied(member, HistoryEventInterval { from, to });
        let entry = self.entries[..applied.min(self.entries.len())].last();
        HistoryEventInterval {
            from: entry.map_or(0, |entry| entry.event).min(from),
            to,
        }
    }

    /// Returns the indices among which the entry that issued the token of `login` lies.
    pub(crate) fn login_indices(&self, login: &Call<'_>) -> Option<RangeInclusive<usize>> {
        let Op::Login { user, .. } = login.op else {
            return None;
        };
        let mut indices = self.indices(login.interval()).skip(1).filter(|index| {
            let entry = self.entry(*index);
            entry.committed.member == Some(login.member)
                && matches!(entry.op, Some(Op::Login { user: named, .. }) if named == user)
        });
        let first = indices.next()?;
        Some(first..=indices.last().unwrap_or(first))
    }

    /// Returns the index of the entry that created `revision`.
    pub(crate) fn index_of_revision(&self, revision: i64) -> usize {
        let states = &self.states;
        states.partition_point(|state| state.model.kv_revision() < revision)
    }

    /// Returns the number of the call whose entry created `revision`.
    pub(crate) fn writer_of(&self, revision: i64) -> Option<u64> {
        let position = self.index_of_revision(revision).checked_sub(1)?;
        self.entries.get(position)?.call
    }
}
