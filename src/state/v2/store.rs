//! Writes of v2 users, roles and the auth flag, and the admin queries that read them.

use super::V2State;
use super::auth::{V2AuthWritesAndResponse, root_role};
use super::command::{AuthChange, Caller, NewV2UserRecord, UserOrRoleChange, V2AuthStoreWrite};
use super::error::{AuthError, V2Rejection};
use super::quota::user_bytes;
use super::record::{Role, User, V2Row};
use crate::state::name::{ROOT, RoleName, UserName};
use crate::state::password::PasswordHash;
use crate::state::version::Version;

/// A v2 user's name and the user's roles. Each role is given with its name and its key patterns. Roles that do not
/// exist are left out.
pub(super) type UserWithRoles = (UserName, Vec<(RoleName, Role)>);

impl V2State {
    /// Applies the writes of an auth change. Each write increments the v2 index.
    ///
    /// # Errors
    /// Returns an [`AuthError`] if a record that is to be created already exists, or if a record that is to be updated
    /// or deleted does not exist. Nothing is written in that case.
    pub(super) fn apply_auth_writes(
        &mut self,
        writes: Vec<V2AuthStoreWrite>,
        version: Version,
        rows: &mut Vec<V2Row>,
    ) -> Result<(), AuthError> {
        writes
            .iter()
            .try_for_each(|write| self.check_auth_write(write))?;
        for write in writes {
            self.meta.index += 1;
            self.auth.bytes = self.auth.bytes + write.quota_bytes() - self.replaced_bytes(&write);
            match write {
                V2AuthStoreWrite::Enabled(enabled) => {
                    self.auth.enabled = enabled;
                    self.meta.auth_enabled = enabled;
                }
                V2AuthStoreWrite::User(name, UserOrRoleChange::Delete) => {
                    self.auth.users.remove(&name);
                    rows.push(V2Row::User(name, None));
                }
                V2AuthStoreWrite::User(
                    name,
                    UserOrRoleChange::Create(user) | UserOrRoleChange::Update(user),
                ) => {
                    let user = self.user_record(&name, user);
                    self.auth.users.insert(name.clone(), user.clone());
                    rows.push(V2Row::User(name, Some(user)));
                }
                V2AuthStoreWrite::Role(name, UserOrRoleChange::Delete) => {
                    self.auth.roles.remove(&name);
                    if version >= Version::V0_10 {
                        self.revoke_from_all(&name, rows);
                    }
                    rows.push(V2Row::Role(name, None));
                }
                V2AuthStoreWrite::Role(
                    name,
                    UserOrRoleChange::Create(role) | UserOrRoleChange::Update(role),
                ) => {
                    self.auth.roles.insert(name.clone(), role.clone());
                    rows.push(V2Row::Role(name, Some(role)));
                }
            }
        }
        Ok(())
    }

    fn revoke_from_all(&mut self, role: &RoleName, rows: &mut Vec<V2Row>) {
        for (name, user) in &self.auth.users.clone() {
            if user
                .roles
                .as_ref()
                .is_some_and(|roles| roles.contains(role))
            {
                let mut changed = user.clone();
                changed
                    .roles
                    .get_or_insert_default()
                    .retain(|held| held != role);
                self.auth.bytes -= user_bytes(name, user.roles.as_ref());
                self.auth.bytes += user_bytes(name, changed.roles.as_ref());
                self.auth.users.insert(name.clone(), changed.clone());
                rows.push(V2Row::User(name.clone(), Some(changed)));
            }
        }
    }

    fn check_auth_write(&self, write: &V2AuthStoreWrite) -> Result<(), AuthError> {
        let (is_there, exists, missing) = match write {
            V2AuthStoreWrite::Enabled(_) => return Ok(()),
            V2AuthStoreWrite::User(name, put) => (
                self.auth.users.contains_key(name),
                matches!(put, UserOrRoleChange::Create(_))
                    .then(|| AuthError::UserExists(name.clone())),
                AuthError::NoUser(name.clone()),
            ),
            V2AuthStoreWrite::Role(name, put) => (
                self.auth.roles.contains_key(name),
                matches!(put, UserOrRoleChange::Create(_))
                    .then(|| AuthError::RoleExists(name.clone())),
                AuthError::NoRole(name.clone()),
            ),
        };
        match (is_there, exists) {
            (true, Some(exists)) => Err(exists),
            (false, None) => Err(missing),
            (true, None) | (false, Some(_)) => Ok(()),
        }
    }

    /// Builds the record to store for a v2 user. If `write` does not change the password, the record keeps its old
    /// `password_index` (the v2 index at which the password was set). Requests in flight that were authenticated with
    /// that password then stay valid.
    fn user_record(&self, name: &UserName, write: NewV2UserRecord) -> User {
        let NewV2UserRecord { password, roles } = write;
        let known = self.auth.users.get(name);
        let known = known.filter(|known| known.password == password);
        User {
            password,
            password_index: known.map_or(self.meta.index, |known| known.password_index),
            roles,
        }
    }

    /// Validates a change of v2 users, roles or auth status, and computes the writes for it without applying them. This
    /// is used with `--v2-auth=receiver`. The function does not check the caller's permissions.
    ///
    /// # Errors
    /// Returns [`V2Rejection::Auth`] if the change is not valid in this state.
    pub fn plan(&self, change: &AuthChange) -> Result<V2AuthWritesAndResponse, V2Rejection> {
        Ok(self.auth.plan(change)?)
    }

    /// Returns a user's password hash, and the v2 index at which the password was set. Returns `None` for an unknown
    /// user. After verifying a password against the hash, pass the index on in [`Caller::User`]. The index later
    /// reveals whether the password has changed since the verification.
    pub fn password(&self, name: &UserName) -> Option<(PasswordHash, u64)> {
        let user = self.auth.users.get(name)?;
        Some((user.password.clone(), user.password_index))
    }

    /// Checks that the caller has the role `root`. Always passes while auth is disabled.
    ///
    /// # Errors
    /// Returns [`V2Rejection::Denied`] if the caller is not an admin, and [`V2Rejection::Again`] if its password must be
    /// verified again.
    pub fn check_admin(&self, caller: &Caller) -> Result<(), V2Rejection> {
        self.auth.check_admin(caller)
    }

    /// If `change` grants something to a role or a user, returns the size of that role or user afterwards.
    pub(crate) fn bytes_after_grant(&self, change: &AuthChange) -> Option<usize> {
        self.auth.bytes_after_grant(change)
    }

    /// Returns all v2 users, each with the roles that the user holds. A role name that refers to no existing role is
    /// omitted.
    ///
    /// # Errors
    /// Returns [`V2Rejection::Denied`] if the caller is not an admin, and [`V2Rejection::Again`] if the caller's
    /// password must be verified again.
    pub fn users(&self, caller: &Caller) -> Result<Vec<UserWithRoles>, V2Rejection> {
        self.auth.check_admin(caller)?;
        let with_roles = |name: &UserName| {
            let names = self.auth.roles_of(name).into_iter();
            let roles = names.filter_map(|role| Some((role.clone(), self.role_named(&role)?)));
            (name.clone(), roles.collect())
        };
        Ok(self.auth.users.keys().map(with_roles).collect())
    }

    /// Returns one user with its roles. The caller must be an admin.
    ///
    /// # Errors
    /// Returns [`V2Rejection::Denied`] or [`V2Rejection::Again`] if the caller is not authorised, [`AuthError::NoUser`] for an
    /// unknown user, and [`AuthError::NoRole`] if the user holds a role that does not exist.
    pub fn user_named(
        &self,
        caller: &Caller,
        name: &UserName,
    ) -> Result<UserWithRoles, V2Rejection> {
        self.auth.check_admin(caller)?;
        if !self.auth.users.contains_key(name) {
            return Err(AuthError::NoUser(name.clone()).into());
        }
        let names = self.auth.roles_of(name).into_iter();
        let roles = names.map(|role| match self.role_named(&role) {
            Some(found) => Ok((role, found)),
            None => Err(AuthError::NoRole(role)),
        });
        Ok((name.clone(), roles.collect::<Result<_, _>>()?))
    }

    /// Returns all roles, including the built-in role `root`.
    ///
    /// # Errors
    /// Returns [`V2Rejection::Denied`] if the caller is not an admin, and [`V2Rejection::Again`] if the caller's
    /// password must be verified again.
    pub fn roles(&self, caller: &Caller) -> Result<Vec<(RoleName, Role)>, V2Rejection> {
        self.auth.check_admin(caller)?;
        let stored = self.auth.roles.iter();
        let mut roles: Vec<_> = stored
            .map(|(name, role)| (name.clone(), role.clone()))
            .collect();
        roles.push((ROOT.into(), root_role()));
        roles.sort_by(|(one, _), (other, _)| one.cmp(other));
        Ok(roles)
    }

    /// Returns one role. The caller must be an admin.
    ///
    /// # Errors
    /// Returns [`V2Rejection::Denied`] or [`V2Rejection::Again`] if the caller is not authorised, and [`AuthError::NoRole`] for
    /// an unknown role.
    pub fn role(&self, caller: &Caller, name: &RoleName) -> Result<Role, V2Rejection> {
        self.auth.check_admin(caller)?;
        let role = self.role_named(name);
        role.ok_or_else(|| AuthError::NoRole(name.clone()).into())
    }

    fn role_named(&self, name: &RoleName) -> Option<Role> {
        match name.as_str() {
            ROOT => Some(root_role()),
            _ => self.auth.roles.get(name).cloned(),
        }
    }
}
