//! Renumbers the writes of log entries that a recovery applies although they may never have been committed. The former cluster
//! may have given their revisions to other writes, which clients have seen.
//!
//! The entries are applied under their own revisions, because a later one may compare those of an earlier one. Their writes then
//! move behind the skip.

use super::State;
use super::outcome::StoreWrite;
use super::record::{KvRecord, KvRevision, MemberRole, StateMeta};
use super::revision_skip::skip_end;
use std::collections::BTreeMap;

/// The key versions from the end of a member's log.
pub(crate) struct UncommittedTail {
    member_id: u64,
    commit_index: u64,
    /// The revision before the tail, or `None` until the tail begins.
    begins_after: Option<i64>,
    versions: BTreeMap<KvRevision, KvRecord>,
}

impl UncommittedTail {
    /// `commit_index` is the last entry that the member knows to be committed.
    pub(crate) fn new(member_id: u64, commit_index: u64) -> UncommittedTail {
        UncommittedTail {
            member_id,
            commit_index,
            begins_after: None,
            versions: BTreeMap::new(),
        }
    }

    /// Must be called before each entry is applied to `state`.
    pub(crate) fn before_entry(&mut self, state: &State) {
        if self.begins_after.is_some() || state.applied_index < self.commit_index {
            return;
        }
        let voters = state.members().filter(|it| it.1.role == MemberRole::Voter);
        let voters = Vec::from_iter(voters.map(|(id, _)| id));
        // No other write can have been committed without this member, or before a restored cluster served.
        let is_in_every_quorum = voters.len() <= 2 && voters.contains(&self.member_id);
        if !is_in_every_quorum && !state.skips_revisions {
            self.begins_after = Some(state.kv.revision);
        }
    }

    /// Records the `writes` of an applied entry.
    pub(crate) fn after_entry(&mut self, writes: &[StoreWrite]) {
        for write in writes.iter().filter(|_| self.begins_after.is_some()) {
            if let StoreWrite::Kv(at, record) = write {
                self.versions.insert(*at, record.clone());
            } else if let StoreWrite::KvGone(at) = write {
                self.versions.remove(at);
            }
        }
    }

    /// Whether the tail has changed a key. `meta` is the state after it.
    pub(crate) fn has_writes(&self, meta: &StateMeta) -> bool {
        self.begins_after.is_some_and(|it| it < meta.kv_revision)
    }

    /// Skips to `floor` or above before the tail. `meta` is the state after it. Returns the new state, and its writes.
    pub(crate) fn skip(self, meta: StateMeta, floor: i64) -> (StateMeta, Vec<StoreWrite>) {
        let last_kept = self.begins_after.unwrap_or(meta.kv_revision);
        let distance = skip_end(meta.kv_revision, floor) - last_kept;
        let moved = |revision: i64| {
            if revision > last_kept {
                revision + distance
            } else {
                revision
            }
        };
        let mut writes = Vec::from_iter(self.versions.keys().copied().map(StoreWrite::KvGone));
        writes.extend(self.versions.into_iter().map(|(at, mut record)| {
            record.create_revision = moved(record.create_revision);
            let main = moved(at.main);
            StoreWrite::Kv(KvRevision { main, ..at }, record)
        }));
        let meta = StateMeta {
            kv_revision: meta.kv_revision + distance,
            compact_revision: moved(meta.compact_revision),
            ..meta
        };
        (meta, writes)
    }
}
