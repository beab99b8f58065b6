//! Checks the shape and the statistics of the tree of keys.

use super::{KeyTree, KeyTreeNode, Subtree};
use crate::tuning;

impl KeyTree {
    /// Describes the first node that breaks an invariant, if there is one.
    pub(in crate::state::kv) fn recount(&self) -> Result<(), String> {
        let checked = self.root.check((&[], None), true).map(drop);
        checked.map_err(|problem| format!("a node of the key index {problem}"))
    }
}

impl Subtree {
    /// Returns the height of the subtree, whose keys must be at least `start` and below `end`.
    fn check(&self, (start, end): (&[u8], Option<&[u8]>), is_root: bool) -> Result<usize, String> {
        let (stats, sum) = (self.stats, self.node.sum());
        // A revision that is too high only keeps a read from skipping the node.
        if (stats.live, stats.tombstones) != (sum.live, sum.tombstones)
            || stats.last_changed < sum.last_changed
        {
            return Err(format!("has {stats:?}, but a recount gives {sum:?}"));
        }
        let (keys, max_len, children) = match &*self.node {
            KeyTreeNode::Leaf { keys, .. } => (keys, tuning::tree_leaf_keys(), &[][..]),
            KeyTreeNode::Branch {
                separators,
                children,
            } => (separators, tuning::tree_branch_children(), &children[..]),
        };
        let len = self.node.len();
        // A root with a single child is replaced by that child.
        let min_len = match (is_root, children) {
            (true, []) => 0,
            (true, _) => 2,
            (false, _) => 1,
        };
        if keys.len() != len || !(min_len..=max_len).contains(&len) {
            return Err(format!("has {} keys for {len} items", keys.len()));
        }
        // The separator of a branch's first child is not used.
        let used = (usize::from(!children.is_empty())..len).map(|index| keys.get(index));
        if !used.clone().chain(end).is_sorted_by(|a, b| a < b) || used.clone().any(|it| it < start)
        {
            return Err("has keys that are out of order".to_owned());
        }
        let starts = [start].into_iter().chain(used.clone());
        let bounds = starts.zip(used.map(Some).chain([end]));
        let mut height = None;
        for (child, bounds) in children.iter().zip(bounds) {
            let below = child.check(bounds, false)?;
            if *height.get_or_insert(below) != below {
                return Err("has children of different heights".to_owned());
            }
        }
        Ok(1 + height.unwrap_or(0))
    }
}
