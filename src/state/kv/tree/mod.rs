//! The newest version of every key, in order of keys: a B+ tree whose clones share what has not changed since. Each node knows
//! how many live keys lie below it and when the last of them changed, so that a range is counted without a look at each of its keys.

mod bulk;
mod keys;
mod walk;

use super::version::Latest;
use keys::Keys;
use std::sync::Arc;

/// Most keys of a leaf. A change copies one leaf and the branches above it.
const LEAF_MAX: usize = 64;

/// Most children of a branch: each is one more place in memory to touch when it is copied.
const BRANCH_MAX: usize = 32;

/// A leaf whose keys are longer than this together is split as well, unless it has only one.
const KEY_BYTES_MAX: usize = 16 << 10;

/// A node that has lost keys, or children, is joined with its neighbour if both together have at most so many.
const JOINED_MAX: usize = BRANCH_MAX / 2;

/// Keys with their newest versions. Clones share structure.
#[derive(Clone, Debug, Default)]
pub(super) struct Tree {
    root: Child,
}

/// A node, and what is known of all that lies below it.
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
        /// For each child a key that none of its own lies before, and all of the child before it do. The first one's is never
        /// looked at.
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

/// What is known of some keys together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Sum {
    live: usize,
    /// Keys whose newest version says that they are gone.
    gone: usize,
    /// Revision of the newest version.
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

    /// With `new` in the place of `previous`, which was older.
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
    /// How many keys are alive.
    pub(super) fn live(&self) -> usize {
        self.root.sum.live
    }

    /// Takes note of the newest version of a key, which keeps the id that it has. Gives the one before it.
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

    /// Forgets a key.
    pub(super) fn remove(&mut self, key: &[u8]) {
        self.root.remove(key);
        while let Node::Branch { children, .. } = &*self.root.node
            && children.len() <= 1
        {
            self.root = children.first().cloned().unwrap_or_default();
        }
    }
}

/// A new right neighbour, and the key that it begins from.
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

/// Makes one of two neighbours if both are small.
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

    /// Halves a node that has grown too large at this place. Keys that come in order fill one node after the other, so behind the
    /// last place nothing is left free.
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

/// Place of the child below which `key` lies, if anywhere.
fn child_of(from: &Keys, key: &[u8]) -> usize {
    match from.search(key) {
        Ok(place) => place,
        Err(place) => place.saturating_sub(1),
    }
}

/// Takes off what lies from `at` on, and gives back the memory that it took.
fn halved<T>(list: &mut Vec<T>, at: usize) -> Vec<T> {
    let behind = list.split_off(at);
    list.shrink_to_fit();
    behind
}
