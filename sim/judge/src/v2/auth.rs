//! Model of the users and roles of the v2 API, according to its documentation.

use super::call::V2Call;
use crate::record::V2Ask;
use crate::text::Text;
use std::collections::{BTreeMap, BTreeSet};

/// A role of the v2 API. It holds the patterns of the keys that the role may read, and of the keys that it may write.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct V2Role {
    pub(super) read: BTreeSet<Text>,
    pub(super) write: BTreeSet<Text>,
}

/// A v2 user: a password and the names of the user's roles.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct V2User {
    pub(super) password: Text,
    pub(super) roles: BTreeSet<Text>,
}

/// Auth state of the v2 API. It holds the users, the roles, and whether auth is enabled.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(super) struct V2AuthState {
    pub(super) enabled: bool,
    pub(super) users: BTreeMap<Text, V2User>,
    pub(super) roles: BTreeMap<Text, V2Role>,
}

/// Access level of a v2 caller.
pub(super) enum V2CallerAccessLevel {
    /// The caller has full access, as an administrator.
    Admin,
    /// The caller has only the permissions of the roles with these names.
    Roles(BTreeSet<Text>),
    /// No access, because the user is unknown or the password is wrong.
    Unauthenticated,
}

impl V2AuthState {
    /// Returns the access level of the user who makes `call`. A call without a user name gets the access of the role
    /// `guest`.
    pub(super) fn access_of(&self, call: &V2Call) -> V2CallerAccessLevel {
        if !self.enabled {
            return V2CallerAccessLevel::Admin;
        }
        if call.user.is_empty() {
            return V2CallerAccessLevel::Roles(BTreeSet::from(["guest".into()]));
        }
        match self.users.get(&call.user) {
            Some(user) if user.password == call.password => {
                let is_admin = call.user.as_str() == "root" || user.roles.contains("root");
                match is_admin {
                    true => V2CallerAccessLevel::Admin,
                    false => V2CallerAccessLevel::Roles(user.roles.clone()),
                }
            }
            _ => V2CallerAccessLevel::Unauthenticated,
        }
    }

    /// Returns whether an access level is sufficient for a request.
    pub(super) fn allows(&self, access: &V2CallerAccessLevel, request: &V2Ask) -> bool {
        let names = match access {
            V2CallerAccessLevel::Admin => return true,
            V2CallerAccessLevel::Unauthenticated => return false,
            V2CallerAccessLevel::Roles(names) => names,
        };
        let (key, writes) = match request {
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

    /// Returns whether the user who makes `call` has the permission for it.
    pub(super) fn permits(&self, call: &V2Call) -> bool {
        self.allows(&self.access_of(call), &call.request)
    }
}

impl V2AuthState {
    /// Creates, changes or deletes a user. Returns `None` if the request is invalid in this state.
    pub(super) fn change_user(&mut self, request: &V2Ask) -> Option<()> {
        match request {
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
                    None => drop(self.users.insert(name.clone(), V2User { password, roles })),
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
    pub(super) fn change_role(&mut self, request: &V2Ask) -> Option<()> {
        match request {
            V2Ask::Role { role, read, write } => {
                let made = V2Role {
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
