//! Writes of v2 keys and directories, with the semantics of etcd's v2 store. A rejected write changes nothing.

use super::V2State;
use super::command::{KeyWrite, Op, V2WriteMethod};
use super::error::{KeyError, KeyErrorKind};
use super::path::Path;
use super::record::{V2EventAction, V2KeyEvent, V2NodeContent, V2Row, V2TreeNode, text};

impl V2State {
    /// Executes a write of a v2 key or directory, and appends the resulting database row writes to `rows`.
    pub(super) fn write(
        &mut self,
        write: &KeyWrite,
        rows: &mut Vec<V2Row>,
    ) -> Result<V2KeyEvent, KeyError> {
        let is_post = write.method == V2WriteMethod::Post;
        if write.path.is_root() && !is_post {
            return Err(self.error(KeyErrorKind::RootIsReadOnly, &write.path));
        }
        let action = write.action();
        match action {
            V2EventAction::Create if is_post => {
                let name = format!("{:020}", self.meta.index + 1);
                self.create(write, write.path.child(&name), rows)
            }
            V2EventAction::Create => self.create(write, write.path.clone(), rows),
            V2EventAction::Set => self.set(write, rows),
            V2EventAction::Update | V2EventAction::CompareAndSwap => {
                self.update(write, action, rows)
            }
            V2EventAction::Delete | V2EventAction::CompareAndDelete | V2EventAction::Expire => {
                self.delete(write, action, rows)
            }
        }
    }

    /// Returns an upper bound on the number of keys and directories that `op` deletes, or `limit` if that is lower.
    pub(in crate::state) fn keys_deleted_by(&self, op: &Op, limit: usize) -> usize {
        let subtree = |path| self.tree.descendants(path).chain([path]);
        match op {
            Op::Write(write) if write.method == V2WriteMethod::Delete => {
                let limit = if write.recursive { limit } else { 1 };
                subtree(&write.path).take(limit).count()
            }
            Op::Expire(now) => self
                .tree
                .expired(*now)
                .flat_map(subtree)
                .take(limit)
                .count(),
            Op::Write(_) | Op::Change(_) | Op::Store(_) => 0,
        }
    }

    /// Deletes all keys and directories that have expired by `now`, earliest first.
    pub(super) fn expire(&mut self, now: i64, rows: &mut Vec<V2Row>) {
        while let Some((expiry, path)) = self.tree.next_expiry().cloned() {
            if expiry > now {
                return;
            }
            let node = self.tree.find(&path);
            let node = node.expect(
                "every v2 key that is due to expire exists, and so do its parent directories",
            );
            self.remove_subtree(V2EventAction::Expire, path, node, rows);
        }
    }

    fn set(&mut self, write: &KeyWrite, rows: &mut Vec<V2Row>) -> Result<V2KeyEvent, KeyError> {
        let before = match self.tree.find(&write.path) {
            Ok(node) => Some(node),
            Err((KeyErrorKind::NotFound, _)) if !write.refresh => None,
            Err((fault, error_path)) => return Err(self.error(fault, &error_path)),
        };
        if before.as_ref().is_some_and(V2TreeNode::is_directory) {
            return Err(self.error(KeyErrorKind::NotAFile, &write.path));
        }
        self.put_new(write, write.path.clone(), V2EventAction::Set, before, rows)
    }

    fn create(
        &mut self,
        write: &KeyWrite,
        path: Path,
        rows: &mut Vec<V2Row>,
    ) -> Result<V2KeyEvent, KeyError> {
        match self.tree.find(&path) {
            Ok(_) => Err(self.error(KeyErrorKind::Exists, &path)),
            Err((KeyErrorKind::NotFound, _)) => {
                self.put_new(write, path, V2EventAction::Create, None, rows)
            }
            Err((fault, error_path)) => Err(self.error(fault, &error_path)),
        }
    }

    /// Writes a new key or directory at `path`, and creates any missing ancestor directories. If the write replaces an
    /// existing node, `before` is that node.
    fn put_new(
        &mut self,
        write: &KeyWrite,
        path: Path,
        action: V2EventAction,
        before: Option<V2TreeNode>,
        rows: &mut Vec<V2Row>,
    ) -> Result<V2KeyEvent, KeyError> {
        let missing = self.tree.missing_ancestors(&path);
        let missing = missing.map_err(|(fault, error_path)| self.error(fault, &error_path))?;
        let index = self.meta.index + 1;
        let node = |content, expires| V2TreeNode {
            content,
            created: index,
            modified: index,
            expires,
        };
        for directory in missing {
            self.put(directory, node(V2NodeContent::Directory, None), rows);
        }
        let content = match (&before, write.directory) {
            (Some(before), _) if write.refresh => before.content.clone(),
            (_, true) => V2NodeContent::Directory,
            (_, false) => V2NodeContent::Value(write.value.clone()),
        };
        let node = node(content, write.expires);
        self.put(path.clone(), node.clone(), rows);
        Ok(self.record_event(write.refresh, action, path, node, before, rows))
    }

    /// Updates the value or expiry time of an existing key or directory.
    fn update(
        &mut self,
        write: &KeyWrite,
        action: V2EventAction,
        rows: &mut Vec<V2Row>,
    ) -> Result<V2KeyEvent, KeyError> {
        let path = &write.path;
        let before = self.existing(path)?;
        let compares = action == V2EventAction::CompareAndSwap;
        if before.is_directory() && (compares || !write.value.is_empty()) {
            return Err(self.error(KeyErrorKind::NotAFile, path));
        }
        if compares {
            self.compare(write, &before)?;
        }
        let content = match &before.content {
            V2NodeContent::Value(value) if write.refresh => V2NodeContent::Value(value.clone()),
            V2NodeContent::Value(_) => V2NodeContent::Value(write.value.clone()),
            V2NodeContent::Directory => V2NodeContent::Directory,
        };
        let index = self.meta.index + 1;
        let node = V2TreeNode {
            content,
            created: before.created,
            modified: index,
            expires: write.expires,
        };
        // A directory keeps its stored modified index, because its contents do not change.
        let modified = if before.is_directory() {
            before.modified
        } else {
            index
        };
        self.put(
            path.clone(),
            V2TreeNode {
                modified,
                ..node.clone()
            },
            rows,
        );
        Ok(self.record_event(
            write.refresh,
            action,
            path.clone(),
            node,
            Some(before),
            rows,
        ))
    }

    fn delete(
        &mut self,
        write: &KeyWrite,
        action: V2EventAction,
        rows: &mut Vec<V2Row>,
    ) -> Result<V2KeyEvent, KeyError> {
        let compares = action == V2EventAction::CompareAndDelete;
        let path = &write.path;
        let before = self.existing(path)?;
        if before.is_directory() {
            if compares || !(write.directory || write.recursive) {
                return Err(self.error(KeyErrorKind::NotAFile, path));
            }
            if !write.recursive && self.tree.children(path).next().is_some() {
                return Err(self.error(KeyErrorKind::NotEmpty, path));
            }
        }
        if compares {
            self.compare(write, &before)?;
        }
        Ok(self.remove_subtree(action, path.clone(), before, rows))
    }

    /// Removes the v2 key or directory at `path`, together with everything below it.
    fn remove_subtree(
        &mut self,
        action: V2EventAction,
        path: Path,
        before: V2TreeNode,
        rows: &mut Vec<V2Row>,
    ) -> V2KeyEvent {
        let subtree = self.tree.descendants(&path).chain([&path]);
        for removed in subtree.cloned().collect::<Vec<Path>>() {
            self.tree.remove(&removed);
            rows.push(V2Row::Node(removed, None));
        }
        let content = match before.content {
            V2NodeContent::Directory => V2NodeContent::Directory,
            V2NodeContent::Value(_) => V2NodeContent::Value(Default::default()),
        };
        let node = V2TreeNode {
            content,
            created: before.created,
            modified: self.meta.index + 1,
            expires: None,
        };
        self.record_event(false, action, path, node, Some(before), rows)
    }

    fn existing(&self, path: &Path) -> Result<V2TreeNode, KeyError> {
        let found = self.tree.find(path);
        found.map_err(|(fault, error_path)| self.error(fault, &error_path))
    }

    /// Checks the write's `prevValue` and `prevIndex` conditions against `node`.
    ///
    /// The error text follows etcd's format. Each mismatch is shown as `[expected != actual]`. If both conditions fail,
    /// the value mismatch comes before the index mismatch.
    fn compare(&self, write: &KeyWrite, node: &V2TreeNode) -> Result<(), KeyError> {
        let (value, index) = (&write.conditions.value, write.conditions.index);
        let mut mismatches = Vec::new();
        if !value.is_empty() && *value != node.value() {
            mismatches.push(format!("[{} != {}]", text(value), text(&node.value())));
        }
        if index != 0 && index != node.modified {
            mismatches.push(format!("[{index} != {}]", node.modified));
        }
        match mismatches.is_empty() {
            true => Ok(()),
            false => Err(self.error(KeyErrorKind::CompareFailed, mismatches.join(" "))),
        }
    }

    fn put(&mut self, path: Path, node: V2TreeNode, rows: &mut Vec<V2Row>) {
        self.tree.put(path.clone(), node.clone());
        rows.push(V2Row::Node(path, Some(node)));
    }

    /// Increments the v2 index and builds the event that describes a change. Unless `silent` is set, the event is also
    /// added to the history that watchers read. `silent` is set when a write only refreshes a TTL.
    fn record_event(
        &mut self,
        silent: bool,
        action: V2EventAction,
        path: Path,
        node: V2TreeNode,
        previous: Option<V2TreeNode>,
        rows: &mut Vec<V2Row>,
    ) -> V2KeyEvent {
        self.meta.index += 1;
        let event = V2KeyEvent {
            action,
            path,
            node,
            previous,
        };
        if !silent {
            self.history.append(&mut self.meta, event.clone(), rows);
        }
        event
    }

    pub(super) fn error(&self, fault: KeyErrorKind, cause: impl ToString) -> KeyError {
        KeyError {
            fault,
            cause: cause.to_string(),
            index: self.meta.index,
        }
    }
}
