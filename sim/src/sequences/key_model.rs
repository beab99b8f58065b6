//! A sequential model of the keys of the v3 API, with their history.

use crate::support::reference_hashes::kv_hash;
use bytes::Bytes;
use gatehouse::pb::{etcdserverpb as pb, mvccpb};
use gatehouse::state::{KvRecord, KvRevision};
use pb::request_op::Request as TxnOp;
use std::collections::{BTreeMap, BTreeSet};

pub(super) type KeyVersion = (KvRevision, KvRecord);

#[derive(Clone)]
pub(super) struct KeyModel {
    pub(super) revision: i64,
    pub(super) compacted: i64,
    /// Every version that was written, in order, including the compacted ones.
    pub(super) versions: Vec<KeyVersion>,
}

pub(super) fn is_in_range(key: &[u8], (start, end): (&[u8], &[u8])) -> bool {
    match end {
        [] => key == start,
        [0] => key >= start,
        _ => (start..end).contains(&key),
    }
}

pub(super) fn key_value((at, record): &KeyVersion) -> mvccpb::KeyValue {
    mvccpb::KeyValue {
        key: record.key.clone(),
        value: record.value.clone(),
        create_revision: record.create_revision,
        mod_revision: at.main,
        version: record.version,
        lease: 0,
    }
}

/// The keys that a branch of a transaction may put, and the ranges that it may delete.
type PossibleWrites = (BTreeSet<Bytes>, Vec<(Bytes, Bytes)>);

/// Returns the writes of `branch`, or `None` if etcd rejects it for a duplicate key.
///
/// A put conflicts with the other puts, except those in the opposite branch of its own transaction. It conflicts with
/// the deletions of its own level and of the levels above. A nested deletion conflicts only with the puts in later
/// nested transactions and on the levels above.
pub(super) fn possible_writes(branch: &[pb::RequestOp]) -> Option<PossibleWrites> {
    let (mut puts, mut deletions) = PossibleWrites::default();
    let mut ops: Vec<_> = branch.iter().filter_map(|op| op.request.as_ref()).collect();
    ops.sort_by_key(|op| {
        (
            matches!(op, TxnOp::RequestPut(_)),
            matches!(op, TxnOp::RequestTxn(_)),
        )
    });
    for op in ops {
        let (put, deleted) = match op {
            TxnOp::RequestPut(put) => ([put.key.clone()].into(), Vec::new()),
            TxnOp::RequestDeleteRange(it) => {
                ([].into(), vec![(it.key.clone(), it.range_end.clone())])
            }
            TxnOp::RequestTxn(txn) => {
                let (one, other) = (
                    possible_writes(&txn.success)?,
                    possible_writes(&txn.failure)?,
                );
                (&one.0 | &other.0, [one.1, other.1].concat())
            }
            TxnOp::RequestRange(_) => continue,
        };
        for key in put {
            let is_deleted = deletions
                .iter()
                .any(|(start, end)| is_in_range(&key, (start, end)));
            if is_deleted || !puts.insert(key) {
                return None;
            }
        }
        deletions.extend(deleted);
    }
    Some((puts, deletions))
}

impl KeyModel {
    pub(super) fn new() -> KeyModel {
        KeyModel {
            revision: 1,
            compacted: -1,
            versions: Vec::new(),
        }
    }

    /// Returns the keys that exist at `revision`.
    pub(super) fn keys_at(&self, revision: i64) -> BTreeMap<Bytes, &KeyVersion> {
        let mut keys = BTreeMap::new();
        for version in self
            .versions
            .iter()
            .take_while(|(at, _)| at.main <= revision)
        {
            keys.insert(version.1.key.clone(), version);
        }
        keys.retain(|_, (_, record)| !record.tombstone);
        keys
    }

    /// Returns the values of the keys that exist now, in the order of the keys.
    pub(super) fn values(&self) -> Vec<String> {
        let versions = self.keys_at(i64::MAX).into_values();
        versions
            .map(|(_, record)| String::from_utf8_lossy(&record.value).into())
            .collect()
    }

    /// Returns etcd's error if `revision` cannot be read.
    pub(super) fn unreadable(&self, revision: i64) -> &'static [&'static str] {
        match revision {
            _ if revision > self.revision => &["required revision is a future revision"],
            1.. if revision < self.compacted => &["required revision has been compacted"],
            _ => &[],
        }
    }

    /// Executes a transaction, whose comparisons must all be false. Returns the number of its puts and deletions.
    pub(super) fn execute(&mut self, txn: &pb::TxnRequest) -> [u64; 2] {
        let mut counts = [0; 2];
        self.execute_branch(txn, &mut counts);
        self.revision = self
            .revision
            .max(self.versions.last().map_or(1, |(at, _)| at.main));
        counts
    }

    fn execute_branch(&mut self, txn: &pb::TxnRequest, counts: &mut [u64; 2]) {
        let branch = if txn.compare.is_empty() {
            &txn.success
        } else {
            &txn.failure
        };
        for op in branch.iter().filter_map(|op| op.request.as_ref()) {
            let keys = self.keys_at(i64::MAX);
            let deletion = |key: &Bytes| KvRecord {
                key: key.clone(),
                value: Bytes::new(),
                create_revision: 0,
                version: 0,
                lease: 0,
                tombstone: true,
            };
            let records = match op {
                TxnOp::RequestPut(put) => {
                    counts[0] += 1;
                    let old = keys.get(&put.key).map(|(_, record)| record);
                    vec![KvRecord {
                        value: old
                            .filter(|_| put.ignore_value)
                            .map_or(&put.value, |old| &old.value)
                            .clone(),
                        create_revision: old.map_or(self.revision + 1, |old| old.create_revision),
                        version: old.map_or(1, |old| old.version + 1),
                        tombstone: false,
                        ..deletion(&put.key)
                    }]
                }
                TxnOp::RequestDeleteRange(it) => {
                    counts[1] += 1;
                    let is_deleted = |key: &&Bytes| is_in_range(key, (&it.key, &it.range_end));
                    keys.keys().filter(is_deleted).map(deletion).collect()
                }
                TxnOp::RequestTxn(nested) => {
                    self.execute_branch(nested, counts);
                    continue;
                }
                TxnOp::RequestRange(_) => continue,
            };
            for record in records {
                let (main, last) = (self.revision + 1, self.versions.last());
                let sub = last
                    .filter(|(at, _)| at.main == main)
                    .map_or(0, |(at, _)| at.sub + 1);
                self.versions.push((KvRevision { main, sub }, record));
            }
        }
    }

    /// Returns the versions up to `revision` that compaction keeps: the later ones, and each key's last version at the
    /// compacted revision. A watch from that revision needs all of its changes.
    pub(super) fn kept_versions(&self, revision: i64) -> impl Iterator<Item = &KeyVersion> {
        let base = self.keys_at(self.compacted);
        let versions = self
            .versions
            .iter()
            .take_while(move |(at, _)| at.main <= revision);
        versions.filter(move |(at, record)| {
            at.main >= self.compacted || base.get(&record.key).is_some_and(|(kept, _)| kept == at)
        })
    }

    /// Returns the KV hash of `docs/design.md`. In a cluster below version 0.5, it always covers the history.
    pub(super) fn hash(&self, revision: i64, is_old_cluster: bool) -> u32 {
        let last = if revision > 0 {
            revision
        } else {
            self.revision
        };
        match revision < 0 || is_old_cluster {
            true => kv_hash(None, self.kept_versions(last)),
            false => kv_hash(Some(last), self.keys_at(last).into_values()),
        }
    }
}
