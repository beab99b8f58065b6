//! The multi-version key index, which records the versions of each key and the revisions under which their values are
//! stored. It holds no values, checks no permissions, and is a pure function of the written records.

use super::super::command::KeyAndRangeEnd;
use super::super::lease::LeaseTable;
use super::super::record::{KvRecord, KvRevision};
use super::super::revision_skip::{RevisionSkips, skip_end};
use super::bulk_deleted::BulkDeletedVersions;
use super::tree::KeyTree;
use super::version::{KeyVersion, LatestKeyVersion, LiveKeyMetadata, SupersededKeyVersion};
use crate::tuning;
use bytes::Bytes;
use imbl::OrdMap;
use std::collections::BTreeMap;
use std::ops::ControlFlow;

/// The revision at which a read is evaluated: the latest state or a past revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::state) enum ReadRevision {
    /// The latest state, including the changes of the log entry that is being applied.
    Newest,
    /// The read sees the keys as they were after all changes of this revision.
    Revision(i64),
}

impl ReadRevision {
    /// Returns the highest revision that a read at this `ReadRevision` can see. For a read of the latest state, this is
    /// `i64::MAX`.
    fn last(self) -> i64 {
        match self {
            ReadRevision::Newest => i64::MAX,
            ReadRevision::Revision(revision) => revision,
        }
    }
}

/// In-memory index of all versions of all keys. Cloning it is cheap, because clones share their data.
#[derive(Clone, Debug)]
pub(in crate::state) struct KvIndex {
    /// Latest key-value revision whose changes have all been applied; 1 for an empty store.
    pub(in crate::state) revision: i64,
    /// Revisions below this one have been compacted. It is -1 before the first compaction.
    pub(in crate::state) compact_revision: i64,
    pub(in crate::state) skips: RevisionSkips,
    /// Live leases, with the keys attached to them.
    pub(in crate::state) leases: LeaseTable,
    /// The latest version of every key, including tombstones.
    pub(super) newest: KeyTree,
    /// The key versions that are no longer the latest version of their key, except those in `bulk_deleted`. The map key
    /// consists of the key's numeric id and the revision of the version.
    pub(super) older: OrdMap<(u64, KvRevision), SupersededKeyVersion>,
    /// The key versions that large deletions have superseded.
    pub(super) bulk_deleted: BulkDeletedVersions,
    /// The numeric id that will be assigned to the next new key. The map `older` identifies keys by these ids.
    next_key_id: u64,
    /// Number of obsolete tombstones that have moved from `newest` (the latest version of each key) to `older` (the
    /// superseded versions). A tombstone moves when its deleted key is created again.
    ///
    /// The background scan that removes compacted versions reads this counter. If the counter changes during the scan,
    /// a tombstone may have reached `older` too late to be seen. The scan then goes through `older` again.
    pub(super) moved_tombstones: u64,
}

/// Compares the contents of two key indexes. The internal numeric ids of the keys are ignored. Ids are reassigned at
/// each start of a member, so equal contents can have different ids.
impl PartialEq for KvIndex {
    fn eq(&self, other: &KvIndex) -> bool {
        let revisions = |index: &KvIndex| (index.revision, index.compact_revision);
        revisions(self) == revisions(other)
            && self.leases == other.leases
            && self.records() == other.records()
    }
}

impl KvIndex {
    /// Builds the index from stored records, ignoring their values.
    pub(in crate::state) fn restore(
        revision: i64,
        compact_revision: i64,
        leases: LeaseTable,
        records: BTreeMap<KvRevision, KvRecord>,
    ) -> KvIndex {
        let mut index = KvIndex {
            revision,
            compact_revision,
            skips: RevisionSkips::find(
                compact_revision,
                records.keys().map(|at| at.main),
                revision,
            ),
            leases,
            newest: KeyTree::default(),
            older: OrdMap::new(),
            bulk_deleted: BulkDeletedVersions::default(),
            next_key_id: 0,
            moved_tombstones: 0,
        };
        // Sorted keys let the bulk load fill one leaf after another. The sort is stable, so the versions of a key stay
        // in order.
        let mut sorted: Vec<_> = records
            .iter()
            .map(|(at, record)| (&record.key[..], at, record))
            .collect();
        sorted.sort_by_key(|(key, ..)| *key);
        let newest = sorted.chunk_by(|a, b| a.0 == b.0).map(|versions| {
            let id = index.next_key_id;
            index.next_key_id += 1;
            for ((_, at, record), (_, next, _)) in versions.iter().zip(&versions[1..]) {
                let (version, until) = (KeyVersion::of(record), next.main);
                index
                    .older
                    .insert((id, **at), SupersededKeyVersion { version, until });
            }
            let (key, &at, record) = versions[versions.len() - 1];
            let version = KeyVersion::of(record);
            if version.lease != 0 {
                index
                    .leases
                    .attach(&Bytes::copy_from_slice(key), 0, version.lease);
            }
            (key, LatestKeyVersion { id, at, version })
        });
        index.newest = KeyTree::from_sorted(newest);
        index
    }

    /// Continues at `floor` or above, far beyond the current revision.
    pub(in crate::state) fn skip_revisions(&mut self, floor: i64) {
        let end = skip_end(self.revision, floor);
        self.skips.add(self.compact_revision, self.revision, end);
        self.revision = end;
    }

    /// Whether `revision` has been compacted, or a recovery has skipped it.
    pub(in crate::state) fn is_gone(&self, revision: i64) -> bool {
        revision < self.compact_revision || self.skips.end_of(revision).is_some()
    }

    pub(in crate::state) fn key_count(&self) -> usize {
        self.newest.live_count()
    }

    /// Returns the number of key versions in the index, both current and superseded ones. A tombstone is not counted if
    /// it is the latest version of its key.
    pub(in crate::state) fn version_count(&self) -> usize {
        self.key_count() + self.older.len() + self.bulk_deleted.len()
    }

    /// Checks the counts in the tree of keys against a recount, and describes the first difference.
    pub(in crate::state) fn recount(&self) -> Result<(), String> {
        self.newest.recount()
    }

    /// Whether the index still holds a version that a compaction has made obsolete. It visits every version.
    pub(in crate::state) fn has_obsolete_versions(&self) -> bool {
        let mut held = self.older.len() + self.bulk_deleted.len();
        self.newest.visit_all(|_, _| held += 1);
        held > self.records().len()
    }

    /// Returns a record for each key version, in revision order. The records contain no values. Compacted versions are
    /// omitted, even if this member has not removed them from its index yet. The result is therefore the same on all
    /// members.
    pub(in crate::state) fn records(&self) -> BTreeMap<KvRevision, KvRecord> {
        let mut records = BTreeMap::new();
        let compacted = self.compact_revision;
        self.newest.visit_all(|key, latest| {
            if !latest.is_obsolete(compacted) {
                records.insert(latest.at, latest.version.record(key));
            }
            if !self.older.is_empty() {
                let versions = self.older.range(versions_until(latest.id, i64::MAX));
                let versions = versions.filter(|((_, at), old)| !old.is_obsolete(*at, compacted));
                let versions = versions.map(|((_, at), old)| (*at, old.version.record(key)));
                records.extend(versions);
            }
            let deleted = self.bulk_deleted.deleted_after(latest.id, compacted);
            records.extend(deleted.map(|old| (old.at, old.version.record(key))));
        });
        records
    }

    /// Adds one version of a key to the index. Versions must be added in revision order.
    pub(in crate::state) fn record(&mut self, at: KvRevision, record: &KvRecord) {
        let version = KeyVersion::of(record);
        let id = self.next_key_id;
        let previous = self
            .newest
            .insert(&record.key, LatestKeyVersion { id, at, version });
        if let Some(LatestKeyVersion {
            id,
            at: old,
            version,
        }) = previous
        {
            let until = at.main;
            self.moved_tombstones +=
                u64::from(version.tombstone && old.main < self.compact_revision);
            self.older
                .insert((id, old), SupersededKeyVersion { version, until });
        } else {
            self.next_key_id += 1;
        }
        // A tombstone has no lease.
        let lease_before = previous.map_or(0, |latest| latest.version.lease);
        if lease_before != version.lease {
            // Copy the key: it is a slice of the whole request, so keeping it would keep the value in memory.
            let key = Bytes::copy_from_slice(&record.key);
            self.leases.attach(&key, lease_before, version.lease);
        }
    }

    /// Adds a tombstone for each of `keys`, which must be live, sorted and distinct. The first tombstone gets the
    /// revision `first`, and the others the following sub-revisions.
    pub(super) fn delete_sorted(&mut self, first: KvRevision, keys: &[Bytes]) {
        let is_bulk = keys.len() >= tuning::bulk_deletion_keys();
        let mut bulk = Vec::with_capacity(if is_bulk { keys.len() } else { 0 });
        let mut next = first;
        self.newest.update_sorted(keys, |key, latest| {
            let LatestKeyVersion { id, at, version } = *latest;
            self.leases.attach(key, version.lease, 0);
            // A version that the same entry has written becomes obsolete one revision later than the others.
            if is_bulk && at.main < first.main {
                bulk.push(*latest);
            } else {
                let until = first.main;
                self.older
                    .insert((id, at), SupersededKeyVersion { version, until });
            }
            (latest.at, latest.version) = (next, KeyVersion::TOMBSTONE);
            next.sub += 1;
        });
        if !bulk.is_empty() {
            self.bulk_deleted.add(first, bulk);
        }
    }

    /// Compacts the key index to `revision` at once, without a background sweep. Returns the revisions of the removed
    /// key versions, in ascending order.
    ///
    /// Two kinds of key version are removed:
    /// - versions that were replaced at or before `revision`;
    /// - tombstones.
    ///
    /// In both cases, only versions written at or before the revision `last` are removed. To keep the tombstones
    /// written at `revision` itself, pass a `last` below `revision`.
    pub(in crate::state) fn compact_in_one_step(
        &mut self,
        revision: i64,
        last: i64,
    ) -> Vec<KvRevision> {
        let is_obsolete = |at: &KvRevision, old: &SupersededKeyVersion| {
            at.main <= last && (old.until <= revision || old.version.tombstone)
        };
        let older = self
            .older
            .iter()
            .filter(|((_, at), old)| is_obsolete(at, old));
        let older: Vec<(u64, KvRevision)> = older.map(|(position, _)| *position).collect();
        for position in &older {
            self.older.remove(position);
        }
        let newest = self.newest.tombstones_up_to(last);
        for (key, _) in &newest {
            self.newest.remove(key);
        }
        self.compact_revision = revision;
        let older = older.into_iter().map(|(_, at)| at);
        let newest = newest.into_iter().map(|(_, latest)| latest.at);
        let mut revisions: Vec<KvRevision> = older.chain(newest).collect();
        let bulk = &mut self.bulk_deleted;
        while bulk
            .remove_obsolete(revision, 0, usize::MAX, &mut revisions)
            .is_some()
        {}
        revisions.sort_unstable();
        revisions
    }

    /// Returns the latest version of `key`, or `None` if the key does not exist.
    pub(in crate::state) fn newest(&self, key: &[u8]) -> Option<LiveKeyMetadata> {
        let latest = self.newest.get(key)?;
        latest.version.live(latest.at)
    }

    /// Calls `visit`, in key order, for each key of `range` that exists at the revision `read`. Stops early if `visit`
    /// returns `Break`.
    pub(in crate::state) fn visit(
        &self,
        range: &KeyAndRangeEnd,
        read: ReadRevision,
        mut visit: impl FnMut(&[u8], LiveKeyMetadata) -> ControlFlow<()>,
    ) {
        if range.is_single() {
            let latest = self.newest.get(&range.key);
            if let Some(meta) = latest.and_then(|latest| self.alive_at(latest, read)) {
                let _ = visit(&range.key, meta);
            }
            return;
        }
        let interval = range.interval();
        if interval.is_empty() {
            return;
        }
        let see = |key: &[u8], latest: &LatestKeyVersion| match self.alive_at(latest, read) {
            Some(meta) => visit(key, meta),
            None => ControlFlow::Continue(()),
        };
        self.newest.visit(&interval, read.last(), see);
    }

    /// Counts the keys of `range` that exist at the revision `read`. Subtrees that have not changed since that revision
    /// are counted without a scan.
    pub(in crate::state) fn count(&self, range: &KeyAndRangeEnd, read: ReadRevision) -> usize {
        let interval = range.interval();
        if interval.is_empty() {
            return 0;
        }
        let was_alive = |latest: &LatestKeyVersion| self.alive_at(latest, read).is_some();
        self.newest.count(&interval, read.last(), &was_alive)
    }

    /// Counts the keys of `range` that were written or deleted after `revision`, but stops at `limit`.
    pub(in crate::state) fn count_changed_after(
        &self,
        range: &KeyAndRangeEnd,
        revision: i64,
        limit: usize,
    ) -> usize {
        let (interval, since, mut keys) = (range.interval(), revision.saturating_add(1), 0);
        if !interval.is_empty() {
            self.newest.visit_changed(&interval, since, |_, _| {
                keys += 1;
                match keys < limit {
                    true => ControlFlow::Continue(()),
                    false => ControlFlow::Break(()),
                }
            });
        }
        keys
    }

    /// See [`crate::state::State::changes_since`]. Subtrees that have not changed since `from` are skipped.
    pub(in crate::state) fn changes_since(
        &self,
        range: &KeyAndRangeEnd,
        from: i64,
        limit: usize,
    ) -> Option<Vec<KvRevision>> {
        let (interval, mut changes) = (range.interval(), Vec::new());
        if interval.is_empty() {
            return Some(changes);
        }
        let first = KvRevision { main: from, sub: 0 };
        self.newest.visit_changed(&interval, from, |_, latest| {
            let older = self
                .older
                .range((latest.id, first)..=(latest.id, latest.at));
            let deleted = self.bulk_deleted.deleted_after(latest.id, from);
            let all = older
                .map(|((_, at), _)| *at)
                .chain(deleted.map(|old| old.at))
                .chain([latest.at]);
            changes.extend(all.filter(|at| *at >= first).take(limit + 1));
            match changes.len() > limit {
                true => ControlFlow::Break(()),
                false => ControlFlow::Continue(()),
            }
        });
        (changes.len() <= limit).then(|| {
            changes.sort_unstable();
            changes
        })
    }

    /// Returns the version of a key that was current at the revision `read`, or `None` if the key did not exist then.
    /// The argument `latest` is the key's latest version, and identifies the key.
    fn alive_at(&self, latest: &LatestKeyVersion, read: ReadRevision) -> Option<LiveKeyMetadata> {
        let last = read.last();
        if latest.at.main <= last {
            return latest.version.live(latest.at);
        }
        let mut deleted_later = self.bulk_deleted.deleted_after(latest.id, last);
        if let Some(old) = deleted_later.find(|old| old.at.main <= last) {
            return old.version.live(old.at);
        }
        let mut versions = self.older.range(versions_until(latest.id, last));
        let ((_, at), old) = versions.next_back()?;
        old.version.live(*at)
    }
}

/// Returns the bounds for looking up the superseded versions of one key in the map `KvIndex::older`. `id` is the key's
/// numeric id. The bounds select all versions written at or before `revision`.
fn versions_until(id: u64, revision: i64) -> std::ops::RangeInclusive<(u64, KvRevision)> {
    let first = KvRevision {
        main: i64::MIN,
        sub: i64::MIN,
    };
    let last = KvRevision {
        main: revision,
        sub: i64::MAX,
    };
    (id, first)..=(id, last)
}
