//! Reads and watches of the v2 API, filtered by the caller's permissions.

use super::V2;
use super::access::{Access, Reach};
use super::command::Caller;
use super::path::{Path, Scope};
use super::record::{Event, Node};
use super::refusal::{Fault, Refusal};

/// Result of a v2 read: a node with its descendants, to the requested depth.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shown {
    /// Path of the node.
    pub path: Path,
    /// The key or directory at `path`.
    pub node: Node,
    /// Direct children of the node, sorted by path.
    pub nodes: Vec<Shown>,
}

impl V2 {
    /// Reads a node. For a directory, the result includes its children, or all descendants if `scope` is recursive.
    /// Hidden nodes and nodes that the caller may not read are omitted.
    ///
    /// # Errors
    /// Returns [`Refusal::Denied`] if the caller may not read `scope`, [`Refusal::Again`] if its password must be
    /// verified again, and [`Refusal::Key`] if the path cannot be resolved.
    pub fn read(&self, caller: &Caller, scope: &Scope) -> Result<Shown, Refusal> {
        let access = self.auth.access(caller)?;
        if !self.may_read(&access, scope) {
            return Err(Refusal::Denied);
        }
        let path = &scope.path;
        let found = self.tree.find(path);
        let node = found.map_err(|(fault, place)| self.error(fault, place))?;
        let nodes = match node.is_directory() {
            true => self.listing(path, scope.recursive, &access),
            false => Vec::new(),
        };
        Ok(Shown {
            path: path.clone(),
            node,
            nodes,
        })
    }

    /// Lists the visible children of `path`. The recursion is bounded by the maximum path depth.
    fn listing(&self, path: &Path, recursive: bool, access: &Access<'_>) -> Vec<Shown> {
        let shown = |(path, node): &(&Path, &Node)| {
            let scope = Scope {
                slash: node.is_directory(),
                ..Scope::one((*path).clone())
            };
            !path.is_hidden() && access.reads(&scope) != Reach::Nothing
        };
        let children = self.tree.children(path).filter(shown);
        let children = children.map(|(path, node)| Shown {
            path: path.clone(),
            node: node.clone(),
            nodes: match recursive && node.is_directory() {
                true => self.listing(path, true, access),
                false => Vec::new(),
            },
        });
        children.collect()
    }

    /// Checks that the caller may watch `scope`. [`V2::told`] checks each event separately.
    ///
    /// # Errors
    /// Returns [`Refusal::Denied`] if the caller may not read `scope`, and [`Refusal::Again`] if its password must be
    /// verified again.
    pub fn check_watch(&self, caller: &Caller, scope: &Scope) -> Result<(), Refusal> {
        let reach = self.auth.access(caller)?.reads(scope);
        let reads = reach != Reach::Nothing;
        reads.then_some(()).ok_or(Refusal::Denied)
    }

    /// Returns the first event from `index` on that matches `scope` and that the caller may see, with its index.
    ///
    /// # Errors
    /// Returns [`Refusal::Denied`] or [`Refusal::Again`] if the caller is not authorised, and [`Fault::Cleared`] if
    /// events from `index` on have been evicted from the history.
    pub fn told(
        &self,
        caller: &Caller,
        scope: &Scope,
        index: u64,
    ) -> Result<Option<(u64, &Event)>, Refusal> {
        self.check_watch(caller, scope)?;
        let from = self.meta.told_from;
        if index < from {
            let cause = format!("the requested history has been cleared [{from}/{index}]");
            return Err(self.error(Fault::Cleared, cause).into());
        }
        let is_whole = self.auth.access(caller)?.reads(scope) == Reach::Anything;
        let mut events = self.history.of(scope, index);
        Ok(events.find(|(_, event)| is_whole || event.path != scope.path || !event.has_value()))
    }
}
