//! Model of the keys and directories of the v2 API. Paths have no trailing slash, so the root is the empty path.

use super::refusal::V2Refusal;
use super::request::V2Scope;
use crate::text::Text;
use std::collections::{BTreeMap, BTreeSet};

/// The keys and directories of the v2 API. A value that no response of the history contains is stored as `None`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct V2Keys {
    values: BTreeMap<Text, Option<Text>>,
    /// All directories except the root.
    directories: BTreeSet<Text>,
    /// Every pair of key and value that has been written, because a watch may return an earlier value.
    written: BTreeSet<(Text, Text)>,
    /// The first value of each key, which a watch from the start returns.
    first_values: BTreeMap<Text, Option<Text>>,
}

/// Iterates over the ancestors of `path`, from the root down.
fn ancestors(path: &str) -> impl Iterator<Item = &str> {
    path.match_indices('/').map(|(end, _)| &path[..end])
}

impl V2Keys {
    /// Returns whether `path` is a plain key, as opposed to a directory or a missing path.
    pub(super) fn is_key(&self, path: &str) -> bool {
        self.values.contains_key(path)
    }

    pub(super) fn is_directory(&self, path: &str) -> bool {
        path.is_empty() || self.directories.contains(path)
    }

    /// Returns the current value of the key `path`, if it is known.
    pub(super) fn value(&self, path: &str) -> Option<&Text> {
        self.values.get(path)?.as_ref()
    }

    pub(super) fn first_value(&self, path: &str) -> Option<&Text> {
        self.first_values.get(path)?.as_ref()
    }

    /// Iterates over the keys in `scope` to which `value` has ever been written.
    pub(super) fn keys_written_with(
        &self,
        scope: &V2Scope,
        value: &Text,
    ) -> impl Iterator<Item = &Text> {
        let pairs = self.written.iter();
        let pairs = pairs.filter(move |(key, written)| written == value && scope.contains(key));
        pairs.map(|(key, _)| key)
    }

    /// Checks that `path` is a key or a directory.
    pub(super) fn check_exists(&self, path: &str) -> Result<(), V2Refusal> {
        self.check_ancestors(path)?;
        let exists = self.is_key(path) || self.is_directory(path);
        exists.then_some(()).ok_or(V2Refusal::KeyNotFound)
    }

    fn check_ancestors(&self, path: &str) -> Result<(), V2Refusal> {
        match ancestors(path).any(|ancestor| self.is_key(ancestor)) {
            true => Err(V2Refusal::NotADirectory),
            false => Ok(()),
        }
    }

    /// Writes a key, and creates the missing directories above it.
    pub(super) fn put(&mut self, path: &Text, value: Option<&Text>) -> Result<(), V2Refusal> {
        if path.is_empty() {
            return Err(V2Refusal::RootDirectoryReadOnly);
        }
        self.check_ancestors(path)?;
        if self.is_directory(path) {
            return Err(V2Refusal::NotAFile);
        }
        let above = ancestors(path).skip(1);
        self.directories.extend(above.map(Text::from));
        self.values.insert(path.clone(), value.cloned());
        self.first_values
            .entry(path.clone())
            .or_insert(value.cloned());
        let pair = value.map(|value| (path.clone(), value.clone()));
        self.written.extend(pair);
        Ok(())
    }

    /// Deletes a key or, if `scope` is recursive, a directory with its descendants.
    pub(super) fn delete(&mut self, scope: &V2Scope) -> Result<(), V2Refusal> {
        if scope.path.is_empty() {
            return Err(V2Refusal::RootDirectoryReadOnly);
        }
        self.check_exists(&scope.path)?;
        if self.is_directory(&scope.path) && !scope.recursive {
            return Err(V2Refusal::NotAFile);
        }
        self.values.retain(|path, _| !scope.contains(path));
        self.directories.retain(|path| !scope.contains(path));
        Ok(())
    }

    /// Lists the directory `scope` and its entries, as `/directory/` and `/key = value`. The listing leaves out an
    /// entry, with its descendants, if its name starts with `_` or if `may_read` rejects it.
    pub(super) fn listing(
        &self,
        scope: &V2Scope,
        may_read: impl Fn(&V2Scope) -> bool,
    ) -> Vec<String> {
        let is_visible = |path: &str| {
            let entry = V2Scope {
                slash: self.is_directory(path),
                ..V2Scope::new(path, false)
            };
            may_read(&entry)
        };
        let is_listed = |path: &str| {
            scope.relative(path).is_some_and(|relative| {
                let mut between = ancestors(path).filter(|above| above.len() > scope.path.len());
                (scope.recursive || !relative.contains('/'))
                    && !relative.split('/').any(|name| name.starts_with('_'))
                    && between.all(is_visible)
                    && is_visible(path)
            })
        };
        let directories = self.directories.iter().filter(|path| is_listed(path));
        let directories = directories.chain([&scope.path]);
        let keys = self.values.iter().filter(|(path, _)| is_listed(path));
        let keys = keys.map(|(path, value)| match value {
            Some(value) => format!("{path} = {value}"),
            None => path.to_string(),
        });
        let directories = directories.map(|path| format!("{path}/"));
        directories.chain(keys).collect()
    }
}
