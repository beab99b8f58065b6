//! Model of the users and roles of the v2 API, according to its documentation.

use super::call::Call;
use crate::record::V2Ask;
use crate::text::Text;
use std::collections::{BTreeMap, BTreeSet};

/// A v2 role: the key patterns that it may read and write.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Role {
    pub(super) read: BTreeSet<Text>,
    pub(super) write: BTreeSet<Text>,
}

/// A v2 user: a password and the names of the user's roles.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct User {
    pub(super) password: Text,
    pub(super) roles: BTreeSet<Text>,
}

/// Auth state of the v2 API: the enabled flag, users and roles.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct Auth {
    pub(super) enabled: bool,
    pub(super) users: BTreeMap<Text, User>,
    pub(super) roles: BTreeMap<Text, Role>,
}

/// Access level of a v2 caller.
pub(super) enum Standing {
    /// Full access.
    Admin,
    /// The access that these roles grant.
    Roles(BTreeSet<Text>),
    /// No access, because the user is unknown or the password is wrong.
    Nobody,
}

impl Auth {
    /// Returns the access level of the call's user. A caller without a user name is a guest.
    pub(super) fn standing(&self, call: &Call) -> Standing {
        if !self.enabled {
            return Standing::Admin;
        }
        if call.user.is_empty() {
            return Standing::Roles(BTreeSet::from(["guest".into()]));
        }
        match self.users.get(&call.user) {
            Some(user) if user.password == call.password => {
                let is_admin = call.user.as_str() == "root" || user.roles.contains("root");
                match is_admin {
                    true => Standing::Admin,
                    false => Standing::Roles(user.roles.clone()),
                }
            }
            _ => Standing::Nobody,
        }
    }

    /// Returns whether an access level is sufficient for a request.
    pub(super) fn allows(&self, standing: &Standing, ask: &V2Ask) -> bool {
        let names = match standing {
            Standing::Admin => return true,
            Standing::Nobody => return false,
            Standing::Roles(names) => names,
        };
        let (key, writes) = match ask {
            V2Ask::Put { key, .. } => (key, true),
            V2Ask::Get { key, .. } | V2Ask::Watch { key } => (key, false),
            _ => return false,
        };
        let roles = names.iter().filter_map(|name| self.roles.get(name));
        let mut patterns = roles.flat_map(|role| if writes { &role.write } else { &role.read });
        patterns.any(|pattern| match pattern.strip_suffix('*') {
            Some(start) => key.starts_with(start),
            None => pattern == key,
        })
    }

    /// Returns whether the call's user is authorised to make it.
    pub(super) fn permits(&self, call: &Call) -> bool {
        self.allows(&self.standing(call), &call.ask)
    }
}

impl Auth {
    /// Creates, changes or deletes a user. Returns `None` if the request is invalid in this state.
    pub(super) fn change_user(&mut self, ask: &V2Ask) -> Option<()> {
        match ask {
            V2Ask::User {
                name,
                password,
                roles,
            } => {
                let roles: BTreeSet<Text> = roles.iter().cloned().collect();
                let password = password.clone();
                match self.users.get_mut(name) {
                    Some(user) if roles.is_empty() => user.password = password,
                    Some(_) => return None,
                    None => drop(self.users.insert(name.clone(), User { password, roles })),
                }
                Some(())
            }
            V2Ask::UserDelete { name } if self.enabled && name.as_str() == "root" => None,
            V2Ask::UserDelete { name } => self.users.remove(name).map(drop),
            V2Ask::Grant { name, role } => {
                let roles = &mut self.users.get_mut(name)?.roles;
                roles.insert(role.clone()).then_some(())
            }
            V2Ask::Revoke { name, role } => {
                let roles = &mut self.users.get_mut(name)?.roles;
                roles.remove(role).then_some(())
            }
            _ => None,
        }
    }

    /// Creates, changes or deletes a role. Returns `None` if the request is invalid in this state.
    pub(super) fn change_role(&mut self, ask: &V2Ask) -> Option<()> {
        match ask {
            V2Ask::Role { role, read, write } => {
                let made = Role {
                    read: read.iter().cloned().collect(),
                    write: write.iter().cloned().collect(),
                };
                let is_new = !self.roles.contains_key(role);
                is_new.then(|| drop(self.roles.insert(role.clone(), made)))
            }
            V2Ask::RoleDelete { role } => self.roles.remove(role).map(drop),
            V2Ask::Allow { role, pattern } => {
                let role = self.roles.get_mut(role)?;
                let (reads, writes) = (&mut role.read, &mut role.write);
                (reads.insert(pattern.clone()) && writes.insert(pattern.clone())).then_some(())
            }
            V2Ask::Forbid { role, pattern } => {
                let role = self.roles.get_mut(role)?;
                let read = role.read.remove(pattern);
                let written = role.write.remove(pattern);
                (read || written).then_some(())
            }
            _ => None,
        }
    }
}
