//! Requests of etcd's v2 API, which has its own keys, users and roles.

use crate::text::Text;
use serde::{Deserialize, Serialize};

/// A request of etcd's v2 API.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum V2Ask {
    /// Writes a key.
    Put {
        /// Key to write, with a leading `/`.
        key: Text,
        /// Value to write. Values should be unique, because the checker matches reads to writes by value.
        value: Text,
    },
    /// Reads a key.
    Get {
        /// Key to read.
        key: Text,
        /// Whether to make a quorum read.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        quorum: bool,
    },
    /// Waits for the next change of a key, or until the call times out.
    Watch {
        /// Key to watch.
        key: Text,
    },
    /// Creates a user, or changes an existing user's password.
    User {
        /// Name of the user.
        name: Text,
        /// Short id that stands in for the user's password. Histories do not contain real passwords.
        password: Text,
        /// Roles that a new user starts with. The list is empty if the request changes a password. It is also empty for
        /// the user `root`, which always has the role `root`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        roles: Vec<Text>,
    },
    /// Deletes a user.
    UserDelete {
        /// Name of the user.
        name: Text,
    },
    /// Grants a role to a user.
    Grant {
        /// Name of the user.
        name: Text,
        /// Role to grant.
        role: Text,
    },
    /// Revokes a role from a user.
    Revoke {
        /// Name of the user.
        name: Text,
        /// Role to revoke.
        role: Text,
    },
    /// Creates a role.
    Role {
        /// Name of the role.
        role: Text,
        /// Patterns of the keys that the role may read.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        read: Vec<Text>,
        /// Patterns of the keys that the role may write.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        write: Vec<Text>,
    },
    /// Deletes a role.
    RoleDelete {
        /// Role to delete.
        role: Text,
    },
    /// Grants a role both read access and write access to the keys that match a pattern.
    Allow {
        /// Name of the role.
        role: Text,
        /// Pattern of the keys to which the role gets access.
        pattern: Text,
    },
    /// Revokes both the read access and the write access of a role to the keys that match a pattern.
    Forbid {
        /// Name of the role.
        role: Text,
        /// Pattern of the keys to which the role loses access.
        pattern: Text,
    },
    /// Enables v2 authentication.
    Enable {},
    /// Disables v2 authentication.
    Disable {},
    /// Reads a key, or a directory with all its descendants.
    GetRecursive {
        /// Key or directory to read.
        key: Text,
    },
    /// Waits for the next change of a key or of any descendant, or until the call times out.
    WatchRecursive {
        /// Key or directory to watch.
        key: Text,
    },
    /// Returns the first change of a key (`waitIndex=1`), and waits for it if there has been none.
    WatchHistory {
        /// Key to watch.
        key: Text,
    },
    /// Deletes a key or a directory.
    Delete {
        /// Key or directory to delete.
        key: Text,
        /// Whether the request may delete a directory with all its descendants.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        recursive: bool,
    },
    /// Reads a user's roles.
    UserGet {
        /// Name of the user.
        name: Text,
    },
    /// Lists all users.
    UserList {},
    /// Grants some roles to a user, and then revokes some.
    UserUpdate {
        /// Name of the user.
        name: Text,
        /// Roles to grant.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        grant: Vec<Text>,
        /// Roles to revoke.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        revoke: Vec<Text>,
    },
    /// Reads a role's patterns.
    RoleGet {
        /// Name of the role.
        role: Text,
    },
    /// Lists all roles.
    RoleList {},
    /// Grants some patterns to a role, and then revokes some. Without any pattern, the request creates the role.
    RoleUpdate {
        /// Name of the role.
        role: Text,
        /// Patterns to grant for reading.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        grant_read: Vec<Text>,
        /// Patterns to grant for writing.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        grant_write: Vec<Text>,
        /// Patterns to revoke for reading.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        revoke_read: Vec<Text>,
        /// Patterns to revoke for writing.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        revoke_write: Vec<Text>,
    },
}

impl V2Ask {
    /// Returns whether the request is read-only.
    pub fn is_read(&self) -> bool {
        use V2Ask::{Get, GetRecursive, RoleGet, RoleList, UserGet, UserList};
        self.is_watch()
            || matches!(
                self,
                Get { .. }
                    | GetRecursive { .. }
                    | UserGet { .. }
                    | UserList {}
                    | RoleGet { .. }
                    | RoleList {}
            )
    }

    /// Returns whether the request waits for a change.
    pub fn is_watch(&self) -> bool {
        matches!(
            self,
            V2Ask::Watch { .. } | V2Ask::WatchRecursive { .. } | V2Ask::WatchHistory { .. }
        )
    }
}
