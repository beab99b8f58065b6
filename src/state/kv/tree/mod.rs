//! A copy-on-write B+ tree that holds the latest version of every key. Each node stores the number of live keys below
//! it and the revision of their last change, so a range can be counted without visiting each key.

mod bulk;
mod check;
mod keys;
mod update;
mod walk;

use super::version::LatestKeyVersion;
use crate::tuning;
use keys::ConcatenatedKeys;
use std::sync::Arc;

/// B+ tree that maps each key to its latest version. Cloning it is cheap, because clones share their nodes.
#[derive(Clone, Debug, Default)]
pub(super) struct KeyTree {
    root: Subtree,
}

/// A tree node with statistics about all keys below it.
#[derive(Clone, Debug, Default)]
struct Subtree {
    node: Arc<KeyTreeNode>,
    stats: SubtreeStats,
}

#[derive(Clone, Debug)]
enum KeyTreeNode {
    Leaf {
        keys: ConcatenatedKeys,
        latest: Vec<LatestKeyVersion>,
    },
    Branch {
        /// One separator key for each child, used to find the child that holds a key. A child's separator is less than
        /// or equal to the child's first key. It is also greater than every key of the previous child. The separator of
        /// the first child is never used.
        separators: ConcatenatedKeys,
        children: Vec<Subtree>,
    },
}

impl Default for KeyTreeNode {
    fn default() -> KeyTreeNode {
        KeyTreeNode::Leaf {
            keys: ConcatenatedKeys::default(),
            latest: Vec::new(),
        }
    }
}

/// Aggregate statistics of the keys in a subtree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct SubtreeStats {
    live: usize,
    /// Number of keys whose latest version is a tombstone.
    tombstones: usize,
    /// Highest revision at which any key in the subtree changed.
    last_changed: i64,
}

impl SubtreeStats {
    fn combine(self, other: SubtreeStats) -> SubtreeStats {
        SubtreeStats {
            live: self.live + other.live,
            tombstones: self.tombstones + other.tombstones,
            last_changed: self.last_changed.max(other.last_changed),
        }
    }

    /// Returns the subtree's statistics, updated for a write of one key. `new` is the key's new latest version.
    /// `previous` is the version that `new` replaces, or `None` if the key is new.
    fn replace_version(
        self,
        new: &LatestKeyVersion,
        previous: Option<&LatestKeyVersion>,
    ) -> SubtreeStats {
        let previous = previous.map(SubtreeStats::of).unwrap_or_default();
        let stats = self.combine(SubtreeStats::of(new));
        SubtreeStats {
            live: stats.live - previous.live,
            tombstones: stats.tombstones - previous.tombstones,
            last_changed: stats.last_changed,
        }
    }

    fn of(latest: &LatestKeyVersion) -> SubtreeStats {
        let is_tombstone = latest.version.tombstone;
        SubtreeStats {
            live: usize::from(!is_tombstone),
            tombstones: usize::from(is_tombstone),
            last_changed: latest.at.main,
        }
    }
}

impl KeyTree {
    pub(super) fn live_count(&self) -> usize {
        self.root.stats.live
    }

    /// Sets the latest version of `key`, and returns the version that it replaces. If the key is already in the tree,
    /// it keeps its numeric id.
    pub(super) fn insert(
        &mut self,
        key: &[u8],
        latest: LatestKeyVersion,
    ) -> Option<LatestKeyVersion> {
        let (previous, split) = self.root.insert(key, latest);
        if let Some((separator, right)) = split {
            let left = std::mem::take(&mut self.root);
            let first = ConcatenatedKeys::default().replaced(0..0, Some(&[]));
            self.root = Subtree::new(KeyTreeNode::Branch {
                separators: first.replaced(1..1, Some(&separator)),
                children: vec![left, right],
            });
        }
        previous
    }

    pub(super) fn remove(&mut self, key: &[u8]) {
        self.root.remove(key);
        while let KeyTreeNode::Branch { children, .. } = &*self.root.node
            && children.len() <= 1
        {
            self.root = children.first().cloned().unwrap_or_default();
        }
    }
}

/// Result of an insertion into a tree node. It is `None` if the node did not have to be split. Otherwise it holds the
/// new right sibling, and the key that separates the two nodes.
type KeyTreeNodeSplit = Option<(Box<[u8]>, Subtree)>;

impl Subtree {
    fn new(node: KeyTreeNode) -> Subtree {
        let stats = node.sum();
        let node = Arc::new(node);
        Subtree { node, stats }
    }

    fn insert(
        &mut self,
        key: &[u8],
        new: LatestKeyVersion,
    ) -> (Option<LatestKeyVersion>, KeyTreeNodeSplit) {
        let node = Arc::make_mut(&mut self.node);
        let (previous, grown) = match node {
            KeyTreeNode::Leaf { keys, latest } => match keys.search(key) {
                Ok(index) => {
                    let id = latest[index].id;
                    let previous =
                        std::mem::replace(&mut latest[index], LatestKeyVersion { id, ..new });
                    (Some(previous), None)
                }
                Err(index) => {
                    *keys = keys.replaced(index..index, Some(key));
                    latest.reserve_exact(1);
                    latest.insert(index, new);
                    (None, Some(index))
                }
            },
            KeyTreeNode::Branch {
                separators,
                children,
            } => {
                let index = child_of(separators, key);
                let (previous, split) = children[index].insert(key, new);
                let grown = split.map(|(first, right)| {
                    let index = index + 1;
                    *separators = separators.replaced(index..index, Some(&first));
                    children.reserve_exact(1);
                    children.insert(index, right);
                    index
                });
                (previous, grown)
            }
        };
        let split = grown.and_then(|index| node.split(index));
        self.stats = match &split {
            Some(_) => node.sum(),
            None => self.stats.replace_version(&new, previous.as_ref()),
        };
        (previous, split)
    }

    fn remove(&mut self, key: &[u8]) {
        let node = Arc::make_mut(&mut self.node);
        match node {
            KeyTreeNode::Leaf { keys, latest } => {
                if let Ok(index) = keys.search(key) {
                    *keys = keys.replaced(index..index + 1, None);
                    latest.remove(index);
                }
            }
            KeyTreeNode::Branch {
                separators,
                children,
            } => {
                let index = child_of(separators, key);
                children[index].remove(key);
                if children[index].node.len() == 0 {
                    *separators = separators.replaced(index..index + 1, None);
                    children.remove(index);
                } else {
                    let left = index.min(children.len().saturating_sub(2));
                    merge_siblings(separators, children, left);
                }
            }
        }
        self.stats = node.sum();
    }
}

/// Merges the two child nodes at the indices `left` and `left + 1` into one node, if together they have few
/// items. The items are keys in a leaf and children in a branch.
fn merge_siblings(separators: &mut ConcatenatedKeys, children: &mut Vec<Subtree>, left: usize) {
    let Some(right) = children.get(left + 1) else {
        return;
    };
    let items_max = tuning::tree_leaf_keys().min(tuning::tree_branch_children() / 2);
    if children[left].node.len() + right.node.len() > items_max {
        return;
    }
    let right = children.remove(left + 1);
    let first = separators.get(left + 1).to_owned();
    *separators = separators.replaced(left + 1..left + 2, None);
    let child = &mut children[left];
    child.stats = child.stats.combine(right.stats);
    match (Arc::make_mut(&mut child.node), &*right.node) {
        (
            KeyTreeNode::Leaf { keys, latest },
            KeyTreeNode::Leaf {
                keys: more,
                latest: newer,
            },
        ) => {
            *keys = keys.joined(more);
            latest.extend_from_slice(newer);
        }
        (
            KeyTreeNode::Branch {
                separators,
                children,
            },
            KeyTreeNode::Branch {
                separators: more,
                children: others,
            },
        ) => {
            *separators = separators.joined(&more.replaced(0..1, Some(&first)));
            children.extend_from_slice(others);
        }
        _ => unreachable!("all leaves are at the same depth"),
    }
}

impl KeyTreeNode {
    fn len(&self) -> usize {
        match self {
            KeyTreeNode::Leaf { latest, .. } => latest.len(),
            KeyTreeNode::Branch { children, .. } => children.len(),
        }
    }

    fn sum(&self) -> SubtreeStats {
        match self {
            KeyTreeNode::Leaf { latest, .. } => latest
                .iter()
                .map(SubtreeStats::of)
                .fold(SubtreeStats::default(), SubtreeStats::combine),
            KeyTreeNode::Branch { children, .. } => {
                let sums = children.iter().map(|child| child.stats);
                sums.fold(SubtreeStats::default(), SubtreeStats::combine)
            }
        }
    }

    /// Splits the node in two if an insertion has made it too large. `grown` is the index at which the new item was
    /// inserted.
    ///
    /// The node is normally split in half. If the new item is the last one, only that item moves to the new sibling.
    /// Keys that are inserted in ascending order thus fill their nodes completely.
    fn split(&mut self, grown: usize) -> KeyTreeNodeSplit {
        let len = self.len();
        // A branch keeps three children, however long their keys are. If every new child split it, every new key would
        // add a level to the tree.
        let (keys, min_len, max_len) = match self {
            KeyTreeNode::Leaf { keys, .. } => (keys, 1, tuning::tree_leaf_keys()),
            KeyTreeNode::Branch { separators, .. } => {
                (separators, 3, tuning::tree_branch_children())
            }
        };
        let is_long = len > min_len && keys.bytes() > tuning::tree_key_bytes();
        if len <= max_len && !is_long {
            return None;
        }
        let at = if grown + 1 == len { len - 1 } else { len / 2 };
        let first = keys.get(at).into();
        let tail = keys.replaced(0..at, None);
        *keys = keys.replaced(at..len, None);
        let right = match self {
            KeyTreeNode::Leaf { latest, .. } => KeyTreeNode::Leaf {
                keys: tail,
                latest: split_and_shrink(latest, at),
            },
            KeyTreeNode::Branch { children, .. } => KeyTreeNode::Branch {
                separators: tail,
                children: split_and_shrink(children, at),
            },
        };
        Some((first, Subtree::new(right)))
    }
}

/// Returns the index of the child whose subtree would contain `key`.
fn child_of(separators: &ConcatenatedKeys, key: &[u8]) -> usize {
    match separators.search(key) {
        Ok(index) => index,
        Err(index) => index.saturating_sub(1),
    }
}

/// Removes and returns the items from index `at` on, and frees the unused capacity of `list`.
fn split_and_shrink<T>(list: &mut Vec<T>, at: usize) -> Vec<T> {
    let tail = list.split_off(at);
    list.shrink_to_fit();
    tail
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::KvRevision;
    use crate::state::kv::version::KeyVersion;

    fn depth(tree: &Subtree) -> usize {
        match &*tree.node {
            KeyTreeNode::Leaf { .. } => 1,
            KeyTreeNode::Branch { children, .. } => 1 + depth(&children[0]),
        }
    }

    #[test]
    fn tree_of_long_keys_has_logarithmic_depth() {
        // The keys are ascending, scattered and descending.
        for stride in [1, 37, 255] {
            let mut tree = KeyTree::default();
            for number in 0..=u8::MAX {
                let key = vec![number.wrapping_mul(stride); tuning::tree_key_bytes() + 1];
                let (at, version) = (KvRevision::default(), KeyVersion::TOMBSTONE);
                tree.insert(
                    &key,
                    LatestKeyVersion {
                        at,
                        version,
                        id: Default::default(),
                    },
                );
            }
            assert!(depth(&tree.root) <= 9, "{stride}: {}", depth(&tree.root));
        }
    }
}
