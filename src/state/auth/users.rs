//! Changes to users. The validations and their order follow etcd (`server/auth/store.go`). The caller has already been
//! authorised.

use super::super::command::UserAdd;
use super::super::effects::ApplyEffects;
use super::super::name::{ROOT, RoleName, UserName};
use super::super::outcome::{ApplyError, StoreWrite};
use super::super::password::PasswordHash;
use super::super::record::UserRecord;
use super::super::version::Version;
use super::AuthStore;
use crate::planted::{Bug, planted};

impl AuthStore {
    /// Creates a user without roles.
    ///
    /// # Errors
    /// Returns [`ApplyError::UserEmpty`] for an empty name and [`ApplyError::UserAlreadyExist`] if the user exists.
    pub(in crate::state) fn user_add(
        &mut self,
        add: UserAdd,
        effects: &mut ApplyEffects,
    ) -> Result<(), ApplyError> {
        let UserAdd {
            name,
            password,
            no_password,
        } = add;
        if name.as_str().is_empty() {
            return Err(ApplyError::UserEmpty);
        }
        if self.users.contains_key(&name) {
            return Err(ApplyError::UserAlreadyExist);
        }
        let user = UserRecord {
            password: if no_password {
                PasswordHash::default()
            } else {
                password
            },
            no_password,
            created_revision: self.bump_revision(effects),
            ..UserRecord::default()
        };
        self.set_user(name, Some(user), effects);
        Ok(())
    }

    /// Deletes a user and its tokens.
    ///
    /// # Errors
    /// Returns [`ApplyError::InvalidAuthMgmt`] for `root` while auth is enabled, and [`ApplyError::UserNotFound`] for
    /// an unknown user.
    pub(in crate::state) fn user_delete(
        &mut self,
        name: UserName,
        effects: &mut ApplyEffects,
    ) -> Result<(), ApplyError> {
        if self.enabled && name.as_str() == ROOT && !planted(Bug::RootUnprotected) {
            return Err(ApplyError::InvalidAuthMgmt);
        }
        self.user(&name)?;
        self.bump_revision(effects);
        self.drop_tokens(&name, effects);
        self.set_user(name, None, effects);
        Ok(())
    }

    /// Replaces a user's password and revokes the user's tokens.
    ///
    /// A user who was created with `no_password` does not get a password. That user's tokens are still revoked, because
    /// the client expects this of a password change.
    ///
    /// # Errors
    /// Returns [`ApplyError::UserNotFound`] for an unknown user. From cluster version 0.5 on, returns
    /// [`ApplyError::NoPasswordUser`] if [`PasswordHash::MALFORMED`] would replace a password.
    pub(in crate::state) fn user_change_password(
        &mut self,
        name: UserName,
        password: PasswordHash,
        version: Version,
        effects: &mut ApplyEffects,
    ) -> Result<(), ApplyError> {
        let mut user = self.user(&name)?.clone();
        if !user.no_password {
            if password == PasswordHash::MALFORMED && version >= Version::V0_5 {
                return Err(ApplyError::NoPasswordUser);
            }
            user.password = password;
        }
        user.password_revision = self.bump_revision(effects);
        self.drop_tokens(&name, effects);
        self.set_user(name, Some(user), effects);
        Ok(())
    }

    /// Grants a role to a user, or does nothing if the user already holds it. The role `root` can be granted without
    /// being created first.
    ///
    /// # Errors
    /// Returns [`ApplyError::UserNotFound`] for an unknown user and [`ApplyError::RoleNotFound`] for an unknown role.
    pub(in crate::state) fn user_grant_role(
        &mut self,
        name: UserName,
        role: RoleName,
        effects: &mut ApplyEffects,
    ) -> Result<(), ApplyError> {
        let mut user = self.user(&name)?.clone();
        if role.as_str() != ROOT && !self.roles.contains_key(&role) {
            return Err(ApplyError::RoleNotFound);
        }
        if user.roles.insert(role) {
            self.bump_revision(effects);
            self.set_user(name, Some(user), effects);
        }
        Ok(())
    }

    /// Revokes a role from a user.
    ///
    /// # Errors
    /// Returns [`ApplyError::InvalidAuthMgmt`] on an attempt to revoke the role `root` from the user `root` while auth
    /// is enabled. Returns [`ApplyError::UserNotFound`] for an unknown user, and [`ApplyError::RoleNotGranted`] if the
    /// user does not hold the role.
    pub(in crate::state) fn user_revoke_role(
        &mut self,
        name: UserName,
        role: &RoleName,
        effects: &mut ApplyEffects,
    ) -> Result<(), ApplyError> {
        let is_last_admin = name.as_str() == ROOT && role.as_str() == ROOT;
        if self.enabled && is_last_admin && !planted(Bug::RootUnprotected) {
            return Err(ApplyError::InvalidAuthMgmt);
        }
        let mut user = self.user(&name)?.clone();
        if !user.roles.remove(role) {
            return Err(ApplyError::RoleNotGranted);
        }
        self.bump_revision(effects);
        self.set_user(name, Some(user), effects);
        Ok(())
    }

    /// Looks up a user, or fails with `UserNotFound`.
    pub(super) fn user(&self, name: &UserName) -> Result<&UserRecord, ApplyError> {
        self.users.get(name).ok_or(ApplyError::UserNotFound)
    }

    fn drop_tokens(&mut self, name: &UserName, effects: &mut ApplyEffects) {
        let dropped = self.tokens.remove_user(name);
        effects
            .writes
            .extend(dropped.into_iter().map(|key| StoreWrite::Token(key, None)));
    }
}
