//! The compaction sweep: an incremental scan that removes the key versions that a compaction has made obsolete from the
//! index. It runs in bounded steps between log entries.
//!
//! A sweep changes nothing that a read, a watch or a hash can observe, so every member runs it at its own pace. A
//! tombstone is removed after the versions that it hides, because they would otherwise reappear.

use super::index::KvIndex;
use crate::state::record::KvRevision;
use std::ops::{Bound, ControlFlow};

/// Progress of an incremental scan (a sweep) that removes compacted key versions from the index.
#[derive(Debug)]
pub(crate) struct CompactionSweep {
    /// Revision of the compaction that this sweep cleans up after. The sweep removes the key versions that this
    /// compaction made obsolete. A later compaction needs a new sweep.
    revision: i64,
    /// Value of the counter [`KvIndex::moved_tombstones`] at the start of this sweep (a background scan that removes
    /// compacted key versions).
    ///
    /// The counter rises when a deleted key is created again. The key's tombstone then moves to the list of superseded
    /// versions, which the sweep may have scanned already. If the counter has changed, the sweep therefore scans that
    /// list again.
    moved_tombstones: u64,
    position: CompactionSweepPosition,
}

#[derive(Debug)]
enum CompactionSweepPosition {
    /// The sweep is going through the versions that large deletions have superseded. The field is the position in the
    /// oldest deletion's list at which it resumes.
    BulkDeleted(usize),
    /// The sweep is scanning the key versions that are no longer the latest of their key. The field is the position at
    /// which the scan resumes.
    Older(Bound<(u64, KvRevision)>),
    /// The sweep is scanning the latest version of each key, looking for obsolete tombstones. The field is the key at
    /// which the scan resumes.
    Newest(Vec<u8>),
    /// The sweep is scanning the superseded key versions for a second time, to find tombstones that the first scan
    /// missed. A tombstone is missed if it became a superseded version after the first scan, because its key was
    /// created again. The field is the position at which the second scan resumes.
    Moved(Bound<(u64, KvRevision)>),
    Done,
}

impl CompactionSweep {
    pub(in crate::state) fn new(index: &KvIndex) -> CompactionSweep {
        CompactionSweep {
            revision: index.compact_revision,
            moved_tombstones: index.moved_tombstones,
            position: CompactionSweepPosition::BulkDeleted(0),
        }
    }

    /// Returns the revision of the compaction that this sweep cleans up after. The sweep removes the key versions that
    /// this compaction made obsolete.
    pub(crate) fn revision(&self) -> i64 {
        self.revision
    }

    /// Whether this compaction sweep has finished. It has then removed from the key index every key version that the
    /// compaction at [`CompactionSweep::revision`] made obsolete.
    pub(crate) fn is_done(&self) -> bool {
        matches!(self.position, CompactionSweepPosition::Done)
    }

    /// Runs one step of the sweep, which removes compacted key versions from `index`. The step examines at most
    /// `budget` versions, and it reduces `budget` by the number that it examined. Returns the revisions of the removed
    /// versions.
    pub(in crate::state) fn step(
        &mut self,
        index: &mut KvIndex,
        budget: &mut usize,
    ) -> Vec<KvRevision> {
        let (mut removed, initial_budget) = (Vec::new(), *budget);
        while *budget > 0 {
            self.position = match &self.position {
                CompactionSweepPosition::BulkDeleted(start) => {
                    let (bulk, before) = (&mut index.bulk_deleted, removed.len());
                    let next = bulk.remove_obsolete(self.revision, *start, *budget, &mut removed);
                    *budget -= removed.len() - before;
                    next.map_or(
                        CompactionSweepPosition::Older(Bound::Unbounded),
                        CompactionSweepPosition::BulkDeleted,
                    )
                }
                CompactionSweepPosition::Older(from) => {
                    self.sweep_older(index, *from, budget, &mut removed).map_or(
                        CompactionSweepPosition::Newest(Vec::new()),
                        CompactionSweepPosition::Older,
                    )
                }
                CompactionSweepPosition::Newest(from) => {
                    match self.sweep_newest(index, from, budget, &mut removed) {
                        Some(next) => CompactionSweepPosition::Newest(next),
                        None if index.moved_tombstones == self.moved_tombstones => {
                            CompactionSweepPosition::Done
                        }
                        None => CompactionSweepPosition::Moved(Bound::Unbounded),
                    }
                }
                CompactionSweepPosition::Moved(from) => {
                    self.sweep_older(index, *from, budget, &mut removed).map_or(
                        CompactionSweepPosition::Done,
                        CompactionSweepPosition::Moved,
                    )
                }
                CompactionSweepPosition::Done => break,
            };
        }
        assert!(
            removed.len() <= initial_budget - *budget,
            "each removed version must count against the step's budget"
        );
        removed
    }

    /// Scans the key versions that are not the latest of their key, and removes those that the compaction has made
    /// obsolete. The scan starts at `from` and examines at most `budget` versions. Returns the position at which to
    /// resume, or `None` if the scan is complete.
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

    /// Scans the latest version of each key, and removes the key if that version is a tombstone that the compaction has
    /// made obsolete. The scan starts at the key `from` and examines at most `budget` versions. Returns the key at
    /// which to resume, or `None` if the scan is complete.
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
