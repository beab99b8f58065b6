//! The row types in which the v2 state is stored, and [`Image`], the complete stored v2 state.

use super::path::Path;
use crate::state::name::{RoleName, UserName};
use crate::state::password::PasswordHash;
use bytes::Bytes;
use std::collections::BTreeMap;

/// A key or a directory in the v2 tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Node {
    /// The value of a key, or the marker of a directory.
    pub content: Content,
    /// The v2 index at which the node was created.
    pub created: u64,
    /// The v2 index at which the node's content last changed.
    pub modified: u64,
    /// Expiry time in nanoseconds since the Unix epoch, if the node has a TTL.
    pub expires: Option<i64>,
}

/// The content of a v2 node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    /// A key with this value.
    Value(Bytes),
    /// A directory, which contains other nodes.
    Directory,
}

impl Node {
    /// Whether the node is a directory.
    pub fn is_directory(&self) -> bool {
        self.content == Content::Directory
    }

    /// Returns the value of the node, which is empty for a directory.
    pub fn value(&self) -> Bytes {
        match &self.content {
            Content::Value(value) => value.clone(),
            Content::Directory => Bytes::new(),
        }
    }
}

/// Converts a value to text for clients. Invalid UTF-8 becomes replacement characters, as in etcd.
pub fn text(value: &Bytes) -> String {
    String::from_utf8_lossy(value).into_owned()
}

/// The kind of change that a v2 event reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    /// A node was written, whether or not a key existed at its path.
    Set,
    /// A node was created at a path that was unused.
    Create,
    /// The value or expiry time of an existing node was changed.
    Update,
    /// A key was updated after a comparison of its value or index.
    CompareAndSwap,
    /// A client deleted a node.
    Delete,
    /// A key was deleted after a comparison of its value or index.
    CompareAndDelete,
    /// A node was deleted because its TTL ran out.
    Expire,
}

impl Action {
    /// Whether the action removes the node.
    pub fn is_removal(self) -> bool {
        matches!(
            self,
            Action::Delete | Action::CompareAndDelete | Action::Expire
        )
    }
}

/// A change to a v2 node, as reported to the writer and to watchers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Kind of change.
    pub action: Action,
    /// Path of the changed node.
    pub path: Path,
    /// The node after the change. A removed node has an empty value.
    pub node: Node,
    /// The node before the change, if it existed.
    pub previous: Option<Node>,
}

impl Event {
    /// Whether the node is a key rather than a directory, either before or after the change.
    pub(super) fn has_value(&self) -> bool {
        let mut nodes = [Some(&self.node), self.previous.as_ref()].into_iter();
        nodes.any(|node| node.is_some_and(|node| !node.is_directory()))
    }
}

/// The stored record of a v2 user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct User {
    /// Hash of the user's password.
    pub password: PasswordHash,
    /// The v2 index at which the password was set. A verification against an earlier password is no longer valid.
    pub password_index: u64,
    /// Names of the user's roles, which need not exist. `None` means that they have never been set, which responses
    /// distinguish from an empty list.
    pub roles: Option<Vec<RoleName>>,
}

/// A v2 role: patterns of the keys that its holders may read and write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Role {
    /// Patterns of readable keys. `None` means that they have never been set, which responses distinguish from an empty
    /// list.
    pub read: Option<Vec<String>>,
    /// Patterns of writable keys. `None` means that they have never been set, which responses distinguish from an empty
    /// list.
    pub write: Option<Vec<String>>,
}

/// Fixed-size metadata of the v2 state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Meta {
    /// The v2 index: the sequence number of the last change.
    pub index: u64,
    /// Whether v2 auth is enabled.
    pub auth_enabled: bool,
    /// Lowest index from which the event history is complete. Earlier events have been evicted.
    pub told_from: u64,
}

/// Metadata before the first change. The index starts at 3, because a single-member etcd makes three internal changes
/// first.
impl Default for Meta {
    fn default() -> Meta {
        Meta {
            index: 3,
            auth_enabled: false,
            told_from: 0,
        }
    }
}

/// One row of the stored v2 state after a change. `None` means that the row is deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Row {
    /// The v2 metadata.
    Meta(Meta),
    /// A key or directory, by path.
    Node(Path, Option<Node>),
    /// A user, by name.
    User(UserName, Option<User>),
    /// A role, by name.
    Role(RoleName, Option<Role>),
    /// An event of the history, by index.
    Event(u64, Option<Event>),
}

/// The complete v2 state in its stored form.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Image {
    /// The v2 index and other metadata.
    pub meta: Meta,
    /// All nodes except the root, by path.
    pub nodes: BTreeMap<Path, Node>,
    /// Users by name.
    pub users: BTreeMap<UserName, User>,
    /// Roles by name.
    pub roles: BTreeMap<RoleName, Role>,
    /// The event history, by index.
    pub events: BTreeMap<u64, Event>,
}

impl Image {
    /// Applies one row to the image, inserting or deleting it.
    pub fn put(&mut self, row: Row) {
        match row {
            Row::Meta(meta) => self.meta = meta,
            Row::Node(path, node) => insert_or_remove(&mut self.nodes, path, node),
            Row::User(name, user) => insert_or_remove(&mut self.users, name, user),
            Row::Role(name, role) => insert_or_remove(&mut self.roles, name, role),
            Row::Event(index, event) => insert_or_remove(&mut self.events, index, event),
        }
    }
}

fn insert_or_remove<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    };
}
