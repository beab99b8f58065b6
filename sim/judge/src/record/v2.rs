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
}

impl V2Ask {
    /// Returns whether the request is read-only: a get or a watch.
    pub fn is_read(&self) -> bool {
        matches!(self, V2Ask::Get { .. } | V2Ask::Watch { .. })
    }
}
