//! Metadata of the versions of a key: everything except the key and the value themselves.

use super::super::record::{KvRecord, KvRevision};

/// Metadata of one version of a key that is not a tombstone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::state) struct LiveKeyMetadata {
    /// Revision at which this version of the key was written. The store looks up the version's value by this revision.
    pub(in crate::state) at: KvRevision,
    /// Revision of the put that created the key.
    pub(in crate::state) create_revision: i64,
    /// Number of puts since the key was created.
    pub(in crate::state) version: i64,
    /// Id of the lease that the key is attached to, or 0 if the key has no lease.
    pub(in crate::state) lease: i64,
}

/// Metadata of one version of a key, which may be a tombstone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct KeyVersion {
    pub(super) create_revision: i64,
    pub(super) version: i64,
    pub(super) lease: i64,
    pub(super) tombstone: bool,
}

impl KeyVersion {
    pub(super) const TOMBSTONE: KeyVersion = KeyVersion {
        create_revision: 0,
        version: 0,
        lease: 0,
        tombstone: true,
    };

    pub(super) fn of(record: &KvRecord) -> KeyVersion {
        KeyVersion {
            create_revision: record.create_revision,
            version: record.version,
            // A crafted backup can have a tombstone with a lease, whose revocation would delete the key a second time.
            lease: if record.tombstone { 0 } else { record.lease },
            tombstone: record.tombstone,
        }
    }

    /// Converts this version of `key` to the record type that the store uses. The record's value is left empty.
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

    pub(super) fn live(self, at: KvRevision) -> Option<LiveKeyMetadata> {
        let KeyVersion {
            create_revision,
            version,
            lease,
            tombstone,
        } = self;
        (!tombstone).then_some(LiveKeyMetadata {
            at,
            create_revision,
            version,
            lease,
        })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LatestKeyVersion {
    /// Numeric id of the key. It is unique within this member's key index, which uses the id to look up the key's older
    /// versions.
    pub(super) id: u64,
    pub(super) at: KvRevision,
    pub(super) version: KeyVersion,
}

impl LatestKeyVersion {
    /// Whether a compaction at revision `compacted` makes this key version obsolete. An obsolete version is no longer
    /// visible to any read or watch.
    pub(super) fn is_obsolete(&self, compacted: i64) -> bool {
        self.version.tombstone && self.at.main < compacted
    }
}

/// A version of a key that a newer version has replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SupersededKeyVersion {
    pub(super) version: KeyVersion,
    /// Revision of the version that replaced this one.
    pub(super) until: i64,
}

impl SupersededKeyVersion {
    /// Whether a compaction at revision `compacted` makes this key version obsolete. An obsolete version is no longer
    /// visible to any read or watch. `at` is the revision at which this version was written.
    pub(super) fn is_obsolete(&self, at: KvRevision, compacted: i64) -> bool {
        at.main < compacted && (self.until <= compacted || self.version.tombstone)
    }
}
