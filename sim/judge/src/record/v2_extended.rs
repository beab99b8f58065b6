//! Requests of etcd's v2 API that [`V2Ask`](super::V2Ask) cannot express. That enum is exhaustive and stable, so it
//! gains no variants.

use crate::text::Text;
use serde::{Deserialize, Serialize};

/// A [`V2ExtendedAsk`] with the credentials of its caller.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct V2ExtendedCall {
    /// User name, or empty for an anonymous caller.
    #[serde(default, skip_serializing_if = "Text::is_empty")]
    pub user: Text,
    /// Short id that stands in for the password. Histories do not contain real passwords.
    #[serde(default, skip_serializing_if = "Text::is_empty")]
    pub password: Text,
    /// The v2 request.
    pub ask: V2ExtendedAsk,
}

impl V2ExtendedCall {
    /// Creates a call of `user`, whose password has the id `password`. Both are empty for an anonymous caller.
    pub fn new(user: Text, password: Text, ask: V2ExtendedAsk) -> V2ExtendedCall {
        V2ExtendedCall {
            user,
            password,
            ask,
        }
    }
}

/// A request of etcd's v2 API that deletes keys, covers a whole directory, reads users or roles, or makes several
/// changes to one of them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[non_exhaustive]
pub enum V2ExtendedAsk {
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

impl V2ExtendedAsk {
    /// Returns whether the request is read-only.
    pub fn is_read(&self) -> bool {
        !matches!(
            self,
            V2ExtendedAsk::Delete { .. }
                | V2ExtendedAsk::UserUpdate { .. }
                | V2ExtendedAsk::RoleUpdate { .. }
        )
    }

    /// Describes the request, such as `recursive get /k`.
    pub(crate) fn describe(&self) -> String {
        let list = |items: &[Text]| {
            let quoted: Vec<String> = items
                .iter()
                .map(|item| format!("`{}`", item.escape_debug()))
                .collect();
            quoted.join(" ")
        };
        match self {
            V2ExtendedAsk::GetRecursive { key } => format!("recursive get {key}"),
            V2ExtendedAsk::WatchRecursive { key } => format!("recursive watch {key}"),
            V2ExtendedAsk::WatchHistory { key } => format!("watch {key} from index 1"),
            V2ExtendedAsk::Delete { key, recursive } => match recursive {
                true => format!("recursive delete {key}"),
                false => format!("delete {key}"),
            },
            V2ExtendedAsk::UserGet { name } => format!("get user {name}"),
            V2ExtendedAsk::UserList {} => "list users".to_owned(),
            V2ExtendedAsk::UserUpdate {
                name,
                grant,
                revoke,
            } => format!(
                "update user {name}: grant [{}], revoke [{}]",
                list(grant),
                list(revoke)
            ),
            V2ExtendedAsk::RoleGet { role } => format!("get role {role}"),
            V2ExtendedAsk::RoleList {} => "list roles".to_owned(),
            V2ExtendedAsk::RoleUpdate {
                role,
                grant_read,
                grant_write,
                revoke_read,
                revoke_write,
            } => format!(
                "update role {role}: grant read [{}] and write [{}], revoke read [{}] and write [{}]",
                list(grant_read),
                list(grant_write),
                list(revoke_read),
                list(revoke_write)
            ),
        }
    }
}
