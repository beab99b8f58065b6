//! The tree of v2 keys and directories, indexed by path and by expiry time.

use super::path::Path;
use super::record::{Content, Node};
use super::refusal::Fault;
use imbl::{OrdMap, OrdSet};
use std::collections::BTreeMap;
use std::ops::Bound;

/// All v2 nodes except the root, which always exists.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Tree {
    nodes: OrdMap<Path, Node>,
    /// The nodes that have a TTL, ordered by expiry time.
    ends: OrdSet<(i64, Path)>,
}

/// A failed path lookup: the kind of error and the path at which it occurred.
pub(super) type Misplaced = (Fault, Path);

const ROOT: Node = Node {
    content: Content::Directory,
    created: 0,
    modified: 0,
    expires: None,
};

impl Tree {
    pub(super) fn restore(nodes: BTreeMap<Path, Node>) -> Tree {
        let mut tree = Tree::default();
        for (path, node) in nodes {
            tree.put(path, node);
        }
        tree
    }

    pub(super) fn nodes(&self) -> BTreeMap<Path, Node> {
        self.nodes.clone().into_iter().collect()
    }

    /// Returns the node at `path`. On failure, the error names the first prefix of the path that is missing or is not a
    /// directory.
    pub(super) fn find(&self, path: &Path) -> Result<Node, Misplaced> {
        let mut found = ROOT;
        let mut above = Path::root();
        for step in path.way() {
            if !found.is_directory() {
                return Err((Fault::NotADirectory, above));
            }
            let Some(node) = self.nodes.get(&step) else {
                return Err((Fault::NotFound, step));
            };
            found = node.clone();
            above = step;
        }
        Ok(found)
    }

    /// Whether `path` is a key rather than a directory or a missing node.
    pub(super) fn has_value(&self, path: &Path) -> bool {
        let node = self.nodes.get(path);
        node.is_some_and(|node| !node.is_directory())
    }

    /// Returns the ancestor directories of `path` that do not exist yet, from the top down.
    pub(super) fn missing_above(&self, path: &Path) -> Result<Vec<Path>, Misplaced> {
        let mut way: Vec<Path> = path.way().collect();
        way.pop();
        let mut missing = Vec::new();
        for step in way {
            match self.nodes.get(&step) {
                Some(node) if node.is_directory() => {}
                Some(_) => return Err((Fault::NotADirectory, step)),
                None => missing.push(step),
            }
        }
        Ok(missing)
    }

    pub(super) fn put(&mut self, path: Path, node: Node) {
        self.remove(&path);
        if let Some(end) = node.expires {
            self.ends.insert((end, path.clone()));
        }
        self.nodes.insert(path, node);
    }

    pub(super) fn remove(&mut self, path: &Path) {
        let node = self.nodes.remove(path);
        if let Some(end) = node.and_then(|node| node.expires) {
            self.ends.remove(&(end, path.clone()));
        }
    }

    /// Returns the expiry time and path of the node that expires first.
    pub(super) fn next_end(&self) -> Option<&(i64, Path)> {
        self.ends.get_min()
    }

    /// Returns the paths of all descendants of `path`.
    pub(super) fn below(&self, path: &Path) -> Vec<Path> {
        let first = path.inside();
        let range = self
            .nodes
            .range::<_, [u8]>((Bound::Excluded(first.as_slice()), Bound::Unbounded));
        let below = range.map(|(path, _)| path);
        let below = below.take_while(|path| path.as_bytes().starts_with(&first));
        below.cloned().collect()
    }

    /// Iterates over the direct children of `path`, sorted by path.
    pub(super) fn children<'a>(
        &'a self,
        path: &Path,
    ) -> impl Iterator<Item = (&'a Path, &'a Node)> {
        let inside = path.inside();
        let mut from = Bound::Excluded(inside.clone());
        std::iter::from_fn(move || {
            loop {
                let start = from.as_ref().map(Vec::as_slice);
                let mut rest = self.nodes.range::<_, [u8]>((start, Bound::Unbounded));
                let (found, node) = rest.next()?;
                let name = found.as_bytes().strip_prefix(inside.as_slice())?;
                let Some(length) = name.iter().position(|byte| *byte == b'/') else {
                    from = Bound::Excluded(found.as_bytes().to_vec());
                    return Some((found, node));
                };
                // Skip all descendants of that child: `0` is the byte after `/`.
                from = Bound::Included([&inside, &name[..length], b"0"].concat());
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tree(paths: &[&str]) -> Tree {
        let mut tree = Tree::default();
        for text in paths {
            let path = Path::new(text).unwrap();
            let content = match text.ends_with('/') {
                true => Content::Directory,
                false => Content::Value("v".into()),
            };
            tree.put(path, Node { content, ..ROOT });
        }
        tree
    }

    #[test]
    fn children_are_those_directly_below() {
        let tree = tree(&[
            "/a/", "/a/b", "/a/c/", "/a/c-d", "/a/c/e", "/a/c0", "/a-b", "/ab",
        ]);
        let children = |text: &str| -> Vec<String> {
            let path = Path::new(text).unwrap();
            let children = tree.children(&path);
            children.map(|(path, _)| path.to_string()).collect()
        };
        assert_eq!(children("/"), ["/a", "/a-b", "/ab"]);
        assert_eq!(children("/a"), ["/a/b", "/a/c", "/a/c-d", "/a/c0"]);
        assert_eq!(children("/a/c"), ["/a/c/e"]);
        assert_eq!(children("/a/b"), [""; 0]);
        assert_eq!(tree.below(&Path::new("/a").unwrap()).len(), 5);
        assert_eq!(tree.below(&Path::root()).len(), 8);
    }

    #[test]
    fn what_speaks_against_a_place_is_the_first_on_the_way() {
        let tree = tree(&["/a/", "/a/b"]);
        let find = |text: &str| tree.find(&Path::new(text).unwrap()).map(drop);
        let place = |text: &str| Path::new(text).unwrap();
        assert_eq!(find("/a/b"), Ok(()));
        assert_eq!(find("/a/c/d/e"), Err((Fault::NotFound, place("/a/c"))));
        assert_eq!(find("/a/b/c"), Err((Fault::NotADirectory, place("/a/b"))));
        let missing = tree.missing_above(&place("/x/y/z"));
        assert_eq!(missing, Ok(vec![place("/x"), place("/x/y")]));
    }
}
