//! A copy-on-write B+ tree that holds the latest version of every key. Each node stores the number of live keys below
//! it and the revision of their last change, so a range can be counted without visiting each key.

mod bulk;
mod keys;
mod walk;

use super::version::Latest;
use keys::Keys;
use std::sync::Arc;

/// Maximum number of keys in a leaf. A change copies one leaf and the branches above it.
const LEAF_MAX: usize = 64;

/// Maximum number of children of a branch. Copying a branch touches the memory of each child.
const BRANCH_MAX: usize = 32;

/// Maximum total size of a node's keys in bytes. A larger node is split, unless it has only one key.
const KEY_BYTES_MAX: usize = 16 << 10;

/// After a removal, a node is merged with its neighbour if together they have at most this many keys or children.
const JOINED_MAX: usize = BRANCH_MAX / 2;

/// B+ tree that maps each key to its latest version. Clones share structure.
#[derive(Clone, Debug, Default)]
pub(super) struct Tree {
    root: Child,
}

/// A tree node with statistics about all keys below it.
#[derive(Clone, Debug, Default)]
struct Child {
    node: Arc<Node>,
    sum: Sum,
}

#[derive(Clone, Debug)]
enum Node {
    Leaf {
        keys: Keys,
        latest: Vec<Latest>,
    },
    Branch {
        /// Separator key of each child. It is at most the child's first key and greater than all keys of the previous
        /// child. The separator of the first child is never used.
        from: Keys,
        children: Vec<Child>,
    },
}

impl Default for Node {
    fn default() -> Node {
        Node::Leaf {
            keys: Keys::default(),
            latest: Vec::new(),
        }
    }
}

/// Aggregate statistics of the keys in a subtree.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Sum {
    live: usize,
    /// Number of keys whose latest version is a tombstone.
    gone: usize,
    /// Highest revision at which any of the keys changed.
    changed: i64,
}

impl Sum {
    fn and(self, other: Sum) -> Sum {
        Sum {
            live: self.live + other.live,
            gone: self.gone + other.gone,
            changed: self.changed.max(other.changed),
        }
    }

    /// Returns the statistics after the version `new` has replaced the older version `previous`.
    fn with(self, new: &Latest, previous: Option<&Latest>) -> Sum {
        let previous = previous.map(Sum::of).unwrap_or_default();
        let sum = self.and(Sum::of(new));
        Sum {
            live: sum.live - previous.live,
            gone: sum.gone - previous.gone,
            changed: sum.changed,
        }
    }

    fn of(latest: &Latest) -> Sum {
        let is_gone = latest.version.tombstone;
        Sum {
            live: usize::from(!is_gone),
            gone: usize::from(is_gone),
            changed: latest.at.main,
        }
    }
}

impl Tree {
    /// Returns the number of live keys.
    pub(super) fn live(&self) -> usize {
        self.root.sum.live
    }

    /// Sets the latest version of `key` and returns the previous one. An existing key keeps its id.
    pub(super) fn insert(&mut self, key: &[u8], latest: Latest) -> Option<Latest> {
        let (previous, split) = self.root.insert(key, latest);
        if let Some((from, right)) = split {
            let left = std::mem::take(&mut self.root);
            let first = Keys::default().replaced(0..0, Some(&[]));
            self.root = Child::new(Node::Branch {
                from: first.replaced(1..1, Some(&from)),
                children: vec![left, right],
            });
        }
        previous
    }

    /// Removes a key from the tree.
    pub(super) fn remove(&mut self, key: &[u8]) {
        self.root.remove(key);
        while let Node::Branch { children, .. } = &*self.root.node
            && children.len() <= 1
        {
            self.root = children.first().cloned().unwrap_or_default();
        }
    }
}

/// Result of a possible node split: the new right sibling and its separator key.
type Split = Option<(Box<[u8]>, Child)>;

impl Child {
    fn new(node: Node) -> Child {
        let sum = node.sum();
        let node = Arc::new(node);
        Child { node, sum }
    }

    fn insert(&mut self, key: &[u8], new: Latest) -> (Option<Latest>, Split) {
        let node = Arc::make_mut(&mut self.node);
        let (previous, grown) = match node {
            Node::Leaf { keys, latest } => match keys.search(key) {
                Ok(place) => {
                    let id = latest[place].id;
                    let previous = std::mem::replace(&mut latest[place], Latest { id, ..new });
                    (Some(previous), None)
                }
                Err(place) => {
                    *keys = keys.replaced(place..place, Some(key));
                    latest.reserve_exact(1);
                    latest.insert(place, new);
                    (None, Some(place))
                }
            },
            Node::Branch { from, children } => {
                let place = child_of(from, key);
                let (previous, split) = children[place].insert(key, new);
                let grown = split.map(|(first, right)| {
                    let place = place + 1;
                    *from = from.replaced(place..place, Some(&first));
                    children.reserve_exact(1);
                    children.insert(place, right);
                    place
                });
                (previous, grown)
            }
        };
        let split = grown.and_then(|place| node.split(place));
        self.sum = match &split {
            Some(_) => node.sum(),
            None => self.sum.with(&new, previous.as_ref()),
        };
        (previous, split)
    }

    fn remove(&mut self, key: &[u8]) {
        let node = Arc::make_mut(&mut self.node);
        match node {
            Node::Leaf { keys, latest } => {
                if let Ok(place) = keys.search(key) {
                    *keys = keys.replaced(place..place + 1, None);
                    latest.remove(place);
                }
            }
            Node::Branch { from, children } => {
                let place = child_of(from, key);
                children[place].remove(key);
                if children[place].node.len() == 0 {
                    *from = from.replaced(place..place + 1, None);
                    children.remove(place);
                } else {
                    let left = place.min(children.len().saturating_sub(2));
                    join(from, children, left);
                }
            }
        }
        self.sum = node.sum();
    }
}

/// Merges the children at `left` and `left + 1` if they are small enough together.
fn join(from: &mut Keys, children: &mut Vec<Child>, left: usize) {
    let Some(right) = children.get(left + 1) else {
        return;
    };
    if children[left].node.len() + right.node.len() > JOINED_MAX {
        return;
    }
    let right = children.remove(left + 1);
    let first = from.get(left + 1).to_owned();
    *from = from.replaced(left + 1..left + 2, None);
    let child = &mut children[left];
    child.sum = child.sum.and(right.sum);
    match (Arc::make_mut(&mut child.node), &*right.node) {
        (
            Node::Leaf { keys, latest },
            Node::Leaf {
                keys: more,
                latest: newer,
            },
        ) => {
            *keys = keys.joined(more);
            latest.extend_from_slice(newer);
        }
        (
            Node::Branch { from, children },
            Node::Branch {
                from: more,
                children: others,
            },
        ) => {
            *from = from.joined(&more.replaced(0..1, Some(&first)));
            children.extend_from_slice(others);
        }
        _ => unreachable!("all leaves are equally deep"),
    }
}

impl Node {
    fn len(&self) -> usize {
        match self {
            Node::Leaf { latest, .. } => latest.len(),
            Node::Branch { children, .. } => children.len(),
        }
    }

    fn sum(&self) -> Sum {
        match self {
            Node::Leaf { latest, .. } => latest.iter().map(Sum::of).fold(Sum::default(), Sum::and),
            Node::Branch { children, .. } => {
                let sums = children.iter().map(|child| child.sum);
                sums.fold(Sum::default(), Sum::and)
            }
        }
    }

    /// Splits a node if an insertion at index `grown` has made it too large. It is normally split in half. After an
    /// insertion at the end, only the last item moves, so that sequential keys leave full nodes behind.
    fn split(&mut self, grown: usize) -> Split {
        let len = self.len();
        let (keys, most) = match self {
            Node::Leaf { keys, .. } => (keys, LEAF_MAX),
            Node::Branch { from, .. } => (from, BRANCH_MAX),
        };
        let is_long = len > 1 && keys.bytes() > KEY_BYTES_MAX;
        if len <= most && !is_long {
            return None;
        }
        let at = if grown + 1 == len { len - 1 } else { len / 2 };
        let first = keys.get(at).into();
        let behind = keys.replaced(0..at, None);
        *keys = keys.replaced(at..len, None);
        let right = match self {
            Node::Leaf { latest, .. } => Node::Leaf {
                keys: behind,
                latest: halved(latest, at),
            },
            Node::Branch { children, .. } => Node::Branch {
                from: behind,
                children: halved(children, at),
            },
        };
        Some((first, Child::new(right)))
    }
}

/// Returns the index of the child whose subtree would contain `key`.
fn child_of(from: &Keys, key: &[u8]) -> usize {
    match from.search(key) {
        Ok(place) => place,
        Err(place) => place.saturating_sub(1),
    }
}

/// Splits off the items from `at` on, and frees the unused capacity of `list`.
fn halved<T>(list: &mut Vec<T>, at: usize) -> Vec<T> {
    let behind = list.split_off(at);
    list.shrink_to_fit();
    behind
}
