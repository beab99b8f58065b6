//! Detects missing revisions in a stored key history.

use super::StorageError;
use crate::state::{KvRevision, PersistedStateRecords};

/// Checks that the stored key history has no gaps. Every revision above the compacted revision and up to the current
/// revision must have at least one change. The changes within a revision must have the sub-revisions 0, 1, 2 and so on.
/// No change may be newer than the current revision.
pub(super) fn check_history(image: &PersistedStateRecords) -> Result<(), StorageError> {
    let mut revisions = RevisionGapChecker::after(image.meta.compact_revision);
    let revision_keys = image.history.keys();
    for at in revision_keys.filter(|at| at.main > image.meta.compact_revision.max(1)) {
        revisions.advance(*at)?;
    }
    let (newest, last) = (image.meta.kv_revision, revisions.newest());
    if last != newest {
        return Err(StorageError::corrupt(format!(
            "the current revision is {newest}, but the stored changes end at revision {last}"
        )));
    }
    Ok(())
}

/// Checks the stored key history for gaps. It is given the revision of each stored key change in order, and it reports
/// an error if a change is missing.
pub(super) struct RevisionGapChecker {
    expected: KvRevision,
}

impl RevisionGapChecker {
    /// Creates a checker for a history that was compacted at revision `compacted`. The checker expects the next change
    /// to have the first revision above `compacted`.
    pub(super) fn after(compacted: i64) -> RevisionGapChecker {
        // Revision 1 is the empty store and has no changes. A damaged file may name any revision.
        let main = compacted.clamp(1, i64::MAX - 2) + 1;
        RevisionGapChecker {
            expected: KvRevision { main, sub: 0 },
        }
    }

    /// Records that the next stored change has the revision `at`.
    ///
    /// # Errors
    /// Returns [`StorageError::Corrupt`] if a change is missing between the previous one and `at`.
    pub(super) fn advance(&mut self, at: KvRevision) -> Result<(), StorageError> {
        let expected = self.expected;
        let next = KvRevision {
            main: expected.main + 1,
            sub: 0,
        };
        if at != expected && (at != next || expected.sub == 0) {
            return Err(StorageError::corrupt(format!(
                "the key history has a gap: expected revision {} (sub-revision {}), found {} (sub-revision {})",
                expected.main, expected.sub, at.main, at.sub
            )));
        }
        self.expected = KvRevision {
            sub: at.sub + 1,
            ..at
        };
        Ok(())
    }

    /// Returns the latest revision seen so far.
    pub(super) fn newest(&self) -> i64 {
        self.expected.main - i64::from(self.expected.sub == 0)
    }
}
