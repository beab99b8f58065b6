//! Changes to roles. The validations and their order follow etcd (`server/auth/store.go`). The caller has already been
//! authorised.

use super::super::command::{KeyAndRangeEnd, Permission, PermissionKind};
use super::super::effects::ApplyEffects;
use super::super::maintenance_role::MaintenanceRole;
use super::super::name::{ROOT, RoleName, UserName};
use super::super::outcome::{ApplyError, StoreWrite};
use super::super::version::Version;
use super::role::{Role, RoleRowWrite};
use super::{AuthStore, role_bytes};
use crate::planted::{Bug, planted};
use bytes::Bytes;

impl AuthStore {
    /// Creates a role that has no permissions on keys. If `name` is the name of a [`MaintenanceRole`], such as
    /// `gatehouse:backup`, the new role allows the corresponding maintenance RPCs. This requires that `cluster_version`
    /// is at least [`MaintenanceRole::SINCE`].
    ///
    /// # Errors
    /// Returns [`ApplyError::RoleEmpty`] for an empty name and [`ApplyError::RoleAlreadyExist`] if the role exists.
    pub(in crate::state) fn role_add(
        &mut self,
        name: RoleName,
        cluster_version: Version,
        effects: &mut ApplyEffects,
    ) -> Result<(), ApplyError> {
        if name.as_str().is_empty() {
            return Err(ApplyError::RoleEmpty);
        }
        if self.roles.contains_key(&name) {
            return Err(ApplyError::RoleAlreadyExist);
        }
        self.bump_revision(effects);
        if let Some(role) = MaintenanceRole::named(&name)
            && cluster_version >= MaintenanceRole::SINCE
        {
            self.maintenance_roles.insert(role);
        }
        let role = Role::default();
        write_rows(role.rows(&name), effects);
        self.bytes += role_bytes(&name, &role);
        self.roles.insert(name, role);
        Ok(())
    }

    /// Deletes a role and revokes it from every user.
    ///
    /// # Errors
    /// Returns [`ApplyError::InvalidAuthMgmt`] for `root` while auth is enabled, and [`ApplyError::RoleNotFound`] for
    /// an unknown role.
    pub(in crate::state) fn role_delete(
        &mut self,
        name: RoleName,
        effects: &mut ApplyEffects,
    ) -> Result<(), ApplyError> {
        if self.enabled && name.as_str() == ROOT {
            return Err(ApplyError::InvalidAuthMgmt);
        }
        let role = self.roles.remove(&name).ok_or(ApplyError::RoleNotFound)?;
        self.bump_revision(effects);
        if let Some(role) = MaintenanceRole::named(&name) {
            self.maintenance_roles.remove(role);
        }
        self.permissions.clear_role(&name);
        for holder in self.permissions.holders(&name) {
            let mut user = self
                .users
                .get(&holder)
                .expect("every user in the index from roles to their users exists")
                .clone();
            if !planted(Bug::RoleDeleteKeepsMembership) {
                user.roles.remove(&name);
            }
            self.set_user(holder, Some(user), effects);
        }
        self.bytes = self.bytes.saturating_sub(role_bytes(&name, &role));
        write_rows(role.removal(&name), effects);
        Ok(())
    }

    /// Grants a permission to a role. If the role already has a permission on the same range, the new kind of access
    /// (read, write or both) replaces the old one. The auth revision is incremented even if the kind is unchanged.
    ///
    /// # Errors
    /// Returns [`ApplyError::PermissionNotGiven`] if `permission` is `None`, [`ApplyError::InvalidAuthMgmt`] for an
    /// empty range, and [`ApplyError::RoleNotFound`] for an unknown role.
    pub(in crate::state) fn role_grant_permission(
        &mut self,
        name: RoleName,
        permission: Option<Permission>,
        effects: &mut ApplyEffects,
    ) -> Result<(), ApplyError> {
        let Permission { kind, range } = permission.ok_or(ApplyError::PermissionNotGiven)?;
        if range.granted_interval().is_none() {
            return Err(ApplyError::InvalidAuthMgmt);
        }
        self.role(&name)?;
        self.bump_revision(effects);
        let range = deep_copy(&range);
        self.set_permission(&name, &range, Some(kind), effects);
        Ok(())
    }

    /// Revokes a permission from a role. The permission must have exactly the key and the range end of `range`. It is
    /// revoked no matter whether it allows reading, writing or both.
    ///
    /// # Errors
    /// Returns [`ApplyError::RoleNotFound`] for an unknown role and [`ApplyError::PermissionNotGranted`] if the role
    /// has no such permission.
    pub(in crate::state) fn role_revoke_permission(
        &mut self,
        name: RoleName,
        range: &KeyAndRangeEnd,
        effects: &mut ApplyEffects,
    ) -> Result<(), ApplyError> {
        if !self.role(&name)?.has(range) {
            return Err(ApplyError::PermissionNotGranted);
        }
        self.bump_revision(effects);
        self.set_permission(&name, range, None, effects);
        Ok(())
    }

    /// Whether the maintenance role `role`, such as `gatehouse:backup`, exists in name only and allows no maintenance
    /// RPCs. That is the case if the role was imported from etcd, or was created before the cluster version supported
    /// maintenance roles.
    pub(in crate::state) fn is_inactive(&self, role: MaintenanceRole) -> bool {
        !self.maintenance_roles.contains(role) && self.role(&role.name().into()).is_ok()
    }

    /// Whether `user` holds a role with the name of the maintenance role `role`, such as `gatehouse:backup`. This does
    /// not prove that the user may call the maintenance RPCs. A role of that name allows none if it was created before
    /// the cluster version supported maintenance roles.
    pub(in crate::state) fn holds_role_named(
        &self,
        user: &UserName,
        role: MaintenanceRole,
    ) -> bool {
        self.permissions.holds(user, &role.name().into())
    }

    /// Looks up a role, or fails with `RoleNotFound`.
    pub(super) fn role(&self, name: &RoleName) -> Result<&Role, ApplyError> {
        self.roles.get(name).ok_or(ApplyError::RoleNotFound)
    }

    /// Sets the permission of an existing role on `range` to `kind`, or removes the permission if `kind` is `None`.
    fn set_permission(
        &mut self,
        name: &RoleName,
        range: &KeyAndRangeEnd,
        kind: Option<PermissionKind>,
        effects: &mut ApplyEffects,
    ) {
        let role = self.roles.get_mut(name).expect("the role exists");
        let bytes = role.bytes();
        let (before, rows) = role.set(name, range, kind);
        self.bytes = (self.bytes + role.bytes()).saturating_sub(bytes);
        write_rows(rows, effects);
        for (kind, times) in [(before, -1), (kind, 1)] {
            if let Some(kind) = kind {
                self.permissions.add_permission(name, (range, kind), times);
            }
        }
    }
}

/// Adds a store write to `effects` for each of the given database rows of a role.
fn write_rows(rows: impl IntoIterator<Item = RoleRowWrite>, effects: &mut ApplyEffects) {
    let writes = rows.into_iter();
    let writes = writes.map(|(name, permissions)| StoreWrite::Role(name, permissions));
    effects.writes.extend(writes);
}

/// Copies the bytes of `range`, so that it no longer keeps the buffer of the whole request alive.
fn deep_copy(range: &KeyAndRangeEnd) -> KeyAndRangeEnd {
    KeyAndRangeEnd {
        key: Bytes::copy_from_slice(&range.key),
        range_end: Bytes::copy_from_slice(&range.range_end),
    }
}
