//! A union of key intervals, from which an interval can be removed again. Every operation takes logarithmic time, however
//! the intervals overlap.
//!
//! The set stores the keys at which intervals begin or end, each with the change in the number of intervals there. A key
//! is in the set if the sum of the changes up to it is positive. The boundaries form a treap whose priorities are hashes
//! of the keys, so equal sets have the same shape.

use crate::state::key_range::{KeyRange, KeyUpperBound};
use bytes::Bytes;
use std::cmp::Ordering;
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64;

/// A set of keys, stored as a union of key intervals. Cloning it is cheap, because clones share their data.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct RangeSet(Option<Arc<Boundary>>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Boundary {
    key: Bytes,
    priority: u64,
    /// Number of intervals that begin at `key`, minus the number that end there. It is never 0.
    change: i32,
    /// Sum of the changes in this subtree.
    total: i32,
    /// Lowest sum of this subtree's changes up to one of its boundaries.
    lowest: i32,
    /// Number of boundaries in this subtree.
    count: u32,
    before: RangeSet,
    after: RangeSet,
}

impl RangeSet {
    pub(super) fn boundary_count(&self) -> usize {
        self.0.as_ref().map_or(0, |root| root.count as usize)
    }

    /// Returns a number that only the clones of this set have, as long as it exists. It must decide nothing visible.
    pub(super) fn address(&self) -> usize {
        self.0.as_ref().map_or(0, |root| Arc::as_ptr(root).addr())
    }

    /// Adds `range` if `times` is 1. If it is -1, removes a range that was added.
    pub(super) fn add(&mut self, range: &KeyRange, times: i32) {
        if range.is_empty() {
            return;
        }
        self.add_change(&range.start, times);
        if let KeyUpperBound::Before(end) = &range.end {
            self.add_change(end, -times);
        }
    }

    /// Like [`RangeSet::add`], for all intervals of `other`. A union shares the data of the larger set.
    pub(super) fn add_all(&mut self, other: &RangeSet, times: i32) {
        if times == 1 && other.boundary_count() > self.boundary_count() {
            let smaller = std::mem::replace(self, other.clone());
            self.add_all(&smaller, 1);
        } else if let Some(root) = &other.0 {
            self.add_all(&root.before, times);
            self.add_change(&root.key, times * root.change);
            self.add_all(&root.after, times);
        }
    }

    /// If the set contains `key`, returns the first later key that it lacks.
    pub(super) fn end_of_interval_with(&self, key: &Bytes) -> Option<IntervalEnd<'_>> {
        let (mut tree, mut depth) = (self, 0);
        while let Some(node) = &tree.0 {
            tree = if node.key <= *key {
                depth += node.before.total() + node.change;
                &node.after
            } else {
                &node.before
            };
        }
        (depth > 0).then(|| {
            self.first_gap_after(key, 0)
                .map_or(IntervalEnd::Open, IntervalEnd::Before)
        })
    }

    /// `depth` is the sum of the changes before this subtree.
    fn first_gap_after(&self, key: &Bytes, depth: i32) -> Option<&Bytes> {
        let node = self.0.as_ref().filter(|node| depth + node.lowest <= 0)?;
        let depth_at_node = depth + node.before.total() + node.change;
        if node.key > *key {
            let gap = node.before.first_gap_after(key, depth);
            if let Some(gap) = gap.or((depth_at_node <= 0).then_some(&node.key)) {
                return Some(gap);
            }
        }
        node.after.first_gap_after(key, depth_at_node)
    }

    fn total(&self) -> i32 {
        self.0.as_ref().map_or(0, |root| root.total)
    }

    fn add_change(&mut self, key: &Bytes, change: i32) {
        let (before, earlier_change, after) = std::mem::take(self).split(key);
        let change = earlier_change + change;
        let boundary = (change != 0).then(|| {
            Arc::new(Boundary {
                key: key.clone(),
                priority: xxh3_64(key),
                change,
                total: change,
                lowest: change,
                count: 1,
                before: RangeSet(None),
                after: RangeSet(None),
            })
        });
        *self = before.join(RangeSet(boundary)).join(after);
    }

    /// Returns the boundaries before `key`, the change at `key`, and the boundaries after it.
    fn split(mut self, key: &Bytes) -> (RangeSet, i32, RangeSet) {
        let Some(node) = self.0.as_mut().map(Arc::make_mut) else {
            return Default::default();
        };
        let (before, after) = (
            std::mem::take(&mut node.before),
            std::mem::take(&mut node.after),
        );
        match key.cmp(&node.key) {
            Ordering::Equal => (before, node.change, after),
            Ordering::Less => {
                let (first, change, middle) = before.split(key);
                node.set_children(middle, after);
                (first, change, self)
            }
            Ordering::Greater => {
                let (middle, change, last) = after.split(key);
                node.set_children(before, middle);
                (self, change, last)
            }
        }
    }

    /// Appends the boundaries of `later`, which must follow all of these.
    fn join(mut self, mut later: RangeSet) -> RangeSet {
        let (Some(first), Some(second)) = (&mut self.0, &mut later.0) else {
            return RangeSet(self.0.or(later.0));
        };
        if first.priority >= second.priority {
            let root = Arc::make_mut(first);
            let (before, after) = (
                std::mem::take(&mut root.before),
                std::mem::take(&mut root.after),
            );
            root.set_children(before, after.join(later));
            self
        } else {
            let root = Arc::make_mut(second);
            let (before, after) = (
                std::mem::take(&mut root.before),
                std::mem::take(&mut root.after),
            );
            root.set_children(self.join(before), after);
            later
        }
    }
}

impl Boundary {
    fn set_children(&mut self, before: RangeSet, after: RangeSet) {
        let depth = before.total() + self.change;
        let lowest_before = before.0.as_ref().map_or(depth, |it| it.lowest);
        let lowest_after = after.0.as_ref().map_or(depth, |it| depth + it.lowest);
        let count = |tree: &RangeSet| tree.0.as_ref().map_or(0, |it| it.count);
        self.lowest = depth.min(lowest_before).min(lowest_after);
        self.total = depth + after.total();
        self.count = count(&before) + 1 + count(&after);
        (self.before, self.after) = (before, after);
    }
}

/// A borrowed [`KeyUpperBound`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum IntervalEnd<'a> {
    Before(&'a Bytes),
    Open,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::KeyAndRangeEnd;
    use crate::state::tests::small_keys::{range_contains, raw_ranges, sample_keys};
    use proptest::prelude::*;

    fn set_of(grants: &[KeyAndRangeEnd]) -> RangeSet {
        let mut set = RangeSet::default();
        grants
            .iter()
            .for_each(|grant| set.add(&grant.interval(), 1));
        set
    }

    fn ranges() -> impl Strategy<Value = Vec<KeyAndRangeEnd>> {
        proptest::collection::vec(proptest::sample::select(raw_ranges()), 0..8)
    }

    fn height(set: &RangeSet) -> usize {
        (set.0.as_ref()).map_or(0, |it| 1 + height(&it.before).max(height(&it.after)))
    }

    proptest! {
        #[test]
        fn interval_ends_at_the_first_missing_key(grants in ranges()) {
            let (set, mut keys) = (set_of(&grants), sample_keys());
            keys.sort();
            let is_granted = |key: &Bytes| grants.iter().any(|grant| range_contains(grant, key));
            for (at, key) in keys.iter().enumerate() {
                let missing = keys[at..].iter().find(|it| !is_granted(it));
                let expected = is_granted(key).then(|| missing.map_or(IntervalEnd::Open, IntervalEnd::Before));
                prop_assert_eq!(set.end_of_interval_with(key), expected, "{:?}", key);
            }
        }

        #[test]
        fn set_depends_only_on_the_intervals_that_it_still_has(kept in ranges(), removed in ranges()) {
            let mut set = set_of(&removed);
            kept.iter().rev().for_each(|grant| set.add(&grant.interval(), 1));
            let mut union = set_of(&kept);
            union.add_all(&set_of(&removed), 1);
            prop_assert_eq!(&set, &union);
            removed.iter().for_each(|grant| set.add(&grant.interval(), -1));
            union.add_all(&set_of(&removed), -1);
            prop_assert_eq!([set, union], [set_of(&kept), set_of(&kept)]);
        }
    }

    #[test]
    fn grants_in_the_order_of_their_keys_give_a_shallow_tree() {
        let grant = |number| KeyAndRangeEnd::single(&format!("/t/{number:05}").into());
        let set = set_of(&Vec::from_iter((0..5_000).map(grant)));
        assert_eq!(set.boundary_count(), 10_000);
        assert!(height(&set) < 45, "{}", height(&set));
    }
}
