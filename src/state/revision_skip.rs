//! The revisions that a restored or forced cluster skips. Clients may have seen revisions whose writes the recovery has lost. If the
//! new cluster used these numbers again, a watch or a cache would silently miss its writes.
//!
//! No record lists the skips, because a backup in etcd's format could not hold it. A skip is a gap in the key history that ends at
//! a round number, which a damaged history is unlikely to do.
//!
//! The raft term and the v2 index skip in the same way.

use std::sync::Arc;

/// Number of skipped revisions if the clock is behind. It exceeds the writes that a cluster makes after a backup of any use.
pub(crate) const SKIP_MIN: i64 = 1_000_000_000;

/// Every skip ends at a multiple of this number.
const SKIP_UNIT: i64 = 10_000;

/// Highest revision that a log entry can ask for.
const FLOOR_MAX: i64 = 1 << 53;

/// Returns the lowest revision at which a cluster that is recovered at `unix_nanos` may continue.
///
/// It grows by 100,000 a second, so a cluster also continues above one that was restored from the same backup before. Until 2050 it
/// has at most 14 digits, which a client in any language prints exactly.
pub(crate) fn revision_floor(unix_nanos: i64) -> i64 {
    const START_OF_2020: i64 = 1_577_836_800_000_000_000;
    (unix_nanos - START_OF_2020).max(0) / 10_000
}

/// Returns the revision at which a cluster continues after it has recovered `revision`.
pub(super) fn skip_end(revision: i64, floor: i64) -> i64 {
    // Unlike a fixed distance, the floor also differs between two recoveries of one revision.
    let lowest = match floor.min(FLOOR_MAX) {
        floor if floor > revision.max(SKIP_MIN) => floor,
        _ => revision + SKIP_MIN,
    };
    (lowest / SKIP_UNIT + 1) * SKIP_UNIT
}

/// Like [`skip_end`], for the raft term or the v2 index.
pub(crate) fn skip_counter(counter: u64, floor: i64) -> u64 {
    // No cluster reaches this limit, but a damaged backup can.
    let counter = counter.min(1 << 62).cast_signed();
    skip_end(counter, floor).unsigned_abs()
}

/// Whether a gap in the key history that ends with `revision` is a skip.
pub(crate) fn is_skip_end(revision: i64) -> bool {
    revision >= SKIP_MIN && revision % SKIP_UNIT == 0
}

/// The skips in a key history. Each has the last revision before it, and the revision at which the cluster continued.
#[derive(Clone, Debug, Default)]
pub(super) struct RevisionSkips(Arc<[(i64, i64)]>);

impl RevisionSkips {
    /// Finds the skips between the revisions `compacted` and `current`, given the ascending revisions of all changes.
    pub(super) fn find(
        compacted: i64,
        changes: impl Iterator<Item = i64>,
        current: i64,
    ) -> RevisionSkips {
        let (mut last, mut skips) = (compacted.max(1), Vec::new());
        for next in changes.chain([current + 1]) {
            if next - 1 > last && is_skip_end(next - 1) {
                skips.push((last, next - 1));
            }
            last = last.max(next);
        }
        RevisionSkips(skips.into())
    }

    /// Adds the skip from `current` to `end`. The result equals that of [`RevisionSkips::find`].
    pub(super) fn add(&mut self, compacted: i64, current: i64, end: i64) {
        let mut skips = self.0.to_vec();
        let adjacent = skips.pop_if(|(_, end)| *end == current && *end > compacted);
        skips.push((adjacent.map_or(current, |(last, _)| last), end));
        self.0 = skips.into();
    }

    /// Returns the revision that is `count` revisions before `newest`, not counting skipped ones.
    pub(super) fn count_back(&self, newest: i64, count: i64) -> i64 {
        let skips = self.0.iter().rev();
        skips.fold(newest.saturating_sub(count), |it, (last, end)| {
            match it < *end {
                true => it.saturating_sub(end - last - 1),
                false => it,
            }
        })
    }

    /// Returns the revision that `revision` would be if the skip that contains it had not happened. A client that subtracts
    /// from the current revision means that one.
    pub(super) fn close_gap(&self, revision: i64) -> i64 {
        let skips = self.0.iter().rev();
        skips.fold(revision, |it, (last, end)| {
            if *last < it && it < *end {
                it - (end - last)
            } else {
                it
            }
        })
    }

    /// If `revision` was skipped, returns the revision at which the cluster continued.
    pub(super) fn end_of(&self, revision: i64) -> Option<i64> {
        let mut skips = self.0.iter();
        let skip = skips.find(|(last, end)| *last < revision && revision < *end);
        skip.map(|(_, end)| *end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn later_recovery_of_the_same_revision_continues_higher() {
        let at = |seconds: i64| seconds * 1_000_000_000;
        let ends = [0, 1_800_000_000, 1_800_000_001].map(|it| skip_end(7, revision_floor(at(it))));
        assert_eq!(
            ends,
            [1_000_010_000, 22_216_320_010_000, 22_216_320_110_000]
        );
        assert!(ends.into_iter().all(is_skip_end));
        let again = [60, 61].map(|it| skip_end(ends[1], revision_floor(at(1_800_000_000 + it))));
        assert_eq!(again, [ends[1] + 6_000_000, ends[1] + 6_100_000]);
    }

    #[test]
    fn counting_back_leaves_out_skipped_revisions() {
        let skips = RevisionSkips([(3, 100), (101, 200)].into());
        let revisions = [0, 1, 2, 3, 4, 5].map(|count| skips.count_back(201, count));
        assert_eq!(revisions, [201, 200, 101, 100, 3, 2]);
    }

    #[test]
    fn skipped_revision_maps_to_the_one_that_it_would_be_without_the_skips() {
        let skips = RevisionSkips([(5, 100), (101, 200)].into());
        let revisions = [201, 200, 199, 198, 195, 101, 99, 5].map(|it| skips.close_gap(it));
        assert_eq!(revisions, [201, 200, 100, 4, 1, 101, 4, 5]);
    }

    #[test]
    fn added_skips_equal_those_that_a_restart_finds() {
        let first = skip_end(3, 0);
        for (compacted, changes) in [
            (-1, vec![2, 3]),
            (3, vec![3]),
            (first, vec![3]),
            (-1, vec![2, 3, first + 1]),
        ] {
            let current = first.max(changes[changes.len() - 1]);
            let find = |current| RevisionSkips::find(compacted, changes.iter().copied(), current);
            let (mut skips, second) = (find(current), skip_end(current, 0));
            skips.add(compacted, current, second);
            assert_eq!(skips.0, find(second).0, "{compacted} {changes:?}");
            assert_eq!(skips.end_of(second - 1), Some(second));
            assert_eq!([3, second].map(|it| skips.end_of(it)), [None; 2]);
        }
    }
}
