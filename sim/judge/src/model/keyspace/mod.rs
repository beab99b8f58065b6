//! Model of the key-value store, with every version of each key.

mod selection;

use super::fingerprint::FingerprintHasher;
use super::leases::LeaseTable;
use super::refusal::Refusal;
use super::span::KeyRange;
use crate::record::{Op, ReceivedWatchEvent, Reply, ReturnedKeyValue};
use crate::text::Text;
use imbl::{OrdMap, Vector};
use std::cmp::Ordering;
use std::ops::Range;
use std::sync::Arc;

/// `docs/design.md`: a skip ends at a multiple of this number.
const SKIP_UNIT: i64 = 10_000;

/// Returns the number of revisions that a forced cluster has renumbered, if it begins at `revision`. They follow its skip.
pub(crate) fn renumbered_revisions(revision: i64) -> i64 {
    revision % SKIP_UNIT
}

/// One version of a key, written at one revision. If the version holds no key-value pair, it is a tombstone: the key
/// was deleted at that revision.
#[derive(Clone, Debug)]
struct KeyVersion {
    revision: i64,
    pair: Option<Arc<ReturnedKeyValue>>,
}

/// The model's multi-version key-value store, together with its leases. Cloning is cheap, because a clone shares its
/// memory with the original.
#[derive(Clone, Debug)]
pub(crate) struct Keyspace {
    revision: i64,
    /// Revision of the last compaction, which is the oldest revision that can still be read. It is -1 if there has been
    /// no compaction.
    compacted: i64,
    /// The revisions that a forced new cluster has skipped. It has continued at the end of the range.
    skipped: Range<i64>,
    keys: OrdMap<Text, Vector<KeyVersion>>,
    pub(super) leases: LeaseTable,
    /// XOR of the hashes of all versions of all keys.
    versions_hash: u128,
}

impl Default for Keyspace {
    fn default() -> Self {
        Keyspace {
            revision: 1,
            compacted: -1,
            skipped: 0..0,
            keys: OrdMap::new(),
            leases: LeaseTable::default(),
            versions_hash: 0,
        }
    }
}

impl Keyspace {
    pub(crate) fn revision(&self) -> i64 {
        self.revision
    }

    /// Returns the revision of the last compaction, which is the oldest revision that can still be read. Returns -1 if
    /// there has been no compaction.
    pub(crate) fn compacted(&self) -> i64 {
        self.compacted
    }

    /// Compacts the keyspace, so that `revision` becomes the oldest revision that clients can read. The model still
    /// keeps the older versions of the keys, because the checker needs them to verify earlier watch events.
    pub(super) fn compact(&mut self, revision: i64) {
        self.compacted = self.without_skip(revision);
    }

    /// Returns the revision that a skipped `revision` would be without the skip. Any other is returned unchanged.
    fn without_skip(&self, revision: i64) -> i64 {
        if self.skipped.contains(&revision) {
            revision - (self.skipped.end - self.skipped.start + 1)
        } else {
            revision
        }
    }

    /// Continues at `revision`, if that is higher than the current one. The newest writes move behind the skip.
    pub(super) fn skip_to(&mut self, revision: i64) {
        if revision <= self.revision {
            return;
        }
        let last_kept = self.revision - renumbered_revisions(revision);
        let distance = revision - self.revision;
        let renumber = |revision: &mut i64| {
            if *revision > last_kept {
                *revision += distance;
            }
        };
        for (key, mut versions) in self.keys.clone() {
            for version in versions.iter_mut() {
                renumber(&mut version.revision);
                if let Some(pair) = version.pair.as_mut().map(Arc::make_mut) {
                    renumber(&mut pair.create_revision);
                    renumber(&mut pair.mod_revision);
                }
            }
            self.keys.insert(key, versions);
        }
        renumber(&mut self.compacted);
        self.skipped = last_kept + 1..last_kept + distance;
        self.revision = revision;
    }

    /// If `revision` was skipped, returns the revision at which the cluster continued.
    pub(crate) fn end_of_skip(&self, revision: i64) -> Option<i64> {
        self.skipped.contains(&revision).then_some(self.skipped.end)
    }

    /// Whether a watch that is cancelled as compacted may name `revision` as the oldest one.
    pub(crate) fn may_be_oldest(&self, revision: i64) -> bool {
        revision == self.compacted || !self.skipped.is_empty() && revision == self.skipped.end
    }

    /// Returns a hash of the whole keyspace. The hash covers the current revision, the compacted revision, all versions
    /// of all keys, and the leases. The chance of a collision is negligible.
    pub(crate) fn fingerprint(&self) -> u128 {
        let mut hasher = FingerprintHasher::of("keys");
        hasher.number(self.revision.cast_unsigned());
        hasher.number(self.compacted.cast_unsigned());
        self.versions_hash ^ self.leases.fingerprint() ^ hasher.finish()
    }

    /// Checks that the leases, keys and revisions that the call refers to are available.
    ///
    /// # Errors
    /// Returns the first of these errors that applies:
    /// 1. An error about a lease or a missing key.
    /// 2. [`Refusal::FutureRevision`] if a requested revision does not exist yet, or [`Refusal::Compacted`] if it has
    ///    been compacted.
    pub(crate) fn check(&self, op: &Op) -> Result<(), Refusal> {
        // A standalone put checks its lease first, whereas a put in a transaction checks its key first.
        self.leases.check(op)?;
        self.check_each(op, &|op| match op {
            Op::Put { key, options, .. }
                if (options.ignore_value || options.ignore_lease) && self.pair(key).is_none() =>
            {
                Err(Refusal::KeyNotFound)
            }
            op => self.leases.check(op),
        })?;
        // Only in a transaction is a negative revision an old one, and not the current one (etcd's `checkRange`).
        let is_too_old = |at| matches!(op, Op::Txn { .. }) && at != 0 && at < self.compacted;
        self.check_each(op, &|op| match op {
            Op::Get { revision, .. } if is_too_old(*revision) => Err(Refusal::Compacted),
            Op::Get { revision, .. } | Op::HashKvAt { revision } => self.check_readable(*revision),
            Op::Compact { revision } if *revision > self.revision => Err(Refusal::FutureRevision),
            Op::Leader { name } if self.holder(name).is_none() => Err(Refusal::NobodyElected),
            Op::Compact { revision } if self.without_skip(*revision) <= self.compacted => {
                Err(Refusal::Compacted)
            }
            _ => Ok(()),
        })
    }

    fn check_readable(&self, revision: i64) -> Result<(), Refusal> {
        match revision {
            at if at > self.revision => Err(Refusal::FutureRevision),
            at if at > 0 && at < self.compacted || self.skipped.contains(&at) => {
                Err(Refusal::Compacted)
            }
            _ => Ok(()),
        }
    }

    /// Calls the closure `check` on each operation that `op` would execute, and stops at the first error. For a
    /// transaction, these are the operations of the branch that it would take. Otherwise it is only `op` itself.
    fn check_each(
        &self,
        op: &Op,
        check: &dyn Fn(&Op) -> Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        match op {
            Op::Txn {
                compare,
                success,
                failure,
            } => {
                let branch = if self.holds(compare) {
                    success
                } else {
                    failure
                };
                branch.iter().try_for_each(|op| self.check_each(op, check))
            }
            op => check(op),
        }
    }

    /// Executes a key-value call. Increments the revision once if the call changes anything.
    pub(crate) fn perform(&mut self, op: &Op) -> Reply {
        let mut txn = self.begin();
        let mut reply = txn.run(op);
        if txn.changed() {
            self.revision += 1;
        }
        reply.revision = self.revision;
        reply
    }

    /// Returns the response to a read-only call.
    pub(crate) fn look_up(&self, op: &Op) -> Reply {
        let mut reply = match op {
            _ if op.is_get() => self.get(op),
            Op::Txn {
                compare,
                success,
                failure,
            } => {
                let succeeded = self.holds(compare);
                let branch = if succeeded { success } else { failure };
                let responses = branch.iter().map(|op| self.get(op)).collect();
                Reply {
                    succeeded: Some(succeeded),
                    responses,
                    ..Reply::default()
                }
            }
            _ => Reply::default(),
        };
        reply.revision = self.revision;
        reply
    }

    /// Returns the current key-value pair of `key`, or `None` if the key does not exist.
    pub(crate) fn pair(&self, key: &str) -> Option<&ReturnedKeyValue> {
        self.keys.get(key)?.last()?.pair.as_deref()
    }

    /// Returns the lease of `key`, or 0 if it has none.
    pub(crate) fn lease_of(&self, key: &str) -> i64 {
        self.leases.of(key)
    }

    /// Returns the key-value pairs in a key range at `revision`, in key order.
    pub(crate) fn pairs(
        &self,
        key: &str,
        range_end: &str,
        revision: i64,
    ) -> Vec<&ReturnedKeyValue> {
        let span = KeyRange::new(key, range_end);
        let from = self.keys.range::<_, Text>(Text::from(key)..);
        from.take_while(|(key, _)| !span.ends_before(key))
            .filter_map(|(_, versions)| {
                let after = versions.binary_search_by(|version| {
                    // The comparator never returns `Equal`, so the search returns the position of the first newer
                    // version.
                    version.revision.cmp(&revision).then(Ordering::Less)
                });
                let (Ok(after) | Err(after)) = after;
                versions.get(after.checked_sub(1)?)?.pair.as_deref()
            })
            .collect()
    }

    /// Returns every put and deletion in a key range from revision `from` onwards, in order.
    pub(crate) fn changes(&self, key: &str, range_end: &str, from: i64) -> Vec<ReceivedWatchEvent> {
        let span = KeyRange::new(key, range_end);
        let keys = self.keys.range::<_, Text>(Text::from(key)..);
        let keys = keys.take_while(|(key, _)| !span.ends_before(key));
        let mut changes: Vec<ReceivedWatchEvent> = keys
            .flat_map(|(key, versions)| {
                let versions = versions.iter().filter(|version| version.revision >= from);
                versions.map(|version| ReceivedWatchEvent {
                    revision: version.revision,
                    key: key.clone(),
                    value: version.pair.as_ref().map(|pair| pair.value.clone()),
                })
            })
            .collect();
        changes.sort_unstable();
        changes
    }

    /// Adds a version of a key, or a tombstone if `pair` is `None`.
    pub(super) fn write(&mut self, key: &Text, revision: i64, pair: Option<ReturnedKeyValue>) {
        let mut hasher = FingerprintHasher::of("version");
        hasher.text(key);
        hasher.number(revision.cast_unsigned());
        if let Some(pair) = &pair {
            hasher.text(&pair.value);
            hasher.number(pair.create_revision.cast_unsigned());
            hasher.number(pair.version.cast_unsigned());
        }
        self.versions_hash ^= hasher.finish();
        self.leases.attach(key, 0); // A put with a lease attaches the key again afterwards.
        let pair = pair.map(Arc::new);
        let versions = self.keys.entry(key.clone()).or_default();
        versions.push_back(KeyVersion { revision, pair });
    }
}
