//! Read-only queries about users and roles, each with its permission check.

use super::super::command::{Caller, KeyAndRangeEnd, Op, Permission, PermissionKind};
use super::super::name::{ROOT, RoleName, UserName};
use super::super::outcome::ApplyError;
use super::AuthStore;
use bytes::Bytes;

impl AuthStore {
    /// Returns the roles of `user`. The caller must be an admin or that user.
    ///
    /// # Errors
    /// Returns an error if the caller is not authorised, and otherwise [`ApplyError::UserNotFound`] for an unknown
    /// user.
    pub(in crate::state) fn user_get(
        &self,
        caller: &Caller,
        user: &UserName,
    ) -> Result<Vec<RoleName>, ApplyError> {
        self.check_admin_or_self(caller, user)?;
        Ok(self.user(user)?.roles.iter().cloned().collect())
    }

    /// Returns the names of all users.
    ///
    /// # Errors
    /// Returns an error if the caller is not an admin.
    pub(in crate::state) fn user_list(&self, caller: &Caller) -> Result<Vec<UserName>, ApplyError> {
        self.check_admin(caller)?;
        Ok(self.users.keys().cloned().collect())
    }

    /// Returns the permissions of `role`. The caller must be an admin or hold the role. The role `root` always reports
    /// read-write access to all keys, regardless of what was granted to it.
    ///
    /// # Errors
    /// Returns an error if the caller is not authorised, and otherwise [`ApplyError::RoleNotFound`] for an unknown
    /// role.
    pub(in crate::state) fn role_get(
        &self,
        caller: &Caller,
        role: &RoleName,
    ) -> Result<Vec<Permission>, ApplyError> {
        self.check_admin_or_holder(caller, role)?;
        let record = self.role(role)?;
        if role.as_str() == ROOT {
            let range = KeyAndRangeEnd {
                key: Bytes::new(),
                range_end: Bytes::from_static(&[0]),
            };
            return Ok(vec![Permission {
                kind: PermissionKind::ReadWrite,
                range,
            }]);
        }
        Ok(record.permissions())
    }

    /// If `op` is a grant that would enlarge a role or a user, returns the size of that role or user afterwards.
    pub(in crate::state) fn bytes_after_grant(&self, op: &Op) -> Option<usize> {
        if let Op::RoleGrantPermission(role, Some(permission)) = op {
            return self.roles.get(role)?.bytes_with(&permission.range);
        }
        let Op::UserGrantRole(user, role) = op else {
            return None;
        };
        let held = &self.users.get(user)?.roles;
        (!held.contains(role)).then(|| held.name_bytes() + role.as_str().len())
    }

    /// Returns the names of all roles.
    ///
    /// # Errors
    /// Returns an error if the caller is not an admin.
    pub(in crate::state) fn role_list(&self, caller: &Caller) -> Result<Vec<RoleName>, ApplyError> {
        self.check_admin(caller)?;
        Ok(self.roles.keys().cloned().collect())
    }
}
