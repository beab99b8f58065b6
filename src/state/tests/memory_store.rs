//! An in-memory store for tests. It applies the writes of log entries as the real store does, and serves values from
//! them. After a sequence of entries, it holds what a member would find on its disk.

use crate::state::{
    AppliedEntry, KvRevision, KvValueReadError, KvValueSource, PersistedStateRecords, StateMeta,
    StoreWrite,
};
#[cfg(simulated)]
use crate::state::{ApplyError, ApplyResponse, Caller, CallerIdentity, Command, Op, State};
use bytes::Bytes;
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default)]
pub(in crate::state) struct MemoryStore {
    image: PersistedStateRecords,
    values: BTreeMap<KvRevision, Bytes>,
}

impl MemoryStore {
    /// Creates an in-memory store from the records in `image`. An image contains no values of keys, so the new store
    /// has none either.
    pub(in crate::state) fn from_image(image: PersistedStateRecords) -> MemoryStore {
        MemoryStore {
            image,
            ..MemoryStore::default()
        }
    }

    /// Stores the writes of an applied log entry, together with the state's metadata after that entry.
    pub(in crate::state) fn commit(&mut self, applied: &AppliedEntry, meta: StateMeta) {
        assert_eq!(meta.applied_index, applied.index);
        for write in applied.writes.clone() {
            match write {
                StoreWrite::Kv(at, mut record) => {
                    let value = std::mem::take(&mut record.value);
                    assert!(
                        self.image.history.insert(at, record).is_none(),
                        "{at:?} written twice"
                    );
                    self.values.insert(at, value);
                }
                StoreWrite::User(name, user) => insert_or_remove(&mut self.image.users, name, user),
                StoreWrite::Role(name, role) => insert_or_remove(&mut self.image.roles, name, role),
                StoreWrite::KvGone(at) => {
                    self.image.history.remove(&at);
                }
                StoreWrite::Lease(id, lease) => insert_or_remove(&mut self.image.leases, id, lease),
                StoreWrite::Member(id, member) => {
                    self.image.members.insert(id, member);
                }
                StoreWrite::V2(row) => self.image.v2.put(row),
                StoreWrite::Token(key, token) => {
                    insert_or_remove(&mut self.image.tokens, key, token)
                }
            }
        }
        self.image.meta = meta;
    }

    /// Returns the stored state.
    pub(in crate::state) fn image(&self) -> PersistedStateRecords {
        self.image.clone()
    }
}

impl KvValueSource for MemoryStore {
    fn value(&self, at: KvRevision) -> Result<Bytes, KvValueReadError> {
        let value = self.values.get(&at).cloned();
        value.ok_or_else(|| KvValueReadError {
            at,
            cause: "no such version".to_owned(),
        })
    }
}

/// Applies `op` with the internal caller (`Caller::INTERNAL`), which passes every permission check.
#[cfg(simulated)]
pub(in crate::state) fn apply_as_cluster(
    state: &mut State,
    op: Op,
) -> Result<ApplyResponse, ApplyError> {
    let index = state.meta().applied_index + 1;
    let caller = Caller {
        identity: CallerIdentity::Internal,
        auth_revision: 0,
    };
    let command = Command {
        request_id: index,
        caller,
        op,
    };
    let applied = state.apply(index, 1, Some(command), &MemoryStore::default());
    applied.unwrap().result
}

fn insert_or_remove<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    };
}
