//! An interval tree that finds the watches whose key range contains a key.

use crate::state::{KeyAndRangeEnd, KeyRange, KeyUpperBound};
use bytes::Bytes;
use std::cmp::Ordering;

/// The key ranges of watches, in an AVL tree that is ordered by the start of the range and the id of the watch. An
/// update takes O(log n) time, and a lookup at most that for each match.
#[derive(Default)]
pub(super) struct RangeIndex(Option<Box<RangeNode>>);

struct RangeNode {
    range: KeyRange,
    watch: u64,
    /// The smaller and the greater entries.
    children: [RangeIndex; 2],
    height: u8,
    /// Highest end of all ranges in this subtree.
    highest_end: KeyUpperBound,
}

impl RangeIndex {
    /// Adds a watch. Does nothing if the index has it already.
    pub(super) fn insert(&mut self, range: &KeyAndRangeEnd, watch: u64) {
        let Some(node) = &mut self.0 else {
            let range = range.interval();
            self.0 = Some(Box::new(RangeNode {
                highest_end: range.end.clone(),
                range,
                watch,
                children: Default::default(),
                height: 1,
            }));
            return;
        };
        if let Some(side) = node.side_of(&range.key, watch) {
            node.children[side].insert(range, watch);
            self.rebalance();
        }
    }

    /// Removes a watch. Does nothing if the index lacks it.
    pub(super) fn remove(&mut self, range: &KeyAndRangeEnd, watch: u64) {
        let Some(node) = &mut self.0 else { return };
        if let Some(side) = node.side_of(&range.key, watch) {
            node.children[side].remove(range, watch);
        } else if let Some(successor) = node.children[1].pop_first() {
            (node.range, node.watch) = (successor.range, successor.watch);
        } else {
            self.0 = node.children[0].0.take();
        }
        self.rebalance();
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Appends the watches whose range contains `key` to `found`.
    pub(super) fn find(&self, key: &Bytes, found: &mut Vec<u64>) {
        let mut subtree = self;
        while let Some(node) = subtree
            .0
            .as_ref()
            .filter(|node| node.highest_end.is_above(key))
        {
            node.children[0].find(key, found);
            if node.range.start > *key {
                return;
            }
            found.extend(node.range.end.is_above(key).then_some(node.watch));
            subtree = &node.children[1];
        }
    }

    /// Asserts the order, balance and summary of every node, and appends the start and watch of each to `entries`.
    pub(super) fn assert_consistent<'a>(&'a self, entries: &mut Vec<(&'a Bytes, u64)>) {
        let Some(node) = &self.0 else { return };
        node.children[0].assert_consistent(entries);
        let entry = (&node.range.start, node.watch);
        assert!(entries.last() < Some(&entry), "the ranges must be sorted");
        entries.push(entry);
        node.children[1].assert_consistent(entries);
        let [left, right] = node.children.each_ref().map(RangeIndex::height);
        assert!(
            left.abs_diff(right) <= 1 && node.height == 1 + left.max(right),
            "the tree of ranges must be balanced"
        );
        let children = node.children.iter().filter_map(|child| child.0.as_deref());
        let ends = children.map(|child| &child.highest_end);
        assert!(
            ends.chain([&node.range.end]).max() == Some(&node.highest_end),
            "a node must know the highest end of its ranges"
        );
    }

    fn pop_first(&mut self) -> Option<Box<RangeNode>> {
        if let Some(first) = self.0.as_mut()?.children[0].pop_first() {
            self.rebalance();
            return Some(first);
        }
        let mut first = self.0.take()?;
        self.0 = first.children[1].0.take();
        Some(first)
    }

    fn height(&self) -> u8 {
        self.0.as_ref().map_or(0, |node| node.height)
    }

    /// Restores the invariants of the root after one of its children has changed by one entry.
    fn rebalance(&mut self) {
        let Some(node) = &mut self.0 else { return };
        let heights = node.children.each_ref().map(RangeIndex::height);
        if heights[0].abs_diff(heights[1]) <= 1 {
            return node.update();
        }
        let high = usize::from(heights[1] > heights[0]);
        let child = &mut node.children[high];
        let leans_inwards =
            |child: &RangeNode| child.children[1 - high].height() > child.children[high].height();
        if child.0.as_deref().is_some_and(leans_inwards) {
            child.rotate(1 - high);
        }
        self.rotate(high);
    }

    /// Makes the child on `side` the root.
    fn rotate(&mut self, side: usize) {
        const HIGHER: &str = "the higher side of a node is not empty";
        let mut root = self.0.take().expect(HIGHER);
        let mut child = root.children[side].0.take().expect(HIGHER);
        root.children[side].0 = child.children[1 - side].0.take();
        root.update();
        child.children[1 - side].0 = Some(root);
        child.update();
        self.0 = Some(child);
    }
}

impl RangeNode {
    /// Returns the index of the child to which an entry belongs, or `None` if it is this node's entry.
    fn side_of(&self, start: &Bytes, watch: u64) -> Option<usize> {
        match (start, watch).cmp(&(&self.range.start, self.watch)) {
            Ordering::Less => Some(0),
            Ordering::Equal => None,
            Ordering::Greater => Some(1),
        }
    }

    fn update(&mut self) {
        self.height = 1 + self.children[0].height().max(self.children[1].height());
        let children = self.children.iter().filter_map(|child| child.0.as_deref());
        let highest = children.fold(&self.range.end, |end, child| end.max(&child.highest_end));
        self.highest_end = highest.clone();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    fn key() -> impl Strategy<Value = Bytes> {
        prop::collection::vec(0_u8..4, 0..3).prop_map(Bytes::from)
    }

    fn is_balanced(index: &RangeIndex) -> bool {
        index.0.as_ref().is_none_or(|node| {
            let [left, right] = &node.children;
            left.height().abs_diff(right.height()) <= 1
                && node.height == 1 + left.height().max(right.height())
                && node.children.iter().all(is_balanced)
        })
    }

    proptest! {
        /// Each step removes its watch if the index has it, and adds it otherwise.
        #[test]
        fn index_stays_balanced_and_finds_what_a_scan_finds(
            steps in prop::collection::vec((0_u64..64, key(), key(), key()), 0..200),
        ) {
            let (mut index, mut all) = (RangeIndex::default(), BTreeMap::new());
            for (watch, key, range_end, changed) in steps {
                match all.remove(&watch) {
                    Some(range) => index.remove(&range, watch),
                    None => index.insert(all.entry(watch).or_insert(KeyAndRangeEnd { key, range_end }), watch),
                }
                let mut found = Vec::new();
                index.find(&changed, &mut found);
                found.sort_unstable();
                let scanned = all.iter().filter(|(_, range)| range.contains(&changed));
                prop_assert_eq!(found, scanned.map(|(watch, _)| *watch).collect::<Vec<_>>());
                prop_assert!(is_balanced(&index));
            }
        }
    }
}
