//! Bulk loading, which builds a tree from the leaves upwards without copying or splitting any node.

use super::keys::ConcatenatedKeys;
use super::{KeyTree, KeyTreeNode, Subtree};
use crate::state::kv::version::LatestKeyVersion;
use crate::tuning;

impl KeyTree {
    /// Builds a tree from keys that are sorted and distinct.
    pub(in crate::state::kv) fn from_sorted<'k>(
        keys: impl Iterator<Item = (&'k [u8], LatestKeyVersion)>,
    ) -> KeyTree {
        let mut nodes = build_level(keys, tuning::tree_leaf_keys(), |keys, latest| {
            KeyTreeNode::Leaf { keys, latest }
        });
        while nodes.len() > 1 {
            nodes = build_level(
                nodes.into_iter(),
                tuning::tree_branch_children(),
                |separators, children| KeyTreeNode::Branch {
                    separators,
                    children,
                },
            );
        }
        let root = nodes.pop().map(|(_, root)| root).unwrap_or_default();
        KeyTree { root }
    }
}

/// Builds one level of the tree by packing `items` into nodes. Each node gets at most `most` items. Returns the nodes,
/// each paired with its first key.
fn build_level<'k, T>(
    items: impl Iterator<Item = (&'k [u8], T)>,
    most: usize,
    node: impl Fn(ConcatenatedKeys, Vec<T>) -> KeyTreeNode,
) -> Vec<(&'k [u8], Subtree)> {
    let mut items = items.peekable();
    let mut nodes = Vec::new();
    while let Some(&(first, _)) = items.peek() {
        let (mut keys, mut packed) = (Vec::with_capacity(most), Vec::with_capacity(most));
        let mut bytes = 0;
        // A node always takes two items, however long their keys are, so that each level is smaller than the one below
        // it.
        while keys.len() < most
            && let Some((key, item)) = items
                .next_if(|(key, _)| keys.len() < 2 || bytes + key.len() <= tuning::tree_key_bytes())
        {
            bytes += key.len();
            keys.push(key);
            packed.push(item);
        }
        packed.shrink_to_fit();
        nodes.push((
            first,
            Subtree::new(node(ConcatenatedKeys::new(&keys), packed)),
        ));
    }
    nodes
}
