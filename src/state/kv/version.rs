//! What is known of a version of a key, but for the key and the value.

use super::super::record::{KvRecord, KvRevision};
use crate::planted::{Bug, planted};

/// One live version of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::state) struct KeyMeta {
    /// Where the version, and so its value, lies.
    pub(in crate::state) at: KvRevision,
    /// Revision of the put that created the key.
    pub(in crate::state) create_revision: i64,
    /// Puts since creation.
    pub(in crate::state) version: i64,
    /// Attached lease, 0 for none.
    pub(in crate::state) lease: i64,
}

/// One version of one key, live or not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Version {
    pub(super) create_revision: i64,
    pub(super) version: i64,
    pub(super) lease: i64,
    pub(super) tombstone: bool,
}

impl Version {
    pub(super) fn of(record: &KvRecord) -> Version {
        Version {
            create_revision: record.create_revision,
            version: record.version,
            lease: record.lease,
            tombstone: record.tombstone,
        }
    }

    /// The version as it was written, without its value.
    pub(super) fn record(self, key: &[u8]) -> KvRecord {
        KvRecord {
            key: bytes::Bytes::copy_from_slice(key),
            value: bytes::Bytes::new(),
            create_revision: self.create_revision,
            version: self.version,
            lease: self.lease,
            tombstone: self.tombstone,
        }
    }

    pub(super) fn live(self, at: KvRevision) -> Option<KeyMeta> {
        let Version {
            create_revision,
            version,
            lease,
            tombstone,
        } = self;
        (!tombstone).then_some(KeyMeta {
            at,
            create_revision,
            version,
            lease,
        })
    }
}

/// The newest version of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Latest {
    /// Tells the key from all others in this member's index; its older versions are found by it.
    pub(super) id: u64,
    pub(super) at: KvRevision,
    pub(super) version: Version,
}

impl Latest {
    /// Whether no read and no watch can see it after a compaction to revision `compacted`.
    pub(super) fn is_obsolete(&self, compacted: i64) -> bool {
        self.version.tombstone && self.at.main < compacted
    }
}

/// A version that another has taken the place of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Superseded {
    pub(super) version: Version,
    /// Revision of the next version.
    pub(super) until: i64,
}

impl Superseded {
    /// Whether no read and no watch can see it, written `at`, after a compaction to revision `compacted`.
    pub(super) fn is_obsolete(&self, at: KvRevision, compacted: i64) -> bool {
        let replaced = compacted + i64::from(planted(Bug::CompactionTooFar));
        at.main < compacted && (self.until <= replaced || self.version.tombstone)
    }
}
