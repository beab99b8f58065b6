//! Users, roles and the auth flag of the v2 API. A change to them is first planned: it is validated and its writes are
//! computed. Planning changes no state, so it can run either at apply or on the member that receives the request.

use super::command::{
    AuthChange, NewV2UserRecord, RoleChange, UserChange, UserOrRoleChange, V2AuthStoreWrite,
};
use super::error::AuthError;
use super::record::{Role, User};
use crate::state::name::{ROOT, RoleName, UserName};
use imbl::OrdMap;
use std::collections::BTreeSet;

/// Name of the role that anonymous callers get.
pub(super) const GUEST: &str = "guest";

#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct V2AuthStore {
    pub(super) enabled: bool,
    pub(super) users: OrdMap<UserName, User>,
    pub(super) roles: OrdMap<RoleName, Role>,
    /// Size that the users and roles count towards the quota.
    pub(super) bytes: usize,
}

/// A planned change to the users, roles or auth status of etcd's v2 API. The change has been validated, but not applied
/// yet. The plan holds the writes that carry out the change, and the response for the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct V2AuthWritesAndResponse {
    /// Writes that carry out the planned auth change. Each one stores or deletes a v2 user or role, or enables or
    /// disables v2 auth.
    pub writes: Vec<V2AuthStoreWrite>,
    /// The response that the client receives once the planned auth change has been applied.
    pub answer: AuthChangeResponse,
}

/// The response to a v2 auth change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AuthChangeResponse {
    /// The change succeeded and returns no data.
    Done,
    /// Response to a change of a user. The first field is the user's name. The second is the user's roles after the
    /// change. The third is true if the user is reported to the client as newly created.
    User(UserName, Option<Vec<RoleName>>, bool),
    /// Response to a change of a role. The fields are the role's name, the role's key patterns after the change, and
    /// whether the role was newly created.
    Role(RoleName, Role, bool),
}

/// Returns the built-in v2 role `root` as it is shown to clients. Its key patterns allow reading and writing all keys.
pub(super) fn root_role() -> Role {
    let all = || Some(vec!["/*".to_owned()]);
    Role {
        read: all(),
        write: all(),
    }
}

impl V2AuthStore {
    /// Validates `change` and computes its writes and response, without applying it.
    ///
    /// # Errors
    /// Returns an [`AuthError`] if the change is not valid in this state.
    pub(super) fn plan(&self, change: &AuthChange) -> Result<V2AuthWritesAndResponse, AuthError> {
        match change {
            AuthChange::Enable => self.enable(),
            AuthChange::Disable if !self.enabled => Err(AuthError::AlreadyDisabled),
            AuthChange::Disable => Ok(V2AuthWritesAndResponse::done(V2AuthStoreWrite::Enabled(
                false,
            ))),
            AuthChange::PutUser(change) => self.put_user(change),
            AuthChange::DeleteUser(name) if self.enabled && name.as_str() == ROOT => {
                Err(AuthError::RootIsNeeded)
            }
            AuthChange::DeleteUser(name) if !self.users.contains_key(name) => {
                Err(AuthError::NoUserToDelete(name.clone()))
            }
            AuthChange::DeleteUser(name) => Ok(V2AuthWritesAndResponse::done(
                V2AuthStoreWrite::User(name.clone(), UserOrRoleChange::Delete),
            )),
            AuthChange::PutRole(change) => self.put_role(change),
            AuthChange::DeleteRole(name) if name.as_str() == ROOT => {
                Err(AuthError::RootRole(name.clone()))
            }
            AuthChange::DeleteRole(name) if !self.roles.contains_key(name) => {
                Err(AuthError::NoRoleToDelete(name.clone()))
            }
            AuthChange::DeleteRole(name) => Ok(V2AuthWritesAndResponse::done(
                V2AuthStoreWrite::Role(name.clone(), UserOrRoleChange::Delete),
            )),
        }
    }

    /// Returns the roles of a v2 user. For the user `root`, the result always includes the role `root`, even if that
    /// role was revoked.
    pub(super) fn roles_of(&self, name: &UserName) -> Vec<RoleName> {
        let roles = self.users.get(name).and_then(|user| user.roles.clone());
        let mut roles = roles.unwrap_or_default();
        let root = RoleName::from(ROOT);
        if name.as_str() == ROOT && !roles.contains(&root) {
            roles.push(root);
        }
        roles
    }

    fn enable(&self) -> Result<V2AuthWritesAndResponse, AuthError> {
        if self.enabled {
            return Err(AuthError::AlreadyEnabled);
        }
        if !self.users.contains_key(&UserName::from(ROOT)) {
            return Err(AuthError::NoRootUser);
        }
        let mut plan = V2AuthWritesAndResponse::done(V2AuthStoreWrite::Enabled(true));
        let guest = RoleName::from(GUEST);
        if !self.roles.contains_key(&guest) {
            plan.writes.insert(
                0,
                V2AuthStoreWrite::Role(guest, UserOrRoleChange::Create(root_role())),
            );
        }
        Ok(plan)
    }

    fn put_user(&self, change: &UserChange) -> Result<V2AuthWritesAndResponse, AuthError> {
        let name = &change.name;
        let changes = !change.grant.is_empty() || !change.revoke.is_empty();
        let has_roles = change.roles.iter().any(|roles| !roles.is_empty());
        match self.users.get(name) {
            Some(user) if changes || !has_roles => self.change_user(change, user),
            None if changes => Err(AuthError::NoUser(name.clone())),
            known => {
                let password = change.password.clone();
                let password = password.ok_or_else(|| AuthError::NoPassword(name.clone()))?;
                if known.is_some() {
                    return Err(AuthError::UserExists(name.clone()));
                }
                let mut roles = change.roles.clone();
                if name.as_str() == ROOT {
                    let held = roles.get_or_insert_default();
                    if !held.iter().any(|role| role.as_str() == ROOT) {
                        held.push(RoleName::from(ROOT));
                    }
                }
                // etcd reports a user as newly created only if the request named no roles.
                let answer = AuthChangeResponse::User(name.clone(), roles.clone(), !has_roles);
                let write = UserOrRoleChange::Create(NewV2UserRecord { password, roles });
                Ok(V2AuthWritesAndResponse {
                    writes: vec![V2AuthStoreWrite::User(name.clone(), write)],
                    answer,
                })
            }
        }
    }

    fn change_user(
        &self,
        change: &UserChange,
        user: &User,
    ) -> Result<V2AuthWritesAndResponse, AuthError> {
        let name = &change.name;
        let before = match name.as_str() {
            ROOT => Some(self.roles_of(name)),
            _ => user.roles.clone(),
        };
        let mut held: BTreeSet<RoleName> = before.iter().flatten().cloned().collect();
        for role in &change.grant {
            if !held.insert(role.clone()) {
                return Err(AuthError::RoleIsGranted(role.clone(), name.clone()));
            }
        }
        for role in &change.revoke {
            if !held.remove(role) {
                return Err(AuthError::RoleNotGranted(role.clone(), name.clone()));
            }
        }
        let roles = Some(held.into_iter().collect());
        if change.password.is_none() && roles == before {
            return Err(AuthError::UserUnchanged);
        }
        let password = change.password.clone();
        let password = password.unwrap_or_else(|| user.password.clone());
        let write = UserOrRoleChange::Update(NewV2UserRecord {
            password,
            roles: roles.clone(),
        });
        Ok(V2AuthWritesAndResponse {
            writes: vec![V2AuthStoreWrite::User(name.clone(), write)],
            answer: AuthChangeResponse::User(name.clone(), roles, false),
        })
    }

    fn put_role(&self, change: &RoleChange) -> Result<V2AuthWritesAndResponse, AuthError> {
        let name = &change.name;
        if name.as_str() == ROOT {
            return Err(AuthError::RootRole(name.clone()));
        }
        let all = [Some(&change.patterns), change.grant.as_ref()];
        let mut patterns = all
            .into_iter()
            .flatten()
            .flat_map(|role| [&role.read, &role.write]);
        if patterns.any(|list| list.iter().flatten().any(String::is_empty)) {
            return Err(AuthError::EmptyPattern);
        }
        let (is_new, role) = match (self.roles.get(name), &change.grant, &change.revoke) {
            (None, None, None) => (true, change.patterns.clone()),
            (Some(_), None, None) => return Err(AuthError::RoleExists(name.clone())),
            (None, _, _) => return Err(AuthError::NoRole(name.clone())),
            (Some(role), grant, revoke) => (
                false,
                apply_role_change(role, grant.as_ref(), revoke.as_ref())?,
            ),
        };
        let write = match is_new {
            true => UserOrRoleChange::Create(role.clone()),
            false => UserOrRoleChange::Update(role.clone()),
        };
        Ok(V2AuthWritesAndResponse {
            writes: vec![V2AuthStoreWrite::Role(name.clone(), write)],
            answer: AuthChangeResponse::Role(name.clone(), role, is_new),
        })
    }

    /// If `change` grants something to a role or a user, returns the size of that role or user afterwards.
    pub(super) fn bytes_after_grant(&self, change: &AuthChange) -> Option<usize> {
        if let AuthChange::PutRole(change) = change {
            let (grant, role) = (change.grant.as_ref()?, self.roles.get(&change.name)?);
            let none = Role::default();
            let revoke = change.revoke.as_ref().unwrap_or(&none);
            let side = |list: fn(&Role) -> &Option<Vec<String>>| {
                let lists = [role, grant, revoke].map(|it| list(it).as_deref().unwrap_or_default());
                remaining_bytes(lists, String::as_str)
            };
            return Some(side(|role| &role.read) + side(|role| &role.write));
        }
        let AuthChange::PutUser(change) = change else {
            return None;
        };
        let held = self.users.get(&change.name)?.roles.as_deref();
        let lists = [held.unwrap_or_default(), &change.grant, &change.revoke];
        (!change.grant.is_empty()).then(|| remaining_bytes(lists, RoleName::as_str))
    }
}

/// Returns the size of the held and granted items that are not revoked.
fn remaining_bytes<T: Ord>([held, granted, revoked]: [&[T]; 3], text: fn(&T) -> &str) -> usize {
    let revoked = BTreeSet::from_iter(revoked);
    let items = BTreeSet::from_iter(held.iter().chain(granted));
    items
        .difference(&revoked)
        .map(|item| text(item).len())
        .sum()
}

/// Returns `role` with the key patterns of `grant` added and those of `revoke` removed.
fn apply_role_change(
    role: &Role,
    grant: Option<&Role>,
    revoke: Option<&Role>,
) -> Result<Role, AuthError> {
    let side = |list: fn(&Role) -> &Option<Vec<String>>, held: fn(String) -> AuthError| {
        let patterns = |role: &Role| list(role).clone().unwrap_or_default();
        let mut now: BTreeSet<String> = patterns(role).into_iter().collect();
        for pattern in grant.map(patterns).unwrap_or_default() {
            if !now.insert(pattern.clone()) {
                return Err(held(pattern));
            }
        }
        for pattern in revoke.map(patterns).unwrap_or_default() {
            // Revoking a pattern that was never granted is not an error.
            now.remove(&pattern);
        }
        Ok(Some(now.into_iter().collect()))
    };
    let changed = Role {
        read: side(|role| &role.read, AuthError::ReadIsGranted)?,
        write: side(|role| &role.write, AuthError::WriteIsGranted)?,
    };
    match changed == *role {
        true => Err(AuthError::RoleUnchanged),
        false => Ok(changed),
    }
}

impl V2AuthWritesAndResponse {
    fn done(write: V2AuthStoreWrite) -> V2AuthWritesAndResponse {
        V2AuthWritesAndResponse {
            writes: vec![write],
            answer: AuthChangeResponse::Done,
        }
    }
}
