//! Canonical paths of v2 keys and directories. Each has exactly one path, so permissions are checked on the same name
//! under which it is stored. A trailing slash is not part of the path; [`V2KeyOrSubtree`] records it.

use std::fmt;
use std::sync::Arc;

/// Maximum number of segments in a v2 path. The limit exists because JSON responses nest as deeply as the tree, and
/// clients must be able to parse them.
const SEGMENTS_MAX: usize = 128;

/// Canonical path of a v2 key or directory: `/` for the root, otherwise of the form `/a/b`. No segment is empty, `.` or
/// `..`. Segments need not be UTF-8.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Path(Arc<[u8]>);

/// The keys that a v2 request addresses: one path, and optionally everything below it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct V2KeyOrSubtree {
    /// Path of the key or directory.
    pub path: Path,
    /// Whether the path in the request ended with a slash. A path such as `/a/` can address a directory `/a`, but never
    /// a key named `/a`.
    pub slash: bool,
    /// Whether the request also covers all descendants.
    pub recursive: bool,
}

impl Path {
    /// Normalises `name`, ignoring leading, trailing and repeated slashes. Returns `None` if it has a `.` or `..`
    /// segment, or too many segments.
    pub fn new(name: impl AsRef<[u8]>) -> Option<Path> {
        Path::with_limit(name.as_ref(), SEGMENTS_MAX)
    }

    /// Like [`Path::new`], for the path of a stored key. Releases up to 0.5.0 let a POST create one below the deepest
    /// directory.
    pub(crate) fn stored(name: impl AsRef<[u8]>) -> Option<Path> {
        Path::with_limit(name.as_ref(), SEGMENTS_MAX + 1)
    }

    fn with_limit(name: &[u8], segments_max: usize) -> Option<Path> {
        let segments = || segments(name).filter(|segment| !segment.is_empty());
        let has_dot_segment = segments().any(|segment| segment == b"." || segment == b"..");
        if has_dot_segment || segments().count() > segments_max {
            return None;
        }
        let mut path = Vec::with_capacity(name.len() + 1);
        for segment in segments() {
            path.push(b'/');
            path.extend(segment);
        }
        if path.is_empty() {
            path.push(b'/');
        }
        Some(Path(path.into()))
    }

    /// Returns the root path, `/`.
    pub fn root() -> Path {
        Path(Arc::from(*b"/"))
    }

    /// Returns the path as bytes.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Whether this is the root path.
    pub fn is_root(&self) -> bool {
        &*self.0 == b"/"
    }

    /// Whether this path is a descendant of `other`.
    pub fn is_below(&self, other: &Path) -> bool {
        self.rest_below(other).is_some()
    }

    /// Whether the last segment starts with `_`. The v2 API omits such keys and directories from the listing of their
    /// parent.
    pub(super) fn is_hidden(&self) -> bool {
        let name = segments(&self.0).next_back();
        name.is_some_and(|name| name.starts_with(b"_"))
    }

    /// Whether this path is hidden in a recursive listing of the directory `other`. It is hidden if any of its segments
    /// below `other` starts with `_`. For example, `/a/_b/c` is hidden below `/a`, but not below `/a/_b`.
    pub(super) fn is_hidden_below(&self, other: &Path) -> bool {
        let rest = self.rest_below(other).unwrap_or_default();
        segments(rest).any(|name| name.starts_with(b"_"))
    }

    /// Whether the path of a child would be within the limit on segments.
    pub(crate) fn can_have_children(&self) -> bool {
        Path::new(self.child("a").as_bytes()).is_some()
    }

    pub(super) fn child(&self, name: &str) -> Path {
        let mut path = self.child_prefix();
        path.extend(name.as_bytes());
        Path(path.into())
    }

    /// Returns the prefix that all descendants share: this path with a trailing slash.
    pub(super) fn child_prefix(&self) -> Vec<u8> {
        match self.is_root() {
            true => self.0.to_vec(),
            false => [&self.0, b"/".as_slice()].concat(),
        }
    }

    /// Iterates over the ancestors of this path from the top down, followed by the path itself. The root is omitted.
    pub(super) fn ancestors_and_self(&self) -> impl Iterator<Item = Path> {
        let name = if self.is_root() { b"" } else { &*self.0 };
        let bytes = name.iter().enumerate().skip(1);
        let ends = bytes.filter(|(_, byte)| **byte == b'/').map(|(end, _)| end);
        let ends = ends.chain((!name.is_empty()).then_some(name.len()));
        ends.map(|end| Path(name[..end].into()))
    }

    fn rest_below(&self, other: &Path) -> Option<&[u8]> {
        if other.is_root() {
            return self.0.strip_prefix(b"/").filter(|rest| !rest.is_empty());
        }
        self.0.strip_prefix(&*other.0)?.strip_prefix(b"/")
    }
}

fn segments(name: &[u8]) -> impl DoubleEndedIterator<Item = &[u8]> {
    name.split(|byte| *byte == b'/')
}

impl std::borrow::Borrow<[u8]> for Path {
    fn borrow(&self) -> &[u8] {
        &self.0
    }
}

/// Formats the path for clients. Invalid UTF-8 becomes replacement characters, as in etcd.
impl fmt::Display for Path {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&String::from_utf8_lossy(&self.0))
    }
}

impl V2KeyOrSubtree {
    /// Creates a scope from the path of a request. Returns `None` if [`Path::new`] rejects the path.
    pub fn new(name: impl AsRef<[u8]>, recursive: bool) -> Option<V2KeyOrSubtree> {
        let name = name.as_ref();
        Some(V2KeyOrSubtree {
            path: Path::new(name)?,
            slash: name.ends_with(b"/"),
            recursive,
        })
    }

    /// Creates a non-recursive scope for one key or directory.
    pub fn one(path: Path) -> V2KeyOrSubtree {
        V2KeyOrSubtree {
            path,
            slash: false,
            recursive: false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_normalised_and_invalid_ones_are_rejected() {
        for (text, path) in [
            ("", Some("/")),
            ("/", Some("/")),
            ("//", Some("/")),
            ("/a", Some("/a")),
            ("a//b/", Some("/a/b")),
            ("/a/../b", None),
            ("/./a", None),
            ("/a/..b/.c", Some("/a/..b/.c")),
        ] {
            let found = Path::new(text).map(|path| path.to_string());
            assert_eq!(found.as_deref(), path, "{text:?}");
        }
        assert_eq!(Path::new("/a".repeat(SEGMENTS_MAX + 1)), None);
        assert!(Path::new("/a".repeat(SEGMENTS_MAX)).is_some());
    }

    #[test]
    fn non_utf8_paths_are_compared_as_raw_bytes() {
        let [one, other] = [b"/a\xff", b"/a\xfe"].map(|name| Path::new(name).unwrap());
        assert_ne!(one, other);
        assert_eq!(one.to_string(), "/a\u{fffd}");
    }

    #[test]
    fn path_ancestors_are_listed_from_the_top_down() {
        let ancestors = |text: &str| -> Vec<String> {
            let path = Path::new(text).unwrap();
            path.ancestors_and_self()
                .map(|step| step.to_string())
                .collect()
        };
        assert_eq!(ancestors("/a/bc/d"), ["/a", "/a/bc", "/a/bc/d"]);
        assert_eq!(ancestors("/"), [""; 0]);
    }

    #[test]
    fn leading_underscore_hides_a_path_segment_from_directory_listings() {
        let path = |text: &str| Path::new(text).unwrap();
        assert!(path("/a/_b").is_hidden());
        assert!(!path("/_a/b").is_hidden());
        assert!(path("/_a/b").is_hidden_below(&path("/")));
        assert!(!path("/_a/b").is_hidden_below(&path("/_a")));
        assert!(!path("/ab").is_below(&path("/a")));
    }
}
