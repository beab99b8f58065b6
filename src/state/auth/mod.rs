//! The auth store: users, roles, tokens, the enabled flag and the auth revision. The per-user indexes of permissions
//! and tokens are derived data. The same functions build them on every change and in [`AuthStore::restore`], so both
//! give the same result. The module `authorize` checks that the caller may make a change before any code here runs.

mod authorize;
mod enable_disable;
mod login;
mod permission_cache;
mod queries;
mod range_set;
mod role;
mod roles;
mod token_lifecycle;
mod token_table;
mod users;

pub(super) use authorize::KeyAccess;
#[cfg(test)]
pub(super) use role::permissions_of;
pub(crate) use role::{merge_role_rows, role_row};

use super::command::{Op, Permission, SimpleTokenId};
use super::digest;
use super::effects::ApplyEffects;
use super::maintenance_role::MaintenanceRoleSet;
use super::name::{RoleName, UserName};
use super::outcome::{KeyOrAuthChangeEvent, StoreWrite};
use super::record::{StateMeta, TokenRecord, UserRecord};
use crate::planted::{Bug, planted};
use imbl::OrdMap;
use permission_cache::PermissionCache;
use role::Role;
use std::collections::BTreeMap;
use token_table::TokenTable;

/// The auth part of the replicated state: users, roles and tokens. Cloning it is cheap, because clones share their
/// data.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct AuthStore {
    enabled: bool,
    /// The auth revision that clients see, as in etcd. It never decreases.
    revision: u64,
    /// Internal counter of auth changes. It increases whenever the auth revision does, and also on AuthEnable.
    generation: u64,
    /// Lowest auth revision from which any credential can be valid. Credentials from an earlier auth revision are
    /// invalid for all users. Disabling auth raises this value, and so does restoring a backup.
    epoch_floor: u64,
    users: OrdMap<UserName, UserRecord>,
    roles: OrdMap<RoleName, Role>,
    /// The maintenance roles, such as `gatehouse:backup`, that currently allow their holders to call maintenance RPCs.
    /// A role is in this set if it exists in `roles` and was created at cluster version 0.5 or later.
    maintenance_roles: MaintenanceRoleSet,
    tokens: TokenTable,
    /// Permission cache, derived from users and roles.
    permissions: PermissionCache,
    /// Size of the users and roles, which counts towards their limit.
    bytes: usize,
}

/// Size that a user or a role counts beside its name and its contents.
const RECORD_BYTES: usize = 256;

/// Size that each role of a user counts beside its name.
const HELD_ROLE_BYTES: usize = 32;

fn user_bytes(name: &UserName, user: &UserRecord) -> usize {
    let roles = user.roles.len() * HELD_ROLE_BYTES + user.roles.name_bytes();
    RECORD_BYTES + name.as_str().len() + user.password.0.len() + roles
}

fn role_bytes(name: &RoleName, role: &Role) -> usize {
    RECORD_BYTES + name.as_str().len() + role.bytes()
}

impl AuthStore {
    /// Returns the name of each part, and whether it differs from `other`'s.
    pub(super) fn differences(&self, other: &AuthStore) -> [(&'static str, bool); 8] {
        let revisions = |store: &AuthStore| (store.revision, store.generation, store.epoch_floor);
        [
            ("whether auth is enabled", self.enabled != other.enabled),
            ("the auth revision", revisions(self) != revisions(other)),
            ("users", self.users != other.users),
            ("roles", self.roles != other.roles),
            (
                "active maintenance roles",
                self.maintenance_roles != other.maintenance_roles,
            ),
            ("the size of users and roles", self.bytes != other.bytes),
            ("simple tokens", self.tokens != other.tokens),
            (
                "the permission cache",
                self.permissions != other.permissions,
            ),
        ]
    }

    /// Builds the auth store, including all derived structures, from stored records.
    pub(super) fn restore(
        meta: &StateMeta,
        users: BTreeMap<UserName, UserRecord>,
        roles: BTreeMap<RoleName, Vec<Permission>>,
        tokens: BTreeMap<SimpleTokenId, TokenRecord>,
    ) -> AuthStore {
        let mut store = AuthStore {
            enabled: meta.auth_enabled,
            revision: meta.auth_revision,
            generation: meta.generation,
            epoch_floor: meta.epoch_floor,
            users: users.into_iter().collect(),
            roles: role::roles_from_rows(roles),
            maintenance_roles: meta.maintenance_roles,
            tokens: TokenTable::restore(if planted(Bug::TokenTableVolatile) {
                BTreeMap::new()
            } else {
                tokens
            }),
            permissions: PermissionCache::default(),
            bytes: 0,
        };
        let users = store.users.iter().map(|(name, it)| user_bytes(name, it));
        let roles = store.roles.iter().map(|(name, it)| role_bytes(name, it));
        store.bytes = users.chain(roles).sum();
        store.permissions = store.rebuilt_permissions();
        store
    }

    fn rebuilt_permissions(&self) -> PermissionCache {
        let mut permissions = PermissionCache::default();
        for (name, role) in &self.roles {
            for (range, kind) in role.iter() {
                permissions.add_permission(name, (range, *kind), 1);
            }
        }
        for (name, user) in &self.users {
            permissions.set_user(name, None, Some(user));
        }
        permissions
    }

    pub(super) fn bytes_replaced_by(&self, op: &Op, limit: usize) -> usize {
        self.permissions.bytes_replaced_by(op, limit)
    }

    /// If `op` adds a user, a role or a grant, returns about the size of all users and roles afterwards.
    pub(super) fn total_bytes_after(&self, op: &Op, request_bytes: usize) -> Option<usize> {
        let adds = matches!(op, Op::UserAdd(_) | Op::RoleAdd(_));
        (adds || self.bytes_after_grant(op).is_some()).then(|| self.bytes + request_bytes)
    }

    pub(super) fn has_outdated_permissions(&self) -> bool {
        self.permissions != self.rebuilt_permissions()
    }

    pub(super) fn has_users(&self) -> bool {
        !self.users.is_empty()
    }

    /// Returns the users in their stored form.
    pub(super) fn users(&self) -> BTreeMap<UserName, UserRecord> {
        self.users
            .iter()
            .map(|(name, user)| (name.clone(), user.clone()))
            .collect()
    }

    /// Returns the roles as the database rows that store them, by row name. A large role takes several rows.
    pub(super) fn roles(&self) -> BTreeMap<RoleName, Vec<Permission>> {
        let rows = self.roles.iter().flat_map(|(name, role)| role.rows(name));
        rows.filter_map(|(row, permissions)| Some((row, permissions?)))
            .collect()
    }

    /// Returns the simple tokens in their stored form.
    pub(super) fn tokens(&self) -> BTreeMap<SimpleTokenId, TokenRecord> {
        self.tokens
            .iter()
            .map(|(key, record)| (*key, record.clone()))
            .collect()
    }

    /// Fills in the auth fields of `meta`.
    pub(super) fn fill_meta(&self, meta: &mut StateMeta) {
        meta.auth_enabled = self.enabled;
        meta.auth_revision = self.revision;
        meta.generation = self.generation;
        meta.epoch_floor = self.epoch_floor;
        meta.maintenance_roles = self.maintenance_roles;
    }

    /// Returns the hash of the auth store. `meta` must be the metadata of the state that this auth store is part of.
    pub(super) fn hash(&self, meta: &StateMeta) -> u64 {
        let roles = self
            .roles
            .iter()
            .map(|(name, role)| (name, role.permissions()));
        digest::of_auth(meta, self.users.iter(), roles, self.tokens.iter())
    }

    /// Returns the record of the simple token identified by `key`, or `None` if the token has expired or been revoked.
    pub(super) fn token(&self, key: &SimpleTokenId) -> Option<&TokenRecord> {
        self.tokens.get(key)
    }

    /// Returns the credential epoch of `user`, which is the auth revision from which the user's credentials are valid.
    /// It is the highest of these auth revisions:
    /// - the revision of the user's creation;
    /// - the revision of the user's last password change;
    /// - `epoch_floor`, the minimum for all users.
    fn epoch(&self, user: &UserRecord) -> u64 {
        user.created_revision
            .max(user.password_revision)
            .max(self.epoch_floor)
    }

    /// Increments the auth revision to record a change of the auth store. Returns the new auth revision.
    fn bump_revision(&mut self, effects: &mut ApplyEffects) -> u64 {
        self.revision += 1;
        self.bump_generation(effects);
        self.revision
    }

    /// Records that the auth store has changed, without changing the auth revision. Increments `generation`, an
    /// internal counter of auth changes, and emits an `AuthChanged` event for watchers.
    fn bump_generation(&mut self, effects: &mut ApplyEffects) {
        self.generation += 1;
        effects.events.push(KeyOrAuthChangeEvent::AuthChanged);
    }

    /// Stores the record of the user `name`, or deletes the user if `user` is `None`. Also updates the permission
    /// cache.
    fn set_user(&mut self, name: UserName, user: Option<UserRecord>, effects: &mut ApplyEffects) {
        let before = match &user {
            Some(user) => self.users.insert(name.clone(), user.clone()),
            None => self.users.remove(&name),
        };
        let size = |user: &Option<UserRecord>| user.as_ref().map_or(0, |it| user_bytes(&name, it));
        self.bytes = (self.bytes + size(&user)).saturating_sub(size(&before));
        self.permissions
            .set_user(&name, before.as_ref(), user.as_ref());
        effects.writes.push(StoreWrite::User(name, user));
    }
}
