//! Requests of the v2 model. Recorded requests that differ only in their form become the same request here.

use crate::record::V2Ask;
use crate::text::Text;
use std::collections::BTreeSet;

/// The keys that a v2 request addresses.
#[derive(PartialEq)]
pub(super) struct V2Scope {
    /// Name of the key or directory, without a trailing slash. It is empty for the root directory.
    pub(super) path: Text,
    /// Whether the request names the path with a trailing slash.
    pub(super) slash: bool,
    pub(super) recursive: bool,
    /// Whether a watch begins at the first change, instead of the next one.
    pub(super) from_start: bool,
}

impl V2Scope {
    pub(super) fn new(key: &str, recursive: bool) -> V2Scope {
        V2Scope {
            path: key.trim_end_matches('/').into(),
            slash: key.ends_with('/'),
            recursive,
            from_start: false,
        }
    }

    /// Returns the part of `path` after this scope's path and a slash, or `None` if `path` is not a descendant.
    pub(super) fn relative<'p>(&self, path: &'p str) -> Option<&'p str> {
        path.strip_prefix(self.path.as_str())?.strip_prefix('/')
    }

    /// Returns whether `path` is this scope's path or, in a recursive scope, one of its descendants.
    pub(super) fn contains(&self, path: &str) -> bool {
        self.path == path || (self.recursive && self.relative(path).is_some())
    }
}

/// Key patterns for reading and for writing, as a request lists them.
#[derive(Default, PartialEq)]
pub(super) struct V2Patterns {
    pub(super) read: Vec<Text>,
    pub(super) write: Vec<Text>,
}

#[derive(PartialEq)]
pub(super) enum V2Request {
    /// Writes a key. The value is `None` if no response of the history contains it. States that differ only in such
    /// values are then equal, which keeps the search small when many writes have an unknown outcome.
    Put(V2Scope, Option<Text>),
    Get(V2Scope),
    Watch(V2Scope),
    Delete(V2Scope),
    Enable,
    Disable,
    PutUser {
        name: Text,
        password: Text,
        roles: Vec<Text>,
    },
    UpdateUser {
        name: Text,
        grant: Vec<Text>,
        revoke: Vec<Text>,
    },
    DeleteUser(Text),
    GetUser(Text),
    ListUsers,
    CreateRole(Text, V2Patterns),
    UpdateRole {
        name: Text,
        grant: V2Patterns,
        revoke: V2Patterns,
    },
    /// The flag says whether the role also leaves its users.
    DeleteRole(Text, bool),
    GetRole(Text),
    ListRoles,
}

impl V2Request {
    /// Converts a recorded request. `returned_values` holds the values that the responses of the history contain.
    #[expect(clippy::too_many_lines, reason = "one arm for each request")]
    pub(super) fn new(ask: &V2Ask, returned_values: &BTreeSet<&Text>) -> V2Request {
        let both = |pattern: Text| V2Patterns {
            read: vec![pattern.clone()],
            write: vec![pattern],
        };
        let update_user = |name, grant, revoke| V2Request::UpdateUser {
            name,
            grant,
            revoke,
        };
        let update_role = |name, grant, revoke| V2Request::UpdateRole {
            name,
            grant,
            revoke,
        };
        let none = V2Patterns::default();
        match ask.clone() {
            V2Ask::Put { key, value } => {
                let value = returned_values.contains(&value).then_some(value);
                V2Request::Put(V2Scope::new(&key, false), value)
            }
            V2Ask::Get { key, .. } => V2Request::Get(V2Scope::new(&key, false)),
            V2Ask::Watch { key } => V2Request::Watch(V2Scope::new(&key, false)),
            V2Ask::User {
                name,
                password,
                roles,
            } => V2Request::PutUser {
                name,
                password,
                roles,
            },
            V2Ask::UserDelete { name } => V2Request::DeleteUser(name),
            V2Ask::Grant { name, role } => update_user(name, vec![role], Vec::new()),
            V2Ask::Revoke { name, role } => update_user(name, Vec::new(), vec![role]),
            V2Ask::Role { role, read, write } => {
                V2Request::CreateRole(role, V2Patterns { read, write })
            }
            V2Ask::RoleDelete { role } => V2Request::DeleteRole(role, false),
            V2Ask::Allow { role, pattern } => update_role(role, both(pattern), none),
            V2Ask::Forbid { role, pattern } => update_role(role, none, both(pattern)),
            V2Ask::Enable {} => V2Request::Enable,
            V2Ask::Disable {} => V2Request::Disable,
            V2Ask::GetRecursive { key } => V2Request::Get(V2Scope::new(&key, true)),
            V2Ask::WatchRecursive { key } => V2Request::Watch(V2Scope::new(&key, true)),
            V2Ask::WatchHistory { key } => V2Request::Watch(V2Scope {
                from_start: true,
                ..V2Scope::new(&key, false)
            }),
            V2Ask::Delete { key, recursive } => V2Request::Delete(V2Scope::new(&key, recursive)),
            V2Ask::UserGet { name } => V2Request::GetUser(name),
            V2Ask::UserList {} => V2Request::ListUsers,
            V2Ask::UserUpdate {
                name,
                grant,
                revoke,
            } => V2Request::UpdateUser {
                name,
                grant,
                revoke,
            },
            V2Ask::RoleGet { role } => V2Request::GetRole(role),
            V2Ask::RoleList {} => V2Request::ListRoles,
            V2Ask::RoleUpdate {
                role: name,
                grant_read,
                grant_write,
                revoke_read,
                revoke_write,
            } => {
                let [grant, revoke] = [(grant_read, grant_write), (revoke_read, revoke_write)]
                    .map(|(read, write)| V2Patterns { read, write });
                match grant == V2Patterns::default() && revoke == V2Patterns::default() {
                    true => V2Request::CreateRole(name, grant),
                    false => V2Request::UpdateRole {
                        name,
                        grant,
                        revoke,
                    },
                }
            }
        }
    }

    pub(super) fn is_read(&self) -> bool {
        matches!(
            self,
            V2Request::Get(_)
                | V2Request::Watch(_)
                | V2Request::GetUser(_)
                | V2Request::ListUsers
                | V2Request::GetRole(_)
                | V2Request::ListRoles
        )
    }

    /// Returns the keys that the request addresses, or `None` if it is about users, roles or the auth setting.
    pub(super) fn scope(&self) -> Option<&V2Scope> {
        match self {
            V2Request::Put(scope, _)
            | V2Request::Get(scope)
            | V2Request::Watch(scope)
            | V2Request::Delete(scope) => Some(scope),
            _ => None,
        }
    }
}
