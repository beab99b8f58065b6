//! Lookups, range scans and range counts on the key tree.

use super::{Child, Latest, Node, Tree, child_of};
use crate::state::key_range::{KeyRange, UpperBound};
use std::ops::ControlFlow;

/// Bounds of a scan: inclusive start and exclusive end. `None` means unbounded.
#[derive(Clone, Copy, Debug, Default)]
struct Ends<'k> {
    start: Option<&'k [u8]>,
    end: Option<&'k [u8]>,
}

impl<'k> Ends<'k> {
    fn of(range: &'k KeyRange) -> Ends<'k> {
        Ends {
            start: Some(&range.start),
            end: match &range.end {
                UpperBound::Before(end) => Some(end),
                UpperBound::Open => None,
            },
        }
    }

    /// Returns the bounds for one of the scanned children `first` to `last`. The children in between are scanned
    /// completely.
    fn of_child(self, place: usize, first: usize, last: usize) -> Ends<'k> {
        Ends {
            start: self.start.filter(|_| place == first),
            end: self.end.filter(|_| place == last),
        }
    }
}

impl Tree {
    /// Returns the latest version of `key`, which may be a tombstone.
    pub(in crate::state) fn get(&self, key: &[u8]) -> Option<&Latest> {
        let mut node = &*self.root.node;
        loop {
            match node {
                Node::Leaf { keys, latest } => {
                    return keys.search(key).ok().map(|place| &latest[place]);
                }
                Node::Branch { from, children } => node = &children[child_of(from, key)].node,
            }
        }
    }

    /// Calls `visit` in order for each key of `range`, until `visit` breaks. The range must not be empty.
    pub(in crate::state) fn visit(
        &self,
        range: &KeyRange,
        mut visit: impl FnMut(&[u8], &Latest) -> ControlFlow<()>,
    ) {
        let _ = self.root.visit(Ends::of(range), &mut visit);
    }

    /// Calls `visit` for every key, in order.
    pub(in crate::state) fn visit_all(&self, mut visit: impl FnMut(&[u8], &Latest)) {
        let _ = self.root.visit(Ends::default(), &mut |key, latest| {
            visit(key, latest);
            ControlFlow::Continue(())
        });
    }

    /// Counts the keys of `range` that existed at `revision`. The range must not be empty. `was_alive` is called only
    /// for keys in leaves that have changed since `revision` or lie at an end of the range.
    pub(in crate::state) fn count(
        &self,
        range: &KeyRange,
        revision: i64,
        was_alive: &impl Fn(&Latest) -> bool,
    ) -> usize {
        self.root.count(Ends::of(range), revision, was_alive)
    }

    /// Returns the keys whose latest version is a tombstone written at or before `revision`.
    pub(in crate::state) fn gone_before(&self, revision: i64) -> Vec<(Box<[u8]>, Latest)> {
        let mut gone = Vec::new();
        self.root.collect_gone(revision, &mut gone);
        gone
    }

    /// Calls `visit` in order for the keys from `start` on, until `visit` breaks. Skips leaves that contain no
    /// tombstone.
    pub(in crate::state) fn visit_near_tombstones(
        &self,
        start: &[u8],
        mut visit: impl FnMut(&[u8], &Latest) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        self.root.visit_near_tombstones(Some(start), &mut visit)
    }
}

impl Child {
    fn visit(
        &self,
        ends: Ends<'_>,
        visit: &mut impl FnMut(&[u8], &Latest) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        match &*self.node {
            Node::Leaf { keys, latest } => {
                let (first, behind) = keys.places(ends);
                (first..behind).try_for_each(|place| visit(keys.get(place), &latest[place]))
            }
            Node::Branch { from, children } => {
                let (first, last) = (first_child(from, ends), last_child(from, ends));
                (first..=last).try_for_each(|place| {
                    children[place].visit(ends.of_child(place, first, last), visit)
                })
            }
        }
    }

    fn count(&self, ends: Ends<'_>, revision: i64, was_alive: &impl Fn(&Latest) -> bool) -> usize {
        if ends.start.is_none() && ends.end.is_none() && self.sum.changed <= revision {
            return self.sum.live;
        }
        match &*self.node {
            Node::Leaf { keys, latest } => {
                let (first, behind) = keys.places(ends);
                let within = latest[first..behind].iter();
                within.filter(|latest| was_alive(latest)).count()
            }
            Node::Branch { from, children } => {
                let (first, last) = (first_child(from, ends), last_child(from, ends));
                let of = |place: usize| {
                    let ends = ends.of_child(place, first, last);
                    children[place].count(ends, revision, was_alive)
                };
                (first..=last).map(of).sum()
            }
        }
    }

    fn visit_near_tombstones(
        &self,
        start: Option<&[u8]>,
        visit: &mut impl FnMut(&[u8], &Latest) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        if self.sum.gone == 0 {
            return ControlFlow::Continue(());
        }
        let ends = Ends { start, end: None };
        let Node::Branch { from, children } = &*self.node else {
            return self.visit(ends, visit);
        };
        let first = first_child(from, ends);
        (first..children.len()).try_for_each(|place| {
            children[place].visit_near_tombstones(start.filter(|_| place == first), visit)
        })
    }

    fn collect_gone(&self, revision: i64, gone: &mut Vec<(Box<[u8]>, Latest)>) {
        if self.sum.gone == 0 {
            return;
        }
        match &*self.node {
            Node::Leaf { keys, latest } => {
                for (place, latest) in latest.iter().enumerate() {
                    if latest.version.tombstone && latest.at.main <= revision {
                        gone.push((keys.get(place).into(), *latest));
                    }
                }
            }
            Node::Branch { children, .. } => {
                for child in children {
                    child.collect_gone(revision, gone);
                }
            }
        }
    }
}

impl super::Keys {
    /// Returns the start and exclusive end index of the keys within the bounds.
    fn places(&self, ends: Ends<'_>) -> (usize, usize) {
        let place = |key| self.search(key).unwrap_or_else(|place| place);
        let first = ends.start.map_or(0, place);
        (first, ends.end.map_or(self.len(), place).max(first))
    }
}

fn first_child(from: &super::Keys, ends: Ends<'_>) -> usize {
    ends.start.map_or(0, |start| child_of(from, start))
}

fn last_child(from: &super::Keys, ends: Ends<'_>) -> usize {
    ends.end
        .map_or(from.len().saturating_sub(1), |end| child_of(from, end))
}
