//! Writes the key changes of one log entry under a single new main revision. It assigns sub-revisions to the changes,
//! adds them to the index, and lets the entry read its own writes, which are not in the store yet.

use super::super::command::{DeleteRange, Put, Range};
use super::super::effects::ApplyEffects;
use super::super::outcome::{
    DeleteResult, KeyOrAuthChangeEvent, KeyValue, RangeResult, StoreWrite,
};
use super::super::record::{KvRecord, KvRevision};
use super::super::values::{ByteUse, KEY_BYTES, KvValueReadError, KvValueSource, load};
use super::index::{KvIndex, ReadRevision};
use super::range_read::{key_value, read_at, select};
use super::version::LiveKeyMetadata;
use bytes::Bytes;
use std::ops::ControlFlow;

/// Applies the key changes of one log entry to the index.
pub(super) struct KvWriter<'a> {
    kv: &'a mut KvIndex,
    effects: &'a mut ApplyEffects,
    values: KvValueSourceDuringApply<'a>,
}

/// The values that are readable while a log entry is being applied. These are the values in the store, plus the values
/// that the entry itself has written so far.
struct KvValueSourceDuringApply<'a> {
    stored: &'a dyn KvValueSource,
    /// Main revision that the current log entry creates.
    main: i64,
    /// Number of keys that the current log entry has written or deleted so far.
    changes: usize,
    /// Values that the current log entry has written so far, with their sub-revisions, in ascending order.
    written: Vec<(i64, Bytes)>,
}

impl KvValueSource for KvValueSourceDuringApply<'_> {
    fn value(&self, at: KvRevision) -> Result<Bytes, KvValueReadError> {
        if at.main != self.main {
            return self.stored.value(at);
        }
        let position = self.written.binary_search_by_key(&at.sub, |(sub, _)| *sub);
        let position = position.expect("this `KvWriter` has made every put of the new revision");
        Ok(self.written[position].1.clone())
    }

    fn count(&self, bytes: usize, usage: ByteUse) -> Result<(), KvValueReadError> {
        self.stored.count(bytes, usage)
    }
}

impl<'a> KvWriter<'a> {
    /// Creates a writer for the key changes that will form the next revision.
    pub(super) fn new(
        kv: &'a mut KvIndex,
        stored: &'a dyn KvValueSource,
        effects: &'a mut ApplyEffects,
    ) -> KvWriter<'a> {
        let main = kv.revision + 1;
        KvWriter {
            kv,
            effects,
            values: KvValueSourceDuringApply {
                stored,
                main,
                changes: 0,
                written: Vec::new(),
            },
        }
    }

    /// Completes the revision. If nothing was changed, the store's revision does not advance.
    pub(super) fn finish(self) {
        if self.values.changes > 0 {
            self.kv.revision = self.values.main;
        }
    }

    /// Reads a range as part of the log entry that is being applied. The read sees that entry's own changes unless it
    /// requests an older revision.
    pub(super) fn range(&self, range: &Range) -> Result<RangeResult, KvValueReadError> {
        select(self.kv, range, read_at(range), &self.values)
    }

    /// Writes one key.
    ///
    /// If the put sets `ignore_value` or `ignore_lease`, the calling code has already checked that the key existed
    /// before this transaction. An earlier operation of the same transaction may have deleted the key since then. In
    /// that case, `ignore_value` results in an empty value, and `ignore_lease` results in no lease.
    pub(super) fn put(&mut self, put: Put) -> Result<Option<KeyValue>, KvValueReadError> {
        let Put {
            key,
            value,
            lease,
            prev_kv,
            ignore_value,
            ignore_lease,
        } = put;
        let previous = self.kv.newest(&key);
        let previous_value = match previous {
            Some(meta) if prev_kv || ignore_value => load(&self.values, meta.at, ByteUse::Kept)?,
            Some(_) | None => Bytes::new(),
        };
        let at = self.next_revision();
        let record = KvRecord {
            key: key.clone(),
            value: if ignore_value {
                previous_value.clone()
            } else {
                value
            },
            create_revision: previous.map_or(at.main, |meta| meta.create_revision),
            version: previous.map_or(0, |meta| meta.version) + 1,
            lease: if ignore_lease {
                previous.map_or(0, |meta| meta.lease)
            } else {
                lease
            },
            tombstone: false,
        };
        let KvRecord {
            create_revision,
            version,
            lease,
            ..
        } = record;
        let meta = LiveKeyMetadata {
            at,
            create_revision,
            version,
            lease,
        };
        let event = KeyOrAuthChangeEvent::Put(key_value(key.clone(), meta, record.value.clone()));
        self.kv.record(at, &record);
        self.values.changes += 1;
        self.values.written.push((at.sub, record.value.clone()));
        self.effects.events.push(event);
        self.effects.writes.push(StoreWrite::Kv(at, record));
        Ok(previous
            .filter(|_| prev_kv)
            .map(|meta| key_value(key, meta, previous_value)))
    }

    /// Deletes the keys of a range, in key order.
    pub(super) fn delete_range(
        &mut self,
        delete: &DeleteRange,
    ) -> Result<DeleteResult, KvValueReadError> {
        // All keys share one allocation, because allocating each would take a large part of the deletion's time.
        let (mut packed, mut ends, mut previous) = (Vec::new(), Vec::new(), Vec::new());
        self.kv
            .visit(&delete.range, ReadRevision::Newest, |key, meta| {
                packed.extend_from_slice(key);
                ends.push(packed.len());
                previous.extend(delete.prev_kv.then_some(meta));
                ControlFlow::Continue(())
            });
        let (packed, mut start) = (Bytes::from(packed), 0);
        let slice = |end| packed.slice(std::mem::replace(&mut start, end)..end);
        let keys: Vec<Bytes> = ends.into_iter().map(slice).collect();
        let mut deleted = DeleteResult {
            deleted: i64::try_from(keys.len()).expect("the number of keys fits in an i64"),
            ..DeleteResult::default()
        };
        for (key, meta) in keys.iter().zip(previous) {
            self.values.count(KEY_BYTES + key.len(), ByteUse::Kept)?;
            let value = load(&self.values, meta.at, ByteUse::Kept)?;
            deleted.prev_kvs.push(key_value(key.clone(), meta, value));
        }
        self.delete_sorted(keys);
        Ok(deleted)
    }

    /// Deletes `keys`, which must exist, and be sorted and distinct.
    pub(super) fn delete_sorted(&mut self, keys: Vec<Bytes>) {
        let first = self.next_revision();
        self.kv.delete_sorted(first, &keys);
        self.values.changes += keys.len();
        let event = |key: &Bytes| KeyOrAuthChangeEvent::Delete(key.clone(), first.main);
        self.effects.events.extend(keys.iter().map(event));
        // A lease revocation adds one more write.
        self.effects.writes.reserve(keys.len() + 1);
        for (sub, key) in (first.sub..).zip(keys) {
            let record = KvRecord {
                key,
                tombstone: true,
                ..KvRecord::default()
            };
            let at = KvRevision { sub, ..first };
            self.effects.writes.push(StoreWrite::Kv(at, record));
        }
    }

    /// Returns the revision and sub-revision of the next change.
    fn next_revision(&self) -> KvRevision {
        let sub = i64::try_from(self.values.changes)
            .expect("the number of changes in one entry fits in an i64");
        KvRevision {
            main: self.values.main,
            sub,
        }
    }
}
