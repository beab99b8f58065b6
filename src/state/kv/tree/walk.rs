//! Lookups, range scans and range counts on the key tree.

use super::{KeyTree, KeyTreeNode, LatestKeyVersion, Subtree, child_of};
use crate::state::key_range::{KeyRange, KeyUpperBound};
use std::ops::ControlFlow;

/// Bounds of a scan: inclusive start and exclusive end. `None` means unbounded.
#[derive(Clone, Copy, Debug, Default)]
struct KeyScanBounds<'k> {
    start: Option<&'k [u8]>,
    end: Option<&'k [u8]>,
    /// The scan skips the subtrees that have not changed since this revision.
    since: i64,
    /// The scan skips the subtrees whose keys were all deleted by this revision.
    deleted_by: Option<i64>,
}

impl<'k> KeyScanBounds<'k> {
    fn of(range: &'k KeyRange) -> KeyScanBounds<'k> {
        KeyScanBounds {
            start: Some(&range.start),
            end: match &range.end {
                KeyUpperBound::Before(end) => Some(end),
                KeyUpperBound::Open => None,
            },
            ..KeyScanBounds::default()
        }
    }

    /// Returns the bounds for scanning one child of a branch node. The scan covers the children at the indices `first`
    /// to `last`, and `index` is the child in question. The start bound applies only to the first child, and the end
    /// bound applies only to the last child.
    fn of_child(self, index: usize, first: usize, last: usize) -> KeyScanBounds<'k> {
        KeyScanBounds {
            start: self.start.filter(|_| index == first),
            end: self.end.filter(|_| index == last),
            ..self
        }
    }
}

impl KeyTree {
    /// Returns the latest version of `key`, which may be a tombstone.
    pub(in crate::state) fn get(&self, key: &[u8]) -> Option<&LatestKeyVersion> {
        let mut node = &*self.root.node;
        loop {
            match node {
                KeyTreeNode::Leaf { keys, latest } => {
                    return keys.search(key).ok().map(|index| &latest[index]);
                }
                KeyTreeNode::Branch {
                    separators,
                    children,
                } => node = &children[child_of(separators, key)].node,
            }
        }
    }

    /// Calls `visit` for each key of `range` in order, until `visit` returns `Break`. It may leave out keys that were
    /// deleted by `revision`. The range must not be empty.
    pub(in crate::state) fn visit(
        &self,
        range: &KeyRange,
        revision: i64,
        mut visit: impl FnMut(&[u8], &LatestKeyVersion) -> ControlFlow<()>,
    ) {
        let bounds = KeyScanBounds {
            deleted_by: Some(revision),
            ..KeyScanBounds::of(range)
        };
        let _ = self.root.visit(bounds, &mut visit);
    }

    /// Like [`KeyTree::visit`], for the keys whose latest version is from the revision `since` or a later one.
    pub(in crate::state) fn visit_changed(
        &self,
        range: &KeyRange,
        since: i64,
        mut visit: impl FnMut(&[u8], &LatestKeyVersion) -> ControlFlow<()>,
    ) {
        let bounds = KeyScanBounds {
            since,
            ..KeyScanBounds::of(range)
        };
        let _ = self
            .root
            .visit(bounds, &mut |key, latest| match latest.at.main >= since {
                true => visit(key, latest),
                false => ControlFlow::Continue(()),
            });
    }

    /// Calls `visit` for every key, in order.
    pub(in crate::state) fn visit_all(&self, mut visit: impl FnMut(&[u8], &LatestKeyVersion)) {
        let _ = self
            .root
            .visit(KeyScanBounds::default(), &mut |key, latest| {
                visit(key, latest);
                ControlFlow::Continue(())
            });
    }

    /// Counts the keys of `range` that existed at `revision`. The range must not be empty.
    ///
    /// Most leaves are not scanned, because the tree stores their key counts. A leaf is scanned only if it has changed
    /// since `revision` or lies at either end of the range. For each key in such a leaf, the callback `was_alive` says
    /// whether the key existed at `revision`.
    pub(in crate::state) fn count(
        &self,
        range: &KeyRange,
        revision: i64,
        was_alive: &impl Fn(&LatestKeyVersion) -> bool,
    ) -> usize {
        self.root
            .count(KeyScanBounds::of(range), revision, was_alive)
    }

    /// Returns the keys whose latest version is a tombstone written at or before `revision`.
    pub(in crate::state) fn tombstones_up_to(
        &self,
        revision: i64,
    ) -> Vec<(Box<[u8]>, LatestKeyVersion)> {
        let mut tombstones = Vec::new();
        self.root.collect_tombstones(revision, &mut tombstones);
        tombstones
    }

    /// Calls `visit` for each key that shares a leaf with a tombstone, including the tombstones themselves. The keys
    /// are visited in order, beginning at `start`. The scan stops early if `visit` returns `Break`.
    pub(in crate::state) fn visit_near_tombstones(
        &self,
        start: &[u8],
        mut visit: impl FnMut(&[u8], &LatestKeyVersion) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        self.root.visit_near_tombstones(Some(start), &mut visit)
    }
}

impl Subtree {
    fn visit(
        &self,
        bounds: KeyScanBounds<'_>,
        visit: &mut impl FnMut(&[u8], &LatestKeyVersion) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        if self.stats.last_changed < bounds.since {
            return ControlFlow::Continue(());
        }
        if self.stats.live == 0 && Some(self.stats.last_changed) <= bounds.deleted_by {
            return ControlFlow::Continue(());
        }
        match &*self.node {
            KeyTreeNode::Leaf { keys, latest } => {
                let (first, past_last) = keys.index_range(bounds);
                (first..past_last).try_for_each(|index| visit(keys.get(index), &latest[index]))
            }
            KeyTreeNode::Branch {
                separators,
                children,
            } => {
                let (first, last) = (
                    first_child(separators, bounds),
                    last_child(separators, bounds),
                );
                (first..=last).try_for_each(|index| {
                    children[index].visit(bounds.of_child(index, first, last), visit)
                })
            }
        }
    }

    fn count(
        &self,
        bounds: KeyScanBounds<'_>,
        revision: i64,
        was_alive: &impl Fn(&LatestKeyVersion) -> bool,
    ) -> usize {
        if bounds.start.is_none() && bounds.end.is_none() && self.stats.last_changed <= revision {
            return self.stats.live;
        }
        match &*self.node {
            KeyTreeNode::Leaf { keys, latest } => {
                let (first, past_last) = keys.index_range(bounds);
                let within = latest[first..past_last].iter();
                within.filter(|latest| was_alive(latest)).count()
            }
            KeyTreeNode::Branch {
                separators,
                children,
            } => {
                let (first, last) = (
                    first_child(separators, bounds),
                    last_child(separators, bounds),
                );
                let of = |index: usize| {
                    let bounds = bounds.of_child(index, first, last);
                    children[index].count(bounds, revision, was_alive)
                };
                (first..=last).map(of).sum()
            }
        }
    }

    fn visit_near_tombstones(
        &self,
        start: Option<&[u8]>,
        visit: &mut impl FnMut(&[u8], &LatestKeyVersion) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        if self.stats.tombstones == 0 {
            return ControlFlow::Continue(());
        }
        let bounds = KeyScanBounds {
            start,
            ..KeyScanBounds::default()
        };
        let KeyTreeNode::Branch {
            separators,
            children,
        } = &*self.node
        else {
            return self.visit(bounds, visit);
        };
        let first = first_child(separators, bounds);
        (first..children.len()).try_for_each(|index| {
            children[index].visit_near_tombstones(start.filter(|_| index == first), visit)
        })
    }

    fn collect_tombstones(
        &self,
        revision: i64,
        tombstones: &mut Vec<(Box<[u8]>, LatestKeyVersion)>,
    ) {
        if self.stats.tombstones == 0 {
            return;
        }
        match &*self.node {
            KeyTreeNode::Leaf { keys, latest } => {
                for (index, latest) in latest.iter().enumerate() {
                    if latest.version.tombstone && latest.at.main <= revision {
                        tombstones.push((keys.get(index).into(), *latest));
                    }
                }
            }
            KeyTreeNode::Branch { children, .. } => {
                for child in children {
                    child.collect_tombstones(revision, tombstones);
                }
            }
        }
    }
}

impl super::ConcatenatedKeys {
    /// Returns the range of indices of the keys that lie within `bounds`, as `(start, end)`. The end is exclusive.
    fn index_range(&self, bounds: KeyScanBounds<'_>) -> (usize, usize) {
        let index = |key| self.search(key).unwrap_or_else(|index| index);
        let first = bounds.start.map_or(0, index);
        (first, bounds.end.map_or(self.len(), index).max(first))
    }
}

fn first_child(separators: &super::ConcatenatedKeys, bounds: KeyScanBounds<'_>) -> usize {
    bounds.start.map_or(0, |start| child_of(separators, start))
}

fn last_child(separators: &super::ConcatenatedKeys, bounds: KeyScanBounds<'_>) -> usize {
    bounds
        .end
        .map_or(separators.len().saturating_sub(1), |end| {
            child_of(separators, end)
        })
}
