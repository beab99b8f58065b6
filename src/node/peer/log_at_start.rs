//! The part of the log that a starting member has not applied, as far as it shows which members have run.

use crate::state::{MemberOp, Op};
use crate::storage::{Storage, StorageError};
use crate::wire::entry;
use raft::eraftpb::EntryType;
use std::collections::BTreeMap;

/// Size of one read of the log.
const READ_BYTES: u64 = 1 << 20;

pub(in crate::node) struct LogAtStart {
    /// The commit index on disk.
    pub(super) committed: u64,
    /// The client URLs that the unapplied entries publish, by member id. Committed or not, each proves that its member has run.
    pub(in crate::node) published: BTreeMap<u64, Vec<String>>,
}

impl LogAtStart {
    pub(in crate::node) fn read(
        storage: &Storage,
        (applied, committed): (u64, u64),
        last_index: u64,
    ) -> Result<LogAtStart, StorageError> {
        let (mut next, mut published) = (applied + 1, BTreeMap::new());
        while next <= last_index {
            for stored in storage.entries(next, last_index + 1, READ_BYTES)? {
                next = stored.index + 1;
                if stored.entry_type == EntryType::EntryNormal
                    && let Ok(command) = entry::decode(&stored.data)
                    && let Op::Member(MemberOp::Publish(member)) = command.op
                    && !member.client_urls.is_empty()
                {
                    published.insert(member.id, member.client_urls);
                }
            }
        }
        Ok(LogAtStart {
            committed,
            published,
        })
    }
}
