//! Changes the latest versions of many keys in one pass, which visits each node once instead of once for every key.

use super::{KeyTree, KeyTreeNode, LatestKeyVersion, Subtree, child_of};
use bytes::Bytes;
use std::sync::Arc;

impl KeyTree {
    /// Calls `update` with each of `keys` and its latest version, in order. The keys must be live, sorted and distinct.
    ///
    /// # Panics
    /// Panics if one of the keys is not live.
    pub(in crate::state::kv) fn update_sorted(
        &mut self,
        keys: &[Bytes],
        mut update: impl FnMut(&Bytes, &mut LatestKeyVersion),
    ) {
        if !keys.is_empty() {
            self.root.update_sorted(keys, &mut update);
        }
    }
}

impl Subtree {
    fn update_sorted(
        &mut self,
        mut wanted: &[Bytes],
        update: &mut impl FnMut(&Bytes, &mut LatestKeyVersion),
    ) {
        let node = Arc::make_mut(&mut self.node);
        match node {
            KeyTreeNode::Leaf { latest, .. } if wanted.len() == latest.len() => {
                wanted
                    .iter()
                    .zip(latest)
                    .for_each(|(key, latest)| update(key, latest));
            }
            KeyTreeNode::Leaf { keys, latest } => {
                let mut indices = 0..keys.len();
                for key in wanted {
                    let index = indices.find(|index| keys.get(*index) == &key[..]);
                    update(key, &mut latest[index.expect("the key is in the tree")]);
                }
            }
            KeyTreeNode::Branch {
                separators,
                children,
            } => {
                while let Some(first) = wanted.first() {
                    let index = child_of(separators, first);
                    // Usually all live keys of the child are wanted, and one comparison confirms that.
                    let mut count = wanted.len().min(children[index].stats.live);
                    assert!(count > 0, "the key is live");
                    let is_in_child = |key: &Bytes| {
                        index + 1 == separators.len() || &key[..] < separators.get(index + 1)
                    };
                    if !is_in_child(&wanted[count - 1]) {
                        count = wanted[..count].partition_point(is_in_child);
                    }
                    children[index].update_sorted(&wanted[..count], update);
                    wanted = &wanted[count..];
                }
            }
        }
        self.stats = node.sum();
    }
}
