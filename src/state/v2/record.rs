//! The row types in which the v2 state is stored, and [`PersistedV2StateRecords`], the complete stored v2 state.

use super::path::Path;
use crate::state::name::{RoleName, UserName};
use crate::state::password::PasswordHash;
use bytes::Bytes;
use std::collections::BTreeMap;

/// A key or a directory in the v2 tree.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct V2TreeNode {
    /// The content of the node: either the value of a key, or `Directory`.
    pub content: V2NodeContent,
    /// The v2 index (change sequence number) at which the key or directory was created.
    pub created: u64,
    /// The v2 index (change sequence number) at which the content of the key or directory last changed.
    pub modified: u64,
    /// Expiry time in nanoseconds since the Unix epoch, if the node has a TTL.
    pub expires: Option<i64>,
}

/// The content of a node in the v2 tree: either a key's value or a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum V2NodeContent {
    /// The node is a key, and this is its value.
    Value(Bytes),
    /// A directory, which contains other nodes.
    Directory,
}

impl V2TreeNode {
    /// Whether the node is a directory.
    pub fn is_directory(&self) -> bool {
        self.content == V2NodeContent::Directory
    }

    /// Returns the value of the node, which is empty for a directory.
    pub fn value(&self) -> Bytes {
        match &self.content {
            V2NodeContent::Value(value) => value.clone(),
            V2NodeContent::Directory => Bytes::new(),
        }
    }
}

/// Converts a value to text for clients. Invalid UTF-8 becomes replacement characters, as in etcd.
pub fn text(value: &Bytes) -> String {
    String::from_utf8_lossy(value).into_owned()
}

/// The kind of change that a v2 event reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum V2EventAction {
    /// A key or directory was written unconditionally, whether or not a key existed at its path.
    Set,
    /// A key or directory was created at a path that was unused.
    Create,
    /// The value or expiry time of an existing key or directory was changed.
    Update,
    /// A key was updated by a conditional request, because the key had the expected value or modified index.
    CompareAndSwap,
    /// A client deleted a key or directory.
    Delete,
    /// A key was deleted by a conditional request, because the key had the expected value or modified index.
    CompareAndDelete,
    /// A key or directory was deleted because its TTL ran out.
    Expire,
}

impl V2EventAction {
    /// Whether the action removes the key or directory.
    pub fn is_removal(self) -> bool {
        matches!(
            self,
            V2EventAction::Delete | V2EventAction::CompareAndDelete | V2EventAction::Expire
        )
    }
}

/// A change to a v2 key or directory, as reported to the client that made it and to watchers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct V2KeyEvent {
    /// Kind of change.
    pub action: V2EventAction,
    /// Path of the changed node.
    pub path: Path,
    /// The node after the change. A removed node has an empty value.
    pub node: V2TreeNode,
    /// The node before the change, if it existed.
    pub previous: Option<V2TreeNode>,
}

impl V2KeyEvent {
    /// Whether the event changes `path`, and that is a key rather than a directory before or after the change.
    pub(crate) fn is_of_plain_key(&self, path: &Path) -> bool {
        let mut nodes = [Some(&self.node), self.previous.as_ref()].into_iter();
        self.path == *path && nodes.any(|node| node.is_some_and(|node| !node.is_directory()))
    }
}

/// The stored record of a v2 user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct User {
    /// Hash of the user's password.
    pub password: PasswordHash,
    /// The v2 index (change sequence number) at which the password was set. A request carries this index from its
    /// password check. If the index differs when the request is applied, the password has changed in between.
    pub password_index: u64,
    /// Names of the user's roles. A name may refer to a role that does not exist. `None` means that the list has never
    /// been set. Responses to clients distinguish that case from an empty list.
    pub roles: Option<Vec<RoleName>>,
}

/// A v2 role: patterns of the keys that its holders may read and write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Role {
    /// Patterns of the keys that the role may read. `None` means that the list has never been set. Responses to clients
    /// distinguish that case from an empty list.
    pub read: Option<Vec<String>>,
    /// Patterns of the keys that the role may write. `None` means that the list has never been set. Responses to
    /// clients distinguish that case from an empty list.
    pub write: Option<Vec<String>>,
}

/// Fixed-size metadata of the v2 state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct V2StateMeta {
    /// The v2 index: the sequence number of the last change.
    pub index: u64,
    /// Whether v2 auth is enabled.
    pub auth_enabled: bool,
    /// The lowest v2 index at which a watch can still start without missing an event. Events with a lower index have
    /// been evicted from the event history.
    pub told_from: u64,
}

/// The metadata of a v2 state to which no change has been applied yet. The v2 index starts at 3. This matches a new
/// single-member etcd cluster, because etcd makes three internal changes when it starts.
impl Default for V2StateMeta {
    fn default() -> V2StateMeta {
        V2StateMeta {
            index: 3,
            auth_enabled: false,
            told_from: 0,
        }
    }
}

/// A write to one database row of the v2 state. It holds the row's new contents, or `None` if the row is deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum V2Row {
    /// Stores the metadata of the v2 state, such as the v2 index.
    Meta(V2StateMeta),
    /// Stores the key or directory at this path. If the node is `None`, its row is deleted.
    Node(Path, Option<V2TreeNode>),
    /// Stores the user with this name. If the user is `None`, its row is deleted.
    User(UserName, Option<User>),
    /// Stores the role with this name. If the role is `None`, its row is deleted.
    Role(RoleName, Option<Role>),
    /// Stores the event with this v2 index in the event history. If the event is `None`, its row is deleted.
    Event(u64, Option<V2KeyEvent>),
}

/// The complete v2 state in its stored form.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PersistedV2StateRecords {
    /// The v2 index and other metadata.
    pub meta: V2StateMeta,
    /// All nodes except the root, by path.
    pub nodes: BTreeMap<Path, V2TreeNode>,
    /// Users by name.
    pub users: BTreeMap<UserName, User>,
    /// Roles by name.
    pub roles: BTreeMap<RoleName, Role>,
    /// Recent v2 events, which are kept for watchers. The map key is the v2 index (change sequence number) of the
    /// event.
    pub events: BTreeMap<u64, V2KeyEvent>,
}

impl PersistedV2StateRecords {
    /// Applies one row write to this stored state: inserts, replaces or deletes the row.
    pub fn put(&mut self, row: V2Row) {
        match row {
            V2Row::Meta(meta) => self.meta = meta,
            V2Row::Node(path, node) => insert_or_remove(&mut self.nodes, path, node),
            V2Row::User(name, user) => insert_or_remove(&mut self.users, name, user),
            V2Row::Role(name, role) => insert_or_remove(&mut self.roles, name, role),
            V2Row::Event(index, event) => insert_or_remove(&mut self.events, index, event),
        }
    }
}

fn insert_or_remove<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key, value),
        None => map.remove(&key),
    };
}
