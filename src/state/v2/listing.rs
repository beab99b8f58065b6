//! Reads and watches of the v2 API, filtered by the caller's permissions.

use super::V2State;
use super::access::{V2AccessLevel, V2KeyAccess};
use super::command::Caller;
use super::error::{KeyErrorKind, V2Rejection};
use super::path::{Path, V2KeyOrSubtree};
use super::record::{V2KeyEvent, V2TreeNode};

/// Result of a v2 read: a key, or a directory with its descendants to the requested depth.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct V2KeyOrDirectoryListing {
    /// Path of the node.
    pub path: Path,
    /// The key or directory at `path`.
    pub node: V2TreeNode,
    /// Direct children of the node, sorted by path.
    pub nodes: Vec<V2KeyOrDirectoryListing>,
}

impl V2State {
    /// Reads a v2 key or directory. For a directory, the result includes its children, or all its descendants if
    /// `scope` is recursive. The result omits hidden entries, whose names start with `_`. It also omits entries that
    /// the caller may not read.
    ///
    /// # Errors
    /// Returns [`V2Rejection::Denied`] if the caller may not read `scope`, [`V2Rejection::Again`] if the caller's
    /// password must be verified again, and [`V2Rejection::Key`] if the path cannot be resolved.
    pub fn read(
        &self,
        caller: &Caller,
        scope: &V2KeyOrSubtree,
    ) -> Result<V2KeyOrDirectoryListing, V2Rejection> {
        let access = self.auth.access(caller)?;
        if !self.may_read(&access, scope) {
            return Err(V2Rejection::Denied);
        }
        let path = &scope.path;
        let found = self.tree.find(path);
        let node = found.map_err(|(fault, error_path)| self.error(fault, error_path))?;
        let nodes = match node.is_directory() {
            true => self.listing(path, scope.recursive, &access),
            false => Vec::new(),
        };
        Ok(V2KeyOrDirectoryListing {
            path: path.clone(),
            node,
            nodes,
        })
    }

    /// Lists the children of the directory `path`. Hidden children are omitted, and so are children that `access` does
    /// not allow the caller to read. The depth of the recursion is limited, because paths have a maximum depth.
    fn listing(
        &self,
        path: &Path,
        recursive: bool,
        access: &V2KeyAccess<'_>,
    ) -> Vec<V2KeyOrDirectoryListing> {
        let is_visible = |(path, node): &(&Path, &V2TreeNode)| {
            let scope = V2KeyOrSubtree {
                slash: node.is_directory(),
                ..V2KeyOrSubtree::one((*path).clone())
            };
            !path.is_hidden() && access.read_level(&scope) != V2AccessLevel::Nothing
        };
        let children = self.tree.children(path).filter(is_visible);
        let children = children.map(|(path, node)| V2KeyOrDirectoryListing {
            path: path.clone(),
            node: node.clone(),
            nodes: match recursive && node.is_directory() {
                true => self.listing(path, true, access),
                false => Vec::new(),
            },
        });
        children.collect()
    }

    /// Checks that the caller may start a watch on `scope`. [`V2State::next_event`] later checks the permission again for
    /// each event.
    ///
    /// # Errors
    /// Returns [`V2Rejection::Denied`] if the caller may not read `scope`, and [`V2Rejection::Again`] if the caller's
    /// password must be verified again.
    pub fn check_watch(&self, caller: &Caller, scope: &V2KeyOrSubtree) -> Result<(), V2Rejection> {
        let level = self.auth.access(caller)?.read_level(scope);
        let can_read = level != V2AccessLevel::Nothing;
        can_read.then_some(()).ok_or(V2Rejection::Denied)
    }

    /// Returns the next event for a watch on `scope`, together with the event's v2 index. This is the first event at or
    /// after `index` that matches `scope` and that the caller may see.
    ///
    /// # Errors
    /// Returns [`V2Rejection::Denied`] or [`V2Rejection::Again`] if the caller is not authorised, and [`KeyErrorKind::Cleared`] if
    /// events from `index` on have been evicted from the history.
    pub fn next_event(
        &self,
        caller: &Caller,
        scope: &V2KeyOrSubtree,
        index: u64,
    ) -> Result<Option<(u64, &V2KeyEvent)>, V2Rejection> {
        self.check_watch(caller, scope)?;
        let from = self.meta.told_from;
        if index < from {
            let cause = format!("the requested history has been cleared [{from}/{index}]");
            return Err(self.error(KeyErrorKind::Cleared, cause).into());
        }
        let has_full_access =
            self.auth.access(caller)?.read_level(scope) == V2AccessLevel::Anything;
        let mut events = self.history.events_for(scope, index);
        Ok(events.find(|(_, event)| has_full_access || !event.is_of_plain_key(&scope.path)))
    }
}
