//! What is asked over etcd's v2 API, which has keys, users and roles of its own.

use crate::text::Text;
use serde::{Deserialize, Serialize};

/// One request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum V2Ask {
    /// Writes a key.
    Put {
        /// The key, with a `/` before it.
        key: Text,
        /// Its new value. A judge tells reads apart by it, so that no two writes should have the same.
        value: Text,
    },
    /// Reads a key.
    Get {
        /// The key.
        key: Text,
        /// Ask for what no majority knows better.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        quorum: bool,
    },
    /// Waits for the next change of a key, for as long as the step may take.
    Watch {
        /// The key.
        key: Text,
    },
    /// Makes a user, or gives it another password.
    User {
        /// Who.
        name: Text,
        /// Password id.
        password: Text,
        /// Its roles; none for `root`, which has its own, and for another password.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        roles: Vec<Text>,
    },
    /// Deletes a user.
    UserDelete {
        /// Who.
        name: Text,
    },
    /// Gives a user a role.
    Grant {
        /// Who.
        name: Text,
        /// Which.
        role: Text,
    },
    /// Takes a role from a user.
    Revoke {
        /// Who.
        name: Text,
        /// Which.
        role: Text,
    },
    /// Makes a role.
    Role {
        /// Its name.
        role: Text,
        /// Patterns of keys that may be read.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        read: Vec<Text>,
        /// Patterns of keys that may be written.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        write: Vec<Text>,
    },
    /// Deletes a role.
    RoleDelete {
        /// Which.
        role: Text,
    },
    /// Gives a role a pattern for reading and writing.
    Allow {
        /// Which.
        role: Text,
        /// The pattern.
        pattern: Text,
    },
    /// Takes a pattern for reading and writing from a role.
    Forbid {
        /// Which.
        role: Text,
        /// The pattern.
        pattern: Text,
    },
    /// Users and roles decide from now on.
    Enable {},
    /// Or no more.
    Disable {},
}

impl V2Ask {
    /// Whether it waits for a change.
    pub(crate) fn is_watch(&self) -> bool {
        matches!(self, V2Ask::Watch { .. })
    }

    /// Whether it changes nothing.
    pub fn is_read(&self) -> bool {
        matches!(self, V2Ask::Get { .. } | V2Ask::Watch { .. })
    }
}
