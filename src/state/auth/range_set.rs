//! A set of keys stored as sorted, disjoint, non-adjacent intervals, used for the union of a user's permissions.
//! Insertion merges neighbours, so a single lookup tells whether a request is covered, even by grants of different
//! roles. There is no removal: another grant may still cover a revoked range, so the set is rebuilt instead.

use crate::state::key_range::{KeyRange, KeyUpperBound};
use bytes::Bytes;
use imbl::OrdMap;

/// A set of keys, stored as a union of key intervals. Cloning it is cheap, because clones share their data.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct RangeSet {
    /// Maps the start of each interval to its end. No two intervals overlap or are adjacent.
    intervals: OrdMap<IntervalStartKey, KeyUpperBound>,
}

/// The first key of an interval. A copy of the key's first bytes is stored directly in this struct, and those bytes are
/// usually enough to compare two keys. A search through thousands of intervals thus avoids a CPU cache miss at each
/// step.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct IntervalStartKey {
    /// The first 16 bytes of the key, read as one number. A shorter key is padded with zero bytes. If two keys have
    /// different numbers, comparing the numbers gives the order of the keys.
    head: u128,
    key: Bytes,
}

impl IntervalStartKey {
    fn new(key: &Bytes) -> IntervalStartKey {
        let mut head = [0; size_of::<u128>()];
        let len = key.len().min(head.len());
        head[..len].copy_from_slice(&key[..len]);
        IntervalStartKey {
            head: u128::from_be_bytes(head),
            key: key.clone(),
        }
    }
}

impl RangeSet {
    pub(super) fn interval_count(&self) -> usize {
        self.intervals.len()
    }

    /// Adds the keys of `range` to the set, and merges the intervals that `range` overlaps or adjoins. This takes
    /// amortised logarithmic time. One call may merge many intervals, but merging removes them, so the cost is paid
    /// only once per inserted interval.
    pub(super) fn insert(&mut self, range: KeyRange) {
        if range.is_empty() {
            return;
        }
        let KeyRange { start, mut end } = range;
        let mut start = IntervalStartKey::new(&start);
        if let Some((before, before_end)) = self.intervals.get_prev(&start)
            && before_end.reaches(&start.key)
        {
            if *before_end >= end {
                return;
            }
            start = before.clone();
        }
        while let Some((next, next_end)) = self.intervals.get_next(&start)
            && end.reaches(&next.key)
        {
            let (next, next_end) = (next.clone(), next_end.clone());
            self.intervals.remove(&next);
            end = end.max(next_end);
        }
        self.intervals.insert(start, end);
    }

    /// Whether the set contains every key of `range`. An empty range is covered only if the set contains its start key,
    /// as in etcd. This case matters because clients that compute their ranges sometimes request empty ones.
    pub(super) fn covers(&self, range: &KeyRange) -> bool {
        if range.is_empty() {
            return self.covers(&KeyRange::single(&range.start));
        }
        // Only the last interval that starts at or before the range can cover it, because a gap separates it from the
        // next one. If that interval ends before the range starts, it also fails the comparison of the ends.
        self.intervals
            .get_prev(&IntervalStartKey::new(&range.start))
            .is_some_and(|(_, end)| *end >= range.end)
    }

    /// Returns the end of the interval that contains `key`, if there is one.
    pub(super) fn end_of_interval_with(&self, key: &Bytes) -> Option<&KeyUpperBound> {
        let (_, end) = self.intervals.get_prev(&IntervalStartKey::new(key))?;
        end.is_above(key).then_some(end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::KeyAndRangeEnd;
    use crate::state::tests::small_keys::{range_contains, raw_ranges, sample_keys};
    use proptest::prelude::*;

    fn set_of(grants: &[KeyAndRangeEnd]) -> RangeSet {
        let mut set = RangeSet::default();
        for grant in grants {
            set.insert(grant.interval());
        }
        set
    }

    fn assert_canonical(set: &RangeSet) {
        let intervals: Vec<_> = set.intervals.iter().collect();
        for (start, end) in &intervals {
            assert!(end.is_above(&start.key), "empty interval in {set:?}");
        }
        for pair in intervals.windows(2) {
            let next = &pair[1].0.key;
            assert!(
                !pair[0].1.reaches(next),
                "adjacent intervals were not merged in {set:?}"
            );
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(256))]

        #[test]
        fn range_set_covers_a_range_only_if_no_key_of_the_range_is_missing(
            grants in proptest::collection::vec(proptest::sample::select(raw_ranges()), 0..6),
        ) {
            let set = set_of(&grants);
            assert_canonical(&set);
            let probes = sample_keys();
            let granted: Vec<bool> =
                probes.iter().map(|key| grants.iter().any(|grant| range_contains(grant, key))).collect();
            for query in raw_ranges() {
                let mut inside = probes.iter().zip(&granted).filter(|(key, _)| range_contains(&query, key)).peekable();
                let expected = match inside.peek() {
                    Some(_) => inside.all(|(_, granted)| *granted),
                    None => grants.iter().any(|grant| range_contains(grant, &query.key)),
                };
                prop_assert_eq!(set.covers(&query.interval()), expected, "{:?} in {:?}", query, set);
            }
        }

        #[test]
        fn permission_range_set_is_independent_of_grant_order(
            grants in proptest::collection::vec(proptest::sample::select(raw_ranges()), 0..8),
        ) {
            let mut reversed = grants.clone();
            reversed.reverse();
            prop_assert_eq!(set_of(&grants), set_of(&reversed));
        }
    }

    #[track_caller]
    fn check(
        grants: &[(&'static str, &'static str)],
        query: (&'static str, &'static str),
        covered: bool,
    ) {
        let raw = |(key, end): (&'static str, &'static str)| KeyAndRangeEnd {
            key: key.into(),
            range_end: end.into(),
        };
        let grants: Vec<KeyAndRangeEnd> = grants.iter().copied().map(raw).collect();
        assert_eq!(set_of(&grants).covers(&raw(query).interval()), covered);
    }

    #[test]
    fn range_set_handles_keys_at_interval_boundaries_correctly() {
        check(&[("a", "c")], ("a", ""), true);
        check(&[("a", "c")], ("c", ""), false);
        check(&[("a", "c")], ("b", "c"), true);
        check(&[("a", "c")], ("b", "c\0"), false);
        check(&[("a", "c"), ("c", "e")], ("a", "e"), true);
        check(&[("a", "c"), ("c\0", "e")], ("a", "e"), false);
        check(&[("a", "c"), ("c", ""), ("c\0", "e")], ("a", "e"), true);
        check(&[("a", "b"), ("c", "d")], ("a", "d"), false);
        check(&[("a", "")], ("a", "a\0"), true);
        check(&[("a", "")], ("a", "\0"), false);
        check(&[("a", "\0")], ("b", "\0"), true);
        check(&[("b", "\0")], ("a", "\0"), false);
        check(&[("\0", "\0")], ("\0", "\0"), true);
        check(&[("a", "\0")], ("b", "a"), true);
        check(&[("a", "c")], ("b", "b"), true);
        check(&[("a", "c")], ("c", "a"), false);
        check(&[], ("a", ""), false);
    }
}
