//! The progress of a comparison, which outlives its interruption. Otherwise the mirror could never finish a comparison
//! that takes longer than the source keeps its history.

use bytes::Bytes;
use std::collections::BTreeSet;

/// The keys that a comparison has passed, which are the first ones of the mirrored range.
#[derive(Default)]
pub(super) struct ComparedPart {
    /// The last of these keys, or an empty one.
    pub(super) last: Bytes,
    /// A source revision at or after which each of the keys was compared.
    pub(super) revision: i64,
    /// The keys with a difference whose copy has not been acknowledged.
    pub(super) unapplied: BTreeSet<Bytes>,
    /// Mod revision of the position key after the mirror's last acknowledged write. If it has changed since, so may have
    /// the destination's keys in this part.
    pub(super) position_revision: i64,
    /// Number of compactions that have interrupted the comparison since the part last grew.
    pub(super) interruptions: u32,
}

impl ComparedPart {
    /// Records that `key` and all keys before it have been compared at `revision`.
    pub(super) fn add(&mut self, key: &Bytes, revision: i64, differs: bool) {
        if differs {
            // The copy frees the response, which also contains values.
            self.unapplied.insert(Bytes::copy_from_slice(key));
        } else {
            self.unapplied.remove(key);
        }
        if *key > self.last {
            (self.last, self.revision, self.interruptions) = (key.clone(), revision, 0);
        }
    }

    /// Records that all keys have been compared at `revision`, and all differences copied.
    pub(super) fn finish(&mut self, revision: i64) {
        self.revision = revision;
        self.unapplied.clear();
    }

    /// Returns the first key after the part, unless the part is empty or was compared after `revision`.
    pub(super) fn end(&self, revision: i64) -> Option<Bytes> {
        (!self.last.is_empty() && self.revision <= revision)
            .then(|| [&self.last[..], &[0]].concat().into())
    }

    /// Whether the result for `key` still holds, if both clusters have the key, and the source wrote it at `mod_revision`.
    pub(super) fn is_current(&self, key: &Bytes, mod_revision: i64) -> bool {
        mod_revision <= self.revision && !self.unapplied.contains(key)
    }
}
