//! Records what the simulator sees of an etcd member: its output, its log position, its role and the membership.

use super::{HistoryRecorder, RecordedRun, nanos, time_and_message_count};
use crate::etcd::process::RaftStatus;
use crate::etcd::wal::WalFollower;
use gatehouse_judge::record::{CommittedEntry, HistoryEventKind, Op};
use std::collections::BTreeMap;

impl HistoryRecorder {
    /// Adds `hash`, which covers the output of one step of `member`, to the trace hash.
    pub(crate) fn etcd_step(&self, member: u64, hash: u64) {
        let (elapsed, messages) = time_and_message_count();
        let step = format!(r#"["step",{member},{hash}]"#);
        self.record()
            .trace
            .add_event(nanos(elapsed), messages, &step);
    }

    /// Records a change of the role of `member`, or of its view of the membership.
    pub(crate) fn etcd_status(&self, member: u64, status: &RaftStatus) {
        let (term, leader) = (status.term, status.is_leader);
        let mut record = self.record();
        record.members.started(status.id, member);
        record.members.configured(status);
        let role = record.leader.filter(|(_, leader)| *leader == member);
        if role != leader.then_some((term, member)) {
            record.update_leader(member, term, leader);
            record.push(HistoryEventKind::Role {
                member,
                term,
                leader,
            });
        }
    }

    /// Records the entries of `wal` up to the index `committed` that the history lacks. Returns the last index that the
    /// history has, which is lower if `wal` lacks an entry too.
    pub(crate) fn etcd_committed(&self, wal: &WalFollower, committed: u64) -> u64 {
        let mut record = self.record();
        while let Some(entry) = wal.entry(record.etcd_entries.last_index + 1)
            && entry.index <= committed
        {
            let entry = Box::new(record.etcd_entries.translate(entry));
            record.push(HistoryEventKind::Committed { entry });
        }
        record.etcd_entries.last_index
    }

    /// Records the raft ID that a MemberAdd call has returned for `machine`.
    pub(crate) fn member_added(&self, machine: u64, id: u64) {
        self.record().members.started(id, machine);
    }

    /// Notes that the log of a forced new cluster replaces the recorded one from the index `first` on. Only the first call
    /// has an effect.
    pub(crate) fn etcd_forked(&self, first: u64) {
        let mut record = self.record();
        if !std::mem::replace(&mut record.etcd_entries.has_forked, true) {
            let shared = record.etcd_entries.last_index.min(first.saturating_sub(1));
            record.etcd_entries.last_index = shared;
            record.members.rewind(shared);
        }
    }

    /// Returns the number of the second peer URL of each member of etcd, or 0.
    pub(crate) fn second_urls(&self) -> BTreeMap<u64, u8> {
        let (record, mut urls) = (self.record(), BTreeMap::new());
        let ops = record
            .etcd_log_backwards()
            .filter_map(|entry| entry.op.as_ref());
        for op in Vec::from_iter(ops).into_iter().rev() {
            match *op {
                Op::MemberAdd { new, .. } => drop(urls.entry(new).or_default()),
                Op::MemberRemove { old } => drop(urls.remove(&old)),
                Op::MemberUpdate { of, second_url }
                    if second_url == 0 || !urls.values().any(|url| *url == second_url) =>
                {
                    urls.entry(of).and_modify(|url| *url = second_url);
                }
                _ => {}
            }
        }
        urls
    }

    /// Whether `peer` is a voter that has not applied the last removal of `machine`.
    pub(crate) fn has_missed_removal(&self, peer: u64, machine: u64) -> bool {
        let record = self.record();
        let removal = record.last_etcd_entry(|op| *op == Op::MemberRemove { old: machine });
        record.members.is_voter(peer) && record.etcd_applied(peer) < removal
    }

    /// Whether `machine` is a voter, and has applied an entry after the one that made it a voter.
    pub(crate) fn is_established_voter(&self, machine: u64) -> bool {
        let record = self.record();
        let since = record.last_etcd_entry(
            |op| matches!(op, Op::MemberAdd { new, .. } | Op::MemberPromote { new } if *new == machine),
        );
        record.members.is_voter(machine) && record.etcd_applied(machine) > since
    }
}

impl RecordedRun {
    /// Returns the committed entries from the last to the first, without those that a forced new cluster has lost.
    fn etcd_log_backwards(&self) -> impl Iterator<Item = &CommittedEntry> {
        let mut end = self.etcd_entries.last_index + 1;
        self.events
            .iter()
            .rev()
            .filter_map(move |event| match &event.what {
                HistoryEventKind::Committed { entry } if entry.index < end => {
                    end = entry.index;
                    Some(&**entry)
                }
                _ => None,
            })
    }

    /// Returns the index of the last entry whose request `matches`, or 0.
    fn last_etcd_entry(&self, matches: impl Fn(&Op) -> bool) -> u64 {
        let entry = self
            .etcd_log_backwards()
            .find(|entry| entry.op.as_ref().is_some_and(&matches));
        entry.map_or(0, |entry| entry.index)
    }

    fn etcd_applied(&self, machine: u64) -> u64 {
        let index = self.events.iter().rev().find_map(|event| match event.what {
            HistoryEventKind::Reached { member, index, .. } if member == machine => Some(index),
            _ => None,
        });
        index.unwrap_or(0)
    }
}
