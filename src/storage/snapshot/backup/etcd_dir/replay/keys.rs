//! etcd's current keys during a replay, and the rows that each write adds to the `key` bucket.

use super::super::super::error::BackupError;
use super::super::super::etcd::{EtcdKeyBucketRow, KeyBucket, encode_row};
use super::super::messages::EtcdMutation;
use super::range::{KeyInterval, both_branches};
use crate::bolt::{BoltDatabase, BoltRow, BoltValue};
use crate::pb::etcdserverpb as pb;
use crate::state::{KvRecord, KvRevision};
use bytes::Bytes;
use pb::compare::{CompareResult, CompareTarget, TargetUnion};
use pb::request_op::Request as TxnOp;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Seek};

/// The keys whose current values are needed to replay etcd's write-ahead log. Only these values are loaded from etcd's
/// database, because the values of all keys may not fit in memory.
#[derive(Default)]
pub(super) struct KeysNeededForWalReplay {
    keys: BTreeSet<Bytes>,
    ranges: BTreeSet<KeyInterval>,
}

impl KeysNeededForWalReplay {
    /// Adds the keys whose current values are needed to replay `change`. These are the keys in value comparisons of a
    /// transaction, and the keys of puts with `ignore_value`.
    pub(super) fn add(&mut self, change: &EtcdMutation) {
        match change {
            EtcdMutation::Put(put) => self.add_put(put),
            EtcdMutation::Txn(txn) => self.add_txn(txn),
            _ => {}
        }
    }

    fn add_put(&mut self, put: &pb::PutRequest) {
        if put.ignore_value {
            self.keys.insert(put.key.clone());
        }
    }

    fn add_txn(&mut self, txn: &pb::TxnRequest) {
        for compare in txn
            .compare
            .iter()
            .filter(|compare| compare.target == CompareTarget::Value as i32)
        {
            match compare.range_end.is_empty() {
                true => self.keys.insert(compare.key.clone()),
                false => self
                    .ranges
                    .insert(KeyInterval::new(&compare.key, &compare.range_end)),
            };
        }
        for op in both_branches(txn) {
            match op {
                TxnOp::RequestPut(put) => self.add_put(put),
                TxnOp::RequestTxn(nested) => self.add_txn(nested),
                TxnOp::RequestRange(_) | TxnOp::RequestDeleteRange(_) => {}
            }
        }
    }

    fn contains(&self, key: &Bytes) -> bool {
        self.keys.contains(key) || self.ranges.iter().any(|range| range.contains(key))
    }
}

#[derive(Clone, Default)]
struct CurrentKeyVersion {
    create_revision: i64,
    mod_revision: i64,
    version: i64,
    lease: i64,
    value: Bytes,
}

/// The current version of every key of an etcd member, held in memory while its write-ahead log is replayed.
pub(super) struct KeySpace {
    live: BTreeMap<Bytes, CurrentKeyVersion>,
    by_lease: BTreeMap<i64, BTreeSet<Bytes>>,
    revision: i64,
    /// Number of key changes so far in the current request. It is the sub-revision of the next change.
    changes: i64,
    /// Revision of the latest compaction, or -1 if there has been none.
    pub(super) compacted: i64,
    /// The new rows for etcd's `key` bucket: one for each key change in the replayed write-ahead log.
    pub(super) rows: Vec<BoltRow>,
}

impl KeySpace {
    /// Loads the current version of every key from etcd's `key` bucket. Values are loaded only for the keys in
    /// `needed`. `compacted` is the revision of the latest compaction.
    pub(super) fn load<F: Read + Seek>(
        database: &mut BoltDatabase<F>,
        bucket: &KeyBucket,
        compacted: i64,
        needed: &KeysNeededForWalReplay,
    ) -> Result<KeySpace, BackupError> {
        let mut keys = KeySpace {
            live: BTreeMap::new(),
            by_lease: BTreeMap::new(),
            revision: compacted.max(1),
            changes: 0,
            compacted,
            rows: Vec::new(),
        };
        let mut cursor = bucket.cursor();
        while let Some(row) = cursor.next(database)? {
            let revision = match EtcdKeyBucketRow::read(row)? {
                EtcdKeyBucketRow::RevisionBump(revision) => revision,
                EtcdKeyBucketRow::Version(row_key, record) => {
                    // Copy the bytes, because a slice would keep the whole page in memory.
                    let key = Bytes::copy_from_slice(&record.key);
                    let value = Bytes::copy_from_slice(if needed.contains(&key) {
                        &record.value
                    } else {
                        &[]
                    });
                    keys.set(
                        row_key.at.main,
                        KvRecord {
                            key,
                            value,
                            ..record
                        },
                    );
                    row_key.at.main
                }
            };
            keys.revision = keys.revision.max(revision);
        }
        Ok(keys)
    }

    /// Returns the keys that are attached to `lease`, in order.
    pub(super) fn attached(&self, lease: i64) -> impl Iterator<Item = &Bytes> {
        self.by_lease.get(&lease).into_iter().flatten()
    }

    /// Executes a put, unless it refers to a missing key or lease.
    pub(super) fn put(&mut self, put: &pb::PutRequest, has_lease: &dyn Fn(i64) -> bool) {
        if self.accepts_put(put, has_lease) {
            self.write_put(put);
            self.end_request();
        }
    }

    pub(super) fn delete_range(&mut self, delete: &pb::DeleteRangeRequest) {
        self.write_deletions(delete);
        self.end_request();
    }

    /// Deletes the keys of a revoked lease.
    pub(super) fn delete_attached(&mut self, lease: i64) {
        let keys = self.attached(lease).cloned().collect();
        self.write_tombstones(keys);
        self.end_request();
    }

    /// Executes a transaction. Does nothing if etcd would reject an operation in the chosen branch, such as a put with
    /// an unknown lease or a read at a compacted revision.
    pub(super) fn txn(&mut self, txn: &pb::TxnRequest, has_lease: &dyn Fn(i64) -> bool) {
        let mut selected = Vec::new();
        self.select(txn, &mut selected);
        let readable = self.compacted..=self.revision;
        let is_valid = selected.iter().all(|op| match op {
            TxnOp::RequestPut(put) => self.accepts_put(put, has_lease),
            // Before release 3.7, etcd skips this check when it replays its log after a restart. It then applies a
            // transaction that it had rejected (etcd issue 18667). This replay follows the response that the client
            // received.
            TxnOp::RequestRange(range) => range.revision == 0 || readable.contains(&range.revision),
            TxnOp::RequestDeleteRange(_) | TxnOp::RequestTxn(_) => true,
        });
        if !is_valid {
            return;
        }
        for op in selected {
            match op {
                TxnOp::RequestPut(put) => self.write_put(put),
                TxnOp::RequestDeleteRange(delete) => self.write_deletions(delete),
                TxnOp::RequestRange(_) | TxnOp::RequestTxn(_) => {}
            }
        }
        self.end_request();
    }

    /// Executes a compaction at `revision`. Does nothing if that revision has already been compacted or does not exist
    /// yet.
    pub(super) fn compact(&mut self, revision: i64) {
        if revision <= self.revision {
            self.compacted = self.compacted.max(revision);
        }
    }

    /// Evaluates the comparisons of `txn`, and appends the operations of the chosen branch to `selected`. Nested
    /// transactions are expanded in the same way. Their comparisons see the keys as they were before the outermost
    /// transaction.
    fn select<'a>(&self, txn: &'a pb::TxnRequest, selected: &mut Vec<&'a TxnOp>) {
        let succeeds = txn.compare.iter().all(|compare| self.holds(compare));
        let branch = if succeeds { &txn.success } else { &txn.failure };
        for op in branch.iter().filter_map(|op| op.request.as_ref()) {
            match op {
                TxnOp::RequestTxn(nested) => self.select(nested, selected),
                other => selected.push(other),
            }
        }
    }

    fn holds(&self, compare: &pb::Compare) -> bool {
        let range = KeyInterval::new(&compare.key, &compare.range_end);
        let mut keys = self.live.range::<Bytes, _>(range.bounds()).peekable();
        if keys.peek().is_none() {
            return compare.target != CompareTarget::Value as i32
                && satisfies(&CurrentKeyVersion::default(), compare);
        }
        keys.all(|(_, key)| satisfies(key, compare))
    }

    fn accepts_put(&self, put: &pb::PutRequest, has_lease: &dyn Fn(i64) -> bool) -> bool {
        let needs_key = put.ignore_value || put.ignore_lease;
        (put.lease == 0 || has_lease(put.lease)) && (!needs_key || self.live.contains_key(&put.key))
    }

    fn write_put(&mut self, put: &pb::PutRequest) {
        let old = self
            .live
            .get(&put.key)
            .cloned()
            .unwrap_or(CurrentKeyVersion {
                create_revision: self.revision + 1,
                ..CurrentKeyVersion::default()
            });
        self.write(KvRecord {
            key: put.key.clone(),
            value: if put.ignore_value {
                old.value
            } else {
                put.value.clone()
            },
            create_revision: old.create_revision,
            version: old.version.saturating_add(1),
            lease: if put.ignore_lease {
                old.lease
            } else {
                put.lease
            },
            tombstone: false,
        });
    }

    fn write_deletions(&mut self, delete: &pb::DeleteRangeRequest) {
        let range = KeyInterval::new(&delete.key, &delete.range_end);
        let keys = self.live.range::<Bytes, _>(range.bounds());
        let keys = keys.map(|(key, _)| key.clone()).collect();
        self.write_tombstones(keys);
    }

    fn write_tombstones(&mut self, keys: Vec<Bytes>) {
        for key in keys {
            self.write(KvRecord {
                key,
                tombstone: true,
                ..KvRecord::default()
            });
        }
    }

    fn write(&mut self, record: KvRecord) {
        let at = KvRevision {
            main: self.revision + 1,
            sub: self.changes,
        };
        self.changes += 1;
        let (key, value) = encode_row(at, record.clone());
        self.rows.push(BoltRow {
            key: key.into(),
            value: BoltValue::Bytes(value.into()),
        });
        self.set(at.main, record);
    }

    fn end_request(&mut self) {
        self.revision += i64::from(self.changes > 0);
        self.changes = 0;
    }

    /// Makes `record` the current version of its key.
    fn set(&mut self, mod_revision: i64, record: KvRecord) {
        let KvRecord {
            key,
            value,
            create_revision,
            version,
            lease,
            tombstone,
        } = record;
        let old = match tombstone {
            true => self.live.remove(&key),
            false => self.live.insert(
                key.clone(),
                CurrentKeyVersion {
                    create_revision,
                    mod_revision,
                    version,
                    lease,
                    value,
                },
            ),
        };
        if let Some(attached) = old.and_then(|old| self.by_lease.get_mut(&old.lease)) {
            attached.remove(&key);
        }
        if lease != 0 {
            self.by_lease.entry(lease).or_default().insert(key);
        }
    }
}

/// Returns whether `key` satisfies the transaction comparison `compare`. Malformed comparisons are handled as in etcd:
///
/// - If the operand's type does not match the `target` field, the operand is taken to be zero or empty.
/// - If the `target` field has an unknown value, the two sides are taken to be equal.
/// - If the operator (the `result` field) has an unknown value, the comparison is true.
fn satisfies(key: &CurrentKeyVersion, compare: &pb::Compare) -> bool {
    let ordering = match (
        CompareTarget::try_from(compare.target),
        &compare.target_union,
    ) {
        (Ok(CompareTarget::Value), Some(TargetUnion::Value(value))) => key.value.cmp(value),
        (Ok(CompareTarget::Value), _) => key.value.len().cmp(&0),
        (Ok(CompareTarget::Version), Some(TargetUnion::Version(number))) => key.version.cmp(number),
        (Ok(CompareTarget::Version), _) => key.version.cmp(&0),
        (Ok(CompareTarget::Create), Some(TargetUnion::CreateRevision(number))) => {
            key.create_revision.cmp(number)
        }
        (Ok(CompareTarget::Create), _) => key.create_revision.cmp(&0),
        (Ok(CompareTarget::Mod), Some(TargetUnion::ModRevision(number))) => {
            key.mod_revision.cmp(number)
        }
        (Ok(CompareTarget::Mod), _) => key.mod_revision.cmp(&0),
        (Ok(CompareTarget::Lease), Some(TargetUnion::Lease(number))) => key.lease.cmp(number),
        (Ok(CompareTarget::Lease), _) => key.lease.cmp(&0),
        (Err(_), _) => std::cmp::Ordering::Equal,
    };
    match CompareResult::try_from(compare.result) {
        Ok(CompareResult::Equal) => ordering.is_eq(),
        Ok(CompareResult::NotEqual) => ordering.is_ne(),
        Ok(CompareResult::Greater) => ordering.is_gt(),
        Ok(CompareResult::Less) => ordering.is_lt(),
        Err(_) => true,
    }
}
