//! The part of the log that a starting member has not applied, as far as its answer to the `Members` RPC depends on it.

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
    /// The client URLs that later entries publish, by member id. The commit index is not synced by itself, so these entries
    /// may be committed. In any case, each proves that its member has run.
    pub(super) published: BTreeMap<u64, Vec<String>>,
}

impl LogAtStart {
    pub(in crate::node) fn read(
        storage: &Storage,
        committed: u64,
        last_index: u64,
    ) -> Result<LogAtStart, StorageError> {
        let (mut next, mut published) = (committed + 1, BTreeMap::new());
        while next <= last_index {
            for stored in storage.entries(next, last_index + 1, READ_BYTES)? {
                next = stored.index + 1;
                if stored.entry_type == EntryType::EntryNormal
                    && let Ok(command) = entry::decode(&stored.data)
                    && let Op::Member(MemberOp::Publish(member)) = command.op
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
