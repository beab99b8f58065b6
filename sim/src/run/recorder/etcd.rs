//! Records what the simulator sees of an etcd member: its output, its log position, its role and the membership.

use super::{HistoryRecorder, nanos, time_and_message_count};
use crate::etcd::process::RaftStatus;
use crate::etcd::wal::WalFollower;
use gatehouse_judge::record::HistoryEventKind;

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
}
