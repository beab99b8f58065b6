//! The compaction sweep: an incremental scan that removes the key versions that a compaction has made obsolete from the
//! index. It runs in bounded steps between log entries.
//!
//! A sweep changes nothing that a read, a watch or a hash can observe, so every member runs it at its own pace. The
//! versions of a key are removed oldest first, because removing a tombstone first would resurrect the version before
//! it.

use super::index::KvIndex;
use crate::state::record::KvRevision;
use std::ops::{Bound, ControlFlow};

/// Progress of an incremental scan (a sweep) that removes compacted key versions from the index.
#[derive(Debug)]
pub(crate) struct CompactionSweep {
    /// The compaction revision whose obsolete key versions this sweep removes. A later compaction needs another sweep.
    revision: i64,
    /// Value of [`KvIndex::moved_tombstones`] when the sweep started. If it has changed by the end, the superseded key
    /// versions must be scanned again.
    moved_tombstones: u64,
    position: SweepPosition,
}

#[derive(Debug)]
enum SweepPosition {
    /// Scanning the superseded key versions. Holds the position at which to resume.
    Older(Bound<(u64, KvRevision)>),
    /// Scanning the latest version of each key, for obsolete tombstones. Holds the key at which to resume.
    Newest(Vec<u8>),
    /// Scanning the superseded key versions a second time, for tombstones that were superseded after the first scan
    /// because their key was created again. Holds the position at which to resume.
    Moved(Bound<(u64, KvRevision)>),
    Done,
}

impl CompactionSweep {
    pub(in crate::state) fn new(index: &KvIndex) -> CompactionSweep {
        CompactionSweep {
            revision: index.compact_revision,
            moved_tombstones: index.moved_tombstones,
            position: SweepPosition::Older(Bound::Unbounded),
        }
    }

    /// Returns the compaction revision whose obsolete key versions this sweep removes.
    pub(crate) fn revision(&self) -> i64 {
        self.revision
    }

    /// Whether all versions that were obsolete at [`CompactionSweep::revision`] have been removed from the index.
    pub(crate) fn is_done(&self) -> bool {
        matches!(self.position, SweepPosition::Done)
    }

    /// Continues the removal of compacted key versions. Examines at most `budget` versions and subtracts their number
    /// from `budget`. Returns the revisions of the removed versions.
    pub(in crate::state) fn step(
        &mut self,
        index: &mut KvIndex,
        budget: &mut usize,
    ) -> Vec<KvRevision> {
        let mut removed = Vec::new();
        while *budget > 0 {
            self.position = match &self.position {
                SweepPosition::Older(from) => self
                    .sweep_older(index, *from, budget, &mut removed)
                    .map_or(SweepPosition::Newest(Vec::new()), SweepPosition::Older),
                SweepPosition::Newest(from) => {
                    match self.sweep_newest(index, from, budget, &mut removed) {
                        Some(next) => SweepPosition::Newest(next),
                        None if index.moved_tombstones == self.moved_tombstones => {
                            SweepPosition::Done
                        }
                        None => SweepPosition::Moved(Bound::Unbounded),
                    }
                }
                SweepPosition::Moved(from) => self
                    .sweep_older(index, *from, budget, &mut removed)
                    .map_or(SweepPosition::Done, SweepPosition::Moved),
                SweepPosition::Done => break,
            };
        }
        removed
    }

    /// Removes obsolete superseded key versions, starting at `from`, until `budget` runs out. Returns the position at
    /// which to resume, or `None` when the scan is complete.
    fn sweep_older(
        &self,
        index: &mut KvIndex,
        from: Bound<(u64, KvRevision)>,
        budget: &mut usize,
        removed: &mut Vec<KvRevision>,
    ) -> Option<Bound<(u64, KvRevision)>> {
        let mut obsolete = Vec::new();
        let mut next = None;
        for (position, old) in index.older.range((from, Bound::Unbounded)) {
            if *budget == 0 {
                next = Some(Bound::Included(*position));
                break;
            }
            *budget -= 1;
            if old.is_obsolete(position.1, self.revision) {
                obsolete.push(*position);
            }
        }
        for position in obsolete {
            index.older.remove(&position);
            removed.push(position.1);
        }
        next
    }

    /// Removes keys whose latest version is an obsolete tombstone, starting at `from`, until `budget` runs out. Returns
    /// the key at which to resume, or `None` when the scan is complete.
    fn sweep_newest(
        &self,
        index: &mut KvIndex,
        from: &[u8],
        budget: &mut usize,
        removed: &mut Vec<KvRevision>,
    ) -> Option<Vec<u8>> {
        let mut obsolete = Vec::new();
        let mut next = None;
        let _ = index.newest.visit_near_tombstones(from, |key, latest| {
            if *budget == 0 {
                next = Some(key.to_vec());
                return ControlFlow::Break(());
            }
            *budget -= 1;
            if latest.is_obsolete(self.revision) {
                obsolete.push(key.to_vec());
                removed.push(latest.at);
            }
            ControlFlow::Continue(())
        });
        for key in obsolete {
            index.newest.remove(&key);
        }
        next
    }
}
