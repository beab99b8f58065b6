//! The key versions that large deletions have superseded. Each deletion keeps them in one immutable list, because
//! inserting them one by one into the map of older versions would take a quarter of the deletion's time.

use super::version::LatestKeyVersion;
use crate::state::record::KvRevision;
use imbl::OrdMap;
use std::sync::Arc;

/// The superseded versions of all large deletions that have not been compacted. Clones share their data.
#[derive(Clone, Debug, Default)]
pub(super) struct BulkDeletedVersions {
    /// The lists, by the revision of their deletion's first tombstone.
    lists: OrdMap<KvRevision, Arc<VersionList>>,
}

#[derive(Debug)]
struct VersionList {
    versions: Vec<LatestKeyVersion>,
    /// The id of each key with its position in `versions`, sorted.
    positions: Vec<(u64, usize)>,
}

impl VersionList {
    fn get(&self, id: u64) -> Option<&LatestKeyVersion> {
        let found = self.positions.binary_search_by_key(&id, |(id, _)| *id);
        Some(&self.versions[self.positions[found.ok()?].1])
    }
}

impl BulkDeletedVersions {
    /// Adds the `versions` that a deletion at `deleted_at` has superseded. They must be from earlier revisions.
    pub(super) fn add(&mut self, deleted_at: KvRevision, versions: Vec<LatestKeyVersion>) {
        let mut positions: Vec<_> = versions.iter().map(|version| version.id).zip(0..).collect();
        positions.sort_unstable_by_key(|(id, _)| *id);
        let list = VersionList {
            versions,
            positions,
        };
        self.lists.insert(deleted_at, Arc::new(list));
    }

    pub(super) fn len(&self) -> usize {
        self.lists.values().map(|list| list.versions.len()).sum()
    }

    /// Returns the versions of the key `id` that were deleted after `revision`.
    pub(super) fn deleted_after(
        &self,
        id: u64,
        revision: i64,
    ) -> impl Iterator<Item = &LatestKeyVersion> {
        let after = KvRevision {
            main: revision,
            sub: i64::MAX,
        };
        self.lists
            .range(after..)
            .filter_map(move |(_, list)| list.get(id))
    }

    /// Goes through the oldest list if a compaction at `compacted` has made it obsolete, from the position `start` on.
    /// Adds the revisions of at most `limit` versions to `removed`, and drops the list once it has reached its end.
    ///
    /// Returns the position at which to continue, or `None` if no list is obsolete.
    pub(super) fn remove_obsolete(
        &mut self,
        compacted: i64,
        start: usize,
        limit: usize,
        removed: &mut Vec<KvRevision>,
    ) -> Option<usize> {
        let (deleted_at, list) = self
            .lists
            .get_min()
            .filter(|(at, _)| at.main <= compacted)?;
        let (deleted_at, remaining) = (*deleted_at, &list.versions[start..]);
        removed.extend(remaining.iter().take(limit).map(|version| version.at));
        if remaining.len() > limit {
            return Some(start + limit);
        }
        self.lists.remove(&deleted_at);
        Some(0)
    }
}
