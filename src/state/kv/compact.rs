//! Applies a compaction log entry, after which older revisions can no longer be read. The obsolete key versions stay in
//! the index and the store until a background [`CompactionSweep`](super::CompactionSweep) removes them.

use super::super::effects::ApplyEffects;
use super::super::outcome::{ApplyError, StoreWrite};
use super::super::version::Version;
use super::index::KvIndex;
use crate::planted::{Bug, planted};

/// Compacts the key history, so that `revision` becomes the oldest readable revision.
///
/// As in etcd, a compaction at revision 0 succeeds if there has been no compaction before, and it removes nothing.
/// Repeating that compaction fails.
///
/// # Errors
/// Returns [`ApplyError::Compacted`] if `revision` is not above the compacted revision, and
/// [`ApplyError::FutureRevision`] if it does not exist yet.
pub(in crate::state) fn compact(
    index: &mut KvIndex,
    revision: i64,
    cluster: Version,
    effects: &mut ApplyEffects,
) -> Result<(), ApplyError> {
    if revision <= index.compact_revision {
        return Err(ApplyError::Compacted);
    }
    if revision > index.revision {
        return Err(ApplyError::FutureRevision);
    }
    // A skipped revision must never become the oldest readable one. Only releases before 0.10.0 propose one.
    let revision = index.skips.end_of(revision).unwrap_or(revision);
    if cluster >= Version::V0_4 && !planted(Bug::CompactionInOneStep) {
        index.compact_revision = revision;
        return Ok(());
    }
    // Members before 0.4 remove all obsolete versions while applying the entry, and the digest covers the removals, so
    // all members must remove the same ones. A watch may start at `revision` and needs its tombstones, but members
    // before 0.3 remove those too.
    let last = if cluster >= Version::V0_3 {
        revision - 1
    } else {
        revision
    };
    let removed = index.compact_in_one_step(revision, last);
    effects
        .writes
        .extend(removed.into_iter().map(StoreWrite::KvGone));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::lease::LeaseTable;
    use crate::state::{KvRecord, KvRevision};

    /// Runs two compactions at the cluster version `cluster`, and returns the revisions that remain after each. The
    /// only key was put at revision 2 and deleted at revision 3. The compactions are at revisions 3 and 4.
    fn remaining_revisions(cluster: Version) -> [Vec<i64>; 2] {
        let records = [(2, false), (3, true)].map(|(main, tombstone)| {
            let record = KvRecord {
                key: "a".into(),
                tombstone,
                ..KvRecord::default()
            };
            (KvRevision { main, sub: 0 }, record)
        });
        let mut index = KvIndex::restore(4, -1, LeaseTable::default(), records.into());
        [3, 4].map(|revision| {
            compact(&mut index, revision, cluster, &mut ApplyEffects::default()).unwrap();
            index.records().keys().map(|at| at.main).collect()
        })
    }

    #[test]
    fn tombstone_at_the_compaction_revision_is_kept_until_the_next_compaction() {
        for cluster in [Version::V0_3, Version::CURRENT] {
            assert_eq!(remaining_revisions(cluster), [vec![3], vec![]]);
        }
    }

    #[test]
    fn compaction_at_cluster_version_0_2_also_removes_a_tombstone_at_the_compaction_revision() {
        assert!(remaining_revisions(Version::V0_2)[0].is_empty());
    }
}
