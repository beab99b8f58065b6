//! Model of the requests that change or read the users, the roles and the auth setting of the v2 API.

use super::auth::{GUEST, ROOT, V2AuthState, V2Role, V2User};
use super::refusal::V2Refusal;
use super::request::{V2Patterns, V2Request};
use crate::text::Text;
use std::collections::BTreeSet;

impl V2AuthState {
    /// Executes a request that changes users, roles or the auth setting. Other requests have no effect. After an error,
    /// the state may be partly changed.
    pub(super) fn change(&mut self, request: &V2Request) -> Result<(), V2Refusal> {
        match request {
            V2Request::Enable if self.enabled => return Err(V2Refusal::AlreadyEnabled),
            V2Request::Enable if !self.users.contains_key(ROOT) => {
                return Err(V2Refusal::NoRootUser);
            }
            V2Request::Enable => {
                self.enabled = true;
                self.roles.entry(GUEST.into()).or_insert_with(all_keys);
            }
            V2Request::Disable if !self.enabled => return Err(V2Refusal::AlreadyDisabled),
            V2Request::Disable => self.enabled = false,
            V2Request::PutUser {
                name,
                password,
                roles,
            } => self.put_user(name, password, roles)?,
            V2Request::UpdateUser {
                name,
                grant,
                revoke,
            } => self.update_user(name, grant, revoke)?,
            V2Request::DeleteUser(name) if self.enabled && name == ROOT => {
                return Err(V2Refusal::RootUserDeleted);
            }
            V2Request::DeleteUser(name) => {
                let removed = self.users.remove(name);
                removed.ok_or_else(|| V2Refusal::NoUserToDelete(name.clone()))?;
            }
            V2Request::CreateRole(name, _)
            | V2Request::UpdateRole { name, .. }
            | V2Request::DeleteRole(name, _)
                if name == ROOT =>
            {
                return Err(V2Refusal::RootRoleChanged);
            }
            V2Request::CreateRole(name, patterns) => self.create_role(name, patterns)?,
            V2Request::UpdateRole {
                name,
                grant,
                revoke,
            } => self.update_role(name, grant, revoke)?,
            V2Request::DeleteRole(name, leaves_users) => {
                let removed = self.roles.remove(name);
                removed.ok_or_else(|| V2Refusal::NoRoleToDelete(name.clone()))?;
                for user in self.users.values_mut().filter(|_| *leaves_users) {
                    user.roles.remove(name);
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Checks that the user or role that `request` reads exists. A user can be read only if all its roles exist too.
    pub(super) fn check_readable(&self, request: &V2Request) -> Result<(), V2Refusal> {
        let check_role = |name: &Text| match name == ROOT || self.roles.contains_key(name) {
            true => Ok(()),
            false => Err(V2Refusal::NoRole(name.clone())),
        };
        match request {
            V2Request::GetUser(name) => match self.users.get(name) {
                Some(user) => user.roles.iter().try_for_each(check_role),
                None => Err(V2Refusal::NoUser(name.clone())),
            },
            V2Request::GetRole(name) => check_role(name),
            _ => Ok(()),
        }
    }

    /// Returns the contents of the response to a request that has succeeded and left this state. They are a user's
    /// name and roles, a role's name and patterns, or the names of all users or roles.
    pub(super) fn contents(&self, request: &V2Request) -> Vec<String> {
        let user = |name: &Text, revoked: &[Text]| {
            let roles = self
                .users
                .get(name)
                .into_iter()
                .flat_map(|user| &user.roles);
            let roles = roles.filter(|role| !revoked.contains(role));
            roles.chain([name]).map(String::from).collect()
        };
        match request {
            V2Request::PutUser { name, .. } | V2Request::GetUser(name) => user(name, &[]),
            // The response confirms even a revocation of the role `root` from the user `root`, who keeps the role.
            V2Request::UpdateUser { name, revoke, .. } => user(name, revoke),
            V2Request::CreateRole(name, _)
            | V2Request::UpdateRole { name, .. }
            | V2Request::GetRole(name) => {
                // The role `root` is the only one that exists without being stored.
                let role = self.roles.get(name).cloned().unwrap_or_else(all_keys);
                let read = role.read.iter().map(|pattern| format!("read {pattern}"));
                let write = role.write.iter().map(|pattern| format!("write {pattern}"));
                read.chain(write).chain([name.to_string()]).collect()
            }
            V2Request::ListUsers => self.users.keys().map(String::from).collect(),
            V2Request::ListRoles => {
                let stored = self.roles.keys().map(String::from);
                stored.chain([ROOT.to_owned()]).collect()
            }
            _ => Vec::new(),
        }
    }

    /// Creates a user, or changes the password of an existing one if `roles` is empty.
    fn put_user(&mut self, name: &Text, password: &Text, roles: &[Text]) -> Result<(), V2Refusal> {
        if self.users.contains_key(name) && !roles.is_empty() {
            return Err(V2Refusal::UserExists(name.clone()));
        }
        let user: &mut V2User = self.users.entry(name.clone()).or_default();
        user.password = password.clone();
        user.roles.extend(roles.iter().cloned());
        user.roles.extend((name == ROOT).then(|| ROOT.into()));
        Ok(())
    }

    fn update_user(
        &mut self,
        name: &Text,
        grant: &[Text],
        revoke: &[Text],
    ) -> Result<(), V2Refusal> {
        let Some(V2User { roles, .. }) = self.users.get_mut(name) else {
            // A request that neither grants nor revokes is an attempt to create the user.
            return Err(match grant.is_empty() && revoke.is_empty() {
                true => V2Refusal::NoPassword(name.clone()),
                false => V2Refusal::NoUser(name.clone()),
            });
        };
        let (before, user) = (roles.clone(), name.clone());
        if let Some(role) = grant
            .iter()
            .find(|role| !roles.insert((*role).clone()))
            .cloned()
        {
            return Err(V2Refusal::RoleAlreadyGranted { role, user });
        }
        if let Some(role) = revoke.iter().find(|role| !roles.remove(*role)).cloned() {
            return Err(V2Refusal::RoleNotGranted { role, user });
        }
        if *roles == before {
            return Err(V2Refusal::UserUnchanged);
        }
        roles.extend((name == ROOT).then(|| ROOT.into()));
        Ok(())
    }

    fn create_role(&mut self, name: &Text, patterns: &V2Patterns) -> Result<(), V2Refusal> {
        check_no_empty_pattern(patterns)?;
        let role = V2Role {
            read: patterns.read.iter().cloned().collect(),
            write: patterns.write.iter().cloned().collect(),
        };
        match self.roles.insert(name.clone(), role) {
            Some(_) => Err(V2Refusal::RoleExists(name.clone())),
            None => Ok(()),
        }
    }

    fn update_role(
        &mut self,
        name: &Text,
        grant: &V2Patterns,
        revoke: &V2Patterns,
    ) -> Result<(), V2Refusal> {
        check_no_empty_pattern(grant)?;
        let role = self.roles.get_mut(name);
        let role = role.ok_or_else(|| V2Refusal::NoRole(name.clone()))?;
        let before = role.clone();
        for (access, held, granted, revoked) in [
            ("read", &mut role.read, &grant.read, &revoke.read),
            ("write", &mut role.write, &grant.write, &revoke.write),
        ] {
            if let Some(pattern) = granted
                .iter()
                .find(|new| !held.insert((*new).clone()))
                .cloned()
            {
                return Err(V2Refusal::PatternAlreadyGranted { access, pattern });
            }
            held.retain(|pattern| !revoked.contains(pattern));
        }
        (*role != before)
            .then_some(())
            .ok_or(V2Refusal::RoleUnchanged)
    }
}

fn check_no_empty_pattern(patterns: &V2Patterns) -> Result<(), V2Refusal> {
    let mut all = patterns.read.iter().chain(&patterns.write);
    match all.any(|pattern| pattern.is_empty()) {
        true => Err(V2Refusal::EmptyPattern),
        false => Ok(()),
    }
}

/// Returns a role that may read and write all keys.
fn all_keys() -> V2Role {
    let all = || BTreeSet::from(["/*".into()]);
    V2Role {
        read: all(),
        write: all(),
    }
}
