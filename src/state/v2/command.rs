//! Commands of the v2 API and their callers.

use super::path::{Path, V2KeyOrSubtree};
use super::record::{Role, V2EventAction};
use crate::state::name::{RoleName, UserName};
use crate::state::password::PasswordHash;
use bytes::Bytes;

/// One v2 request, with its caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    /// The caller of the request.
    pub caller: Caller,
    /// The requested operation.
    pub op: Op,
}

/// The caller of a v2 request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Caller {
    /// An anonymous caller, which gets the permissions of the role `guest`.
    Guest,
    /// A user whose password the receiving member has verified. The number is the v2 index at which that password was
    /// set. When the request is applied, the number reveals whether the password has changed since it was verified.
    User(UserName, u64),
    /// A caller who is identified by the common name (CN) of a client certificate. If no v2 user has that name, the
    /// caller is treated as a guest (an anonymous caller).
    Certificate(UserName),
    /// A caller whose password was not verified, because auth was disabled on the receiving member.
    Unverified,
    /// A caller whose permissions have already been checked by the member that received the request
    /// (`--v2-auth=receiver`). The permissions are not checked again when the request is applied.
    Decided,
}

/// Setting that selects where the permissions of v2 API requests are checked (`--v2-auth`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum V2PermissionCheckMode {
    /// Permissions are checked when the request's log entry is applied, as for the v3 API.
    Apply,
    /// Permissions are checked on the member that receives the request, against its local state, as in etcd.
    Receiver,
}

/// The operation that a v2 command requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    /// Creates, updates or deletes one key or directory.
    Write(KeyWrite),
    /// Deletes all v2 keys and directories that have expired by this time, in nanoseconds since the Unix epoch. Clients
    /// cannot request this operation.
    Expire(i64),
    /// Changes a v2 user, changes a v2 role, or enables or disables v2 auth.
    Change(AuthChange),
    /// Writes v2 users and roles without validating the change again. This operation is used with `--v2-auth=receiver`:
    /// the member that receives a request validates it and computes the writes before it proposes them. As in etcd, the
    /// writes overwrite any change that was applied in the meantime.
    Store(Vec<V2AuthStoreWrite>),
}

/// The HTTP method of a v2 write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum V2WriteMethod {
    /// Writes the key or directory at the given path.
    #[default]
    Put,
    /// Creates a key or directory inside the given directory, with a generated name that sorts after all earlier ones.
    Post,
    /// Deletes the key or directory at the given path.
    Delete,
}

/// Request to create, update or delete one v2 key or directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyWrite {
    /// HTTP method of the request.
    pub method: V2WriteMethod,
    /// Path of the key or directory.
    pub path: Path,
    /// Whether the requested path has a trailing slash ([`V2KeyOrSubtree::slash`]).
    pub slash: bool,
    /// The new value.
    pub value: Bytes,
    /// Whether the write is for a directory rather than a key.
    pub directory: bool,
    /// Whether a deletion also removes all descendants.
    pub recursive: bool,
    /// Expiry time of the key or directory, in nanoseconds since the Unix epoch.
    pub expires: Option<i64>,
    /// Whether the write only refreshes the expiry time. Such a write keeps the key's value and does not notify
    /// watchers.
    pub refresh: bool,
    /// Preconditions of the write.
    pub conditions: V2WriteConditions,
}

impl KeyWrite {
    /// Creates a write with an empty value and no options or conditions.
    pub fn new(method: V2WriteMethod, path: Path) -> KeyWrite {
        KeyWrite {
            method,
            path,
            slash: false,
            value: Bytes::new(),
            directory: false,
            recursive: false,
            expires: None,
            refresh: false,
            conditions: V2WriteConditions::default(),
        }
    }

    /// Returns the keys that the write affects.
    pub fn scope(&self) -> V2KeyOrSubtree {
        V2KeyOrSubtree {
            path: self.path.clone(),
            slash: self.slash,
            recursive: self.recursive,
        }
    }

    /// Returns the v2 action that this write performs if it succeeds.
    pub fn action(&self) -> V2EventAction {
        let compares = self.conditions.has_comparison();
        match (self.method, self.conditions.exists) {
            (V2WriteMethod::Post, _) | (V2WriteMethod::Put, Some(false)) => V2EventAction::Create,
            (V2WriteMethod::Put, _) if compares => V2EventAction::CompareAndSwap,
            (V2WriteMethod::Put, Some(true)) => V2EventAction::Update,
            (V2WriteMethod::Put, None) => V2EventAction::Set,
            (V2WriteMethod::Delete, _) if compares => V2EventAction::CompareAndDelete,
            (V2WriteMethod::Delete, _) => V2EventAction::Delete,
        }
    }
}

/// Preconditions of a v2 write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct V2WriteConditions {
    /// Whether the key or directory must already exist (`prevExist`); `None` allows either.
    pub exists: Option<bool>,
    /// The value that the key must have for the write to succeed (`prevValue`). An empty value accepts any current
    /// value.
    pub value: Bytes,
    /// The modified index that the key must have for the write to succeed (`prevIndex`). A value of 0 accepts any
    /// index.
    pub index: u64,
}

impl V2WriteConditions {
    /// Whether the write is conditional on the key's current value (`prevValue`) or on its current modified index
    /// (`prevIndex`).
    fn has_comparison(&self) -> bool {
        !self.value.is_empty() || self.index != 0
    }
}

/// A change to the auth configuration of the v2 API. It changes a user, changes a role, or enables or disables auth.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuthChange {
    /// Enables v2 auth.
    Enable,
    /// Disables v2 auth.
    Disable,
    /// Creates a user, or changes a user's password or roles.
    PutUser(UserChange),
    /// Deletes a user.
    DeleteUser(UserName),
    /// Creates a role, or changes a role's key patterns.
    PutRole(RoleChange),
    /// Deletes a v2 role. The name of the role is not removed from the role lists of the users who hold it.
    DeleteRole(RoleName),
}

/// Request to create a v2 user, or to change a user's password or roles.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct UserChange {
    /// Name of the user.
    pub name: UserName,
    /// Hash of the new password, if the request sets one.
    pub password: Option<PasswordHash>,
    /// Initial roles of a new user. `None` means that the request omitted the field. That case is not treated as an
    /// empty list, because responses to clients distinguish the two.
    pub roles: Option<Vec<RoleName>>,
    /// Roles to grant to the user.
    pub grant: Vec<RoleName>,
    /// Roles to revoke from the user. They are revoked after the roles in `grant` have been granted.
    pub revoke: Vec<RoleName>,
}

/// Request to create a v2 role, or to change the key patterns that a role may read and write.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RoleChange {
    /// Name of the role.
    pub name: RoleName,
    /// The key patterns that the role may read and write, if this request creates the role.
    pub patterns: Role,
    /// Key patterns to add to the role.
    pub grant: Option<Role>,
    /// Key patterns to remove from the role. They are removed after the patterns in `grant` have been added.
    pub revoke: Option<Role>,
}

/// One write to the v2 auth data. It stores or deletes a user or a role, or it enables or disables v2 auth.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum V2AuthStoreWrite {
    /// Enables v2 auth if the value is `true`, and disables it if the value is `false`.
    Enabled(bool),
    /// Creates, updates or deletes a user.
    User(UserName, UserOrRoleChange<NewV2UserRecord>),
    /// Creates, updates or deletes a role.
    Role(RoleName, UserOrRoleChange<Role>),
}

/// A change to the stored record of a v2 user or a v2 role. The record is created, updated or deleted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UserOrRoleChange<T> {
    /// Creates the record of the user or role. The record must not exist yet.
    Create(T),
    /// Replaces the record of the user or role. The record must already exist.
    Update(T),
    /// Deletes the record of the user or role.
    Delete,
}

/// The complete new contents of a v2 user record.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewV2UserRecord {
    /// Hash of the user's password.
    pub password: PasswordHash,
    /// The user's roles, or `None` if they have never been set.
    pub roles: Option<Vec<RoleName>>,
}
