//! Detects missing revisions in a stored key history.

use super::StorageError;
use crate::state::{KvRevision, PersistedStateRecords, is_skip_end};

/// Highest plausible revision. A restored cluster starts at 2^62 at most, and cannot count from there to this value.
const REVISION_MAX: i64 = 3 << 61;

/// Checks that the stored key history has no gaps. Every revision above the compacted revision and up to the current
/// revision must have at least one change, unless a recovery has skipped it.
/// The changes within a revision must have the sub-revisions 0, 1, 2 and so on.
/// No change may be newer than the current revision.
pub(super) fn check_history(image: &PersistedStateRecords) -> Result<(), StorageError> {
    let mut revisions = RevisionGapChecker::after(image.meta.compact_revision)?;
    for at in image.history.keys() {
        revisions.advance_unless_compacted(*at)?;
    }
    revisions.check_end(image.meta.kv_revision)
}

/// Checks the stored key history for gaps. It is given the revision of each stored key change in order, and it reports
/// an error if a change is missing.
pub(super) struct RevisionGapChecker {
    /// The first revision above the compacted one.
    first: i64,
    expected: KvRevision,
}

impl RevisionGapChecker {
    /// Creates a checker for a history that was compacted at revision `compacted`. The checker expects the next change
    /// to have the first revision above `compacted`.
    ///
    /// # Errors
    /// Returns [`StorageError::Corrupt`] if no cluster can have reached that revision.
    pub(super) fn after(compacted: i64) -> Result<RevisionGapChecker, StorageError> {
        if compacted > REVISION_MAX {
            return Err(StorageError::corrupt(format!(
                "the compacted revision {compacted} is out of range"
            )));
        }
        // Revision 1 is the empty store and has no changes.
        let main = compacted.max(1) + 1;
        Ok(RevisionGapChecker {
            first: main,
            expected: KvRevision { main, sub: 0 },
        })
    }

    /// Like [`RevisionGapChecker::advance`], but ignores a change in the compacted history, which may have gaps.
    pub(super) fn advance_unless_compacted(&mut self, at: KvRevision) -> Result<(), StorageError> {
        if at.main < self.first {
            return Ok(());
        }
        self.advance(at)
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
        let follows_skip = at.sub == 0 && at > expected && is_skip_end(at.main - 1);
        if at != expected && (at != next || expected.sub == 0) && !follows_skip {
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

    /// Checks that the changes so far end at `current`, the revision of the store.
    ///
    /// # Errors
    /// Returns [`StorageError::Corrupt`] if they end at another revision.
    pub(super) fn check_end(&self, current: i64) -> Result<(), StorageError> {
        let last = self.newest();
        if last != current && !(last < current && is_skip_end(current)) {
            return Err(StorageError::corrupt(format!(
                "the current revision is {current}, but the stored changes end at revision {last}"
            )));
        }
        Ok(())
    }

    /// Returns the latest revision seen so far.
    pub(super) fn newest(&self) -> i64 {
        self.expected.main - i64::from(self.expected.sub == 0)
    }
}
