//! The tree of v2 keys and directories, indexed by path and by expiry time.

use super::error::KeyErrorKind;
use super::path::Path;
use super::record::{V2NodeContent, V2TreeNode};
use imbl::{OrdMap, OrdSet};
use std::collections::BTreeMap;
use std::ops::Bound;

/// The tree of all v2 keys and directories. The root directory always exists and is not stored.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct V2KeyTree {
    nodes: OrdMap<Path, V2TreeNode>,
    /// The nodes that have a TTL, ordered by expiry time.
    by_expiry: OrdSet<(i64, Path)>,
    /// Sum of [`quota_bytes`] over the nodes.
    pub(super) bytes: usize,
}

/// Size that a key or directory counts towards the quota, beside its path and value.
pub(in crate::state) const NODE_BYTES: usize = 128;

fn quota_bytes(path: &Path, node: &V2TreeNode) -> usize {
    NODE_BYTES + path.as_bytes().len() + node.value().len()
}

/// A failed path lookup: the kind of error and the path at which it occurred.
pub(super) type PathError = (KeyErrorKind, Path);

const ROOT: V2TreeNode = V2TreeNode {
    content: V2NodeContent::Directory,
    created: 0,
    modified: 0,
    expires: None,
};

impl V2KeyTree {
    pub(super) fn restore(nodes: BTreeMap<Path, V2TreeNode>) -> V2KeyTree {
        let mut tree = V2KeyTree::default();
        for (path, node) in nodes {
            tree.put(path, node);
        }
        tree
    }

    pub(super) fn nodes(&self) -> BTreeMap<Path, V2TreeNode> {
        self.nodes.clone().into_iter().collect()
    }

    /// Returns the node at `path`. If the lookup fails, the error holds the prefix of `path` at which it failed. That
    /// prefix either does not exist, or is a key where a directory is needed.
    pub(super) fn find(&self, path: &Path) -> Result<V2TreeNode, PathError> {
        let mut found = ROOT;
        let mut parent = Path::root();
        for step in path.ancestors_and_self() {
            if !found.is_directory() {
                return Err((KeyErrorKind::NotADirectory, parent));
            }
            let Some(node) = self.nodes.get(&step) else {
                return Err((KeyErrorKind::NotFound, step));
            };
            found = node.clone();
            parent = step;
        }
        Ok(found)
    }

    /// Whether a key exists at `path`. Returns `false` for a directory or a missing path.
    pub(super) fn has_value(&self, path: &Path) -> bool {
        let node = self.nodes.get(path);
        node.is_some_and(|node| !node.is_directory())
    }

    /// Returns the ancestor directories of `path` that do not exist yet, from the top down.
    pub(super) fn missing_ancestors(&self, path: &Path) -> Result<Vec<Path>, PathError> {
        let mut ancestors: Vec<Path> = path.ancestors_and_self().collect();
        ancestors.pop();
        let mut missing = Vec::new();
        for step in ancestors {
            match self.nodes.get(&step) {
                Some(node) if node.is_directory() => {}
                Some(_) => return Err((KeyErrorKind::NotADirectory, step)),
                None => missing.push(step),
            }
        }
        Ok(missing)
    }

    pub(super) fn put(&mut self, path: Path, node: V2TreeNode) {
        self.remove(&path);
        if let Some(expiry) = node.expires {
            self.by_expiry.insert((expiry, path.clone()));
        }
        self.bytes += quota_bytes(&path, &node);
        self.nodes.insert(path, node);
    }

    pub(super) fn remove(&mut self, path: &Path) {
        let node = self.nodes.remove(path);
        self.bytes -= node.as_ref().map_or(0, |node| quota_bytes(path, node));
        if let Some(expiry) = node.and_then(|node| node.expires) {
            self.by_expiry.remove(&(expiry, path.clone()));
        }
    }

    /// Returns the expiry time and path of the node that expires first.
    pub(super) fn next_expiry(&self) -> Option<&(i64, Path)> {
        self.by_expiry.get_min()
    }

    /// Iterates over the paths of the nodes that have expired by `now`.
    pub(super) fn expired(&self, now: i64) -> impl Iterator<Item = &Path> {
        let expired = self.by_expiry.iter().take_while(move |(at, _)| *at <= now);
        expired.map(|(_, path)| path)
    }

    /// Iterates over the paths of all descendants of `path`.
    pub(super) fn descendants<'a>(
        &'a self,
        path: &Path,
    ) -> impl Iterator<Item = &'a Path> + use<'a> {
        let first = path.child_prefix();
        let range = self
            .nodes
            .range::<_, [u8]>((Bound::Excluded(first.as_slice()), Bound::Unbounded));
        let below = range.map(|(path, _)| path);
        below.take_while(move |path| path.as_bytes().starts_with(&first))
    }

    /// Iterates over the direct children of `path`, sorted by path.
    pub(super) fn children<'a>(
        &'a self,
        path: &Path,
    ) -> impl Iterator<Item = (&'a Path, &'a V2TreeNode)> {
        let prefix = path.child_prefix();
        let mut from = Bound::Excluded(prefix.clone());
        std::iter::from_fn(move || {
            loop {
                let start = from.as_ref().map(Vec::as_slice);
                let mut rest = self.nodes.range::<_, [u8]>((start, Bound::Unbounded));
                let (found, node) = rest.next()?;
                let name = found.as_bytes().strip_prefix(prefix.as_slice())?;
                let Some(length) = name.iter().position(|byte| *byte == b'/') else {
                    from = Bound::Excluded(found.as_bytes().to_vec());
                    return Some((found, node));
                };
                // Skip all descendants of that child: `0` is the byte after `/`.
                from = Bound::Included([&prefix, &name[..length], b"0"].concat());
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tree(paths: &[&str]) -> V2KeyTree {
        let mut tree = V2KeyTree::default();
        for text in paths {
            let path = Path::new(text).unwrap();
            let content = match text.ends_with('/') {
                true => V2NodeContent::Directory,
                false => V2NodeContent::Value("v".into()),
            };
            tree.put(path, V2TreeNode { content, ..ROOT });
        }
        tree
    }

    #[test]
    fn v2_directory_children_exclude_deeper_descendants() {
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
        assert_eq!(tree.descendants(&Path::new("/a").unwrap()).count(), 5);
        assert_eq!(tree.descendants(&Path::root()).count(), 8);
    }

    #[test]
    fn v2_lookup_error_reports_the_shortest_unresolvable_path_prefix() {
        let tree = tree(&["/a/", "/a/b"]);
        let find = |text: &str| tree.find(&Path::new(text).unwrap()).map(drop);
        let parse = |text: &str| Path::new(text).unwrap();
        assert_eq!(find("/a/b"), Ok(()));
        assert_eq!(
            find("/a/c/d/e"),
            Err((KeyErrorKind::NotFound, parse("/a/c")))
        );
        assert_eq!(
            find("/a/b/c"),
            Err((KeyErrorKind::NotADirectory, parse("/a/b")))
        );
        let missing = tree.missing_ancestors(&parse("/x/y/z"));
        assert_eq!(missing, Ok(vec![parse("/x"), parse("/x/y")]));
    }
}
