//! The auth store: users, roles, tokens, the enabled flag and the auth revision. Derived data (each user's permissions
//! and tokens) is built by the same functions on every change and in [`AuthStore::restore`]. `authorize` checks that
//! the caller may make a change before any code here runs.

mod authorize;
mod login;
mod queries;
mod range_set;
mod rights;
mod role;
mod roles;
mod switch;
mod token_life;
mod token_table;
mod users;

pub(super) use authorize::Access;
#[cfg(test)]
pub(super) use role::permissions_of;
pub(crate) use role::{role_row, whole_roles};

use super::command::{Permission, TokenKey};
use super::digest;
use super::effects::Effects;
use super::name::{RoleName, UserName};
use super::outcome::{Event, Write};
use super::record::{Meta, TokenRecord, UserRecord};
use crate::planted::{Bug, planted};
use imbl::OrdMap;
use rights::Rights;
use role::Role;
use std::collections::BTreeMap;
use token_table::TokenTable;

/// The auth part of the replicated state. Clones share structure.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct AuthStore {
    enabled: bool,
    /// The auth revision that clients see, as in etcd. It never decreases.
    revision: u64,
    /// Counter of auth changes. Unlike the auth revision, it also counts AuthEnable.
    generation: u64,
    /// Lower bound of every user's epoch.
    epoch_floor: u64,
    users: OrdMap<UserName, UserRecord>,
    roles: OrdMap<RoleName, Role>,
    tokens: TokenTable,
    /// Permission cache, derived from users and roles.
    rights: Rights,
}

impl AuthStore {
    /// Builds the auth store, including all derived structures, from stored records.
    pub(super) fn restore(
        meta: &Meta,
        users: BTreeMap<UserName, UserRecord>,
        roles: BTreeMap<RoleName, Vec<Permission>>,
        tokens: BTreeMap<TokenKey, TokenRecord>,
    ) -> AuthStore {
        let mut store = AuthStore {
            enabled: meta.auth_enabled,
            revision: meta.auth_revision,
            generation: meta.generation,
            epoch_floor: meta.epoch_floor,
            users: users.into_iter().collect(),
            roles: role::roles(roles),
            tokens: TokenTable::restore(if planted(Bug::TokenTableVolatile) {
                BTreeMap::new()
            } else {
                tokens
            }),
            rights: Rights::default(),
        };
        for (name, user) in &store.users {
            store.rights.set_user(name, None, Some(user), &store.roles);
        }
        store
    }

    /// Planted bug: see [`super::State::keep_rights_of`].
    pub(super) fn keep_rights_of(&mut self, before: &AuthStore) {
        self.rights.keep(&before.rights);
    }

    /// Planted bug: see [`super::State::forget_rights`].
    pub(super) fn forget_rights(&mut self) {
        self.rights.forget();
    }

    /// Returns the users in their stored form.
    pub(super) fn users(&self) -> BTreeMap<UserName, UserRecord> {
        self.users
            .iter()
            .map(|(name, user)| (name.clone(), user.clone()))
            .collect()
    }

    /// Returns the roles in their stored form, by row name.
    pub(super) fn roles(&self) -> BTreeMap<RoleName, Vec<Permission>> {
        let rows = self.roles.iter().flat_map(|(name, role)| role.rows(name));
        rows.filter_map(|(row, permissions)| Some((row, permissions?)))
            .collect()
    }

    /// Returns the simple tokens in their stored form.
    pub(super) fn tokens(&self) -> BTreeMap<TokenKey, TokenRecord> {
        self.tokens
            .iter()
            .map(|(key, record)| (*key, record.clone()))
            .collect()
    }

    /// Fills in the auth fields of `meta`.
    pub(super) fn describe(&self, meta: &mut Meta) {
        meta.auth_enabled = self.enabled;
        meta.auth_revision = self.revision;
        meta.generation = self.generation;
        meta.epoch_floor = self.epoch_floor;
    }

    /// Returns the hash of the auth store. `meta` must describe the same state.
    pub(super) fn hash(&self, meta: &Meta) -> u64 {
        let roles = self
            .roles
            .iter()
            .map(|(name, role)| (name, role.permissions()));
        digest::of_auth(meta, self.users.iter(), roles, self.tokens.iter())
    }

    /// Returns the record of a simple token, if the token is live.
    pub(super) fn token(&self, key: &TokenKey) -> Option<&TokenRecord> {
        self.tokens.get(key)
    }

    /// Returns the epoch of `user`: the auth revision from which the user's credentials are valid.
    fn epoch(&self, user: &UserRecord) -> u64 {
        user.created_revision
            .max(user.password_revision)
            .max(self.epoch_floor)
    }

    /// Records an auth change that increments the auth revision, and returns the new revision.
    fn revise(&mut self, effects: &mut Effects) -> u64 {
        self.revision += 1;
        self.change(effects);
        self.revision
    }

    /// Records an auth change: increments the generation and notifies watchers.
    fn change(&mut self, effects: &mut Effects) {
        self.generation += 1;
        effects.events.push(Event::AuthChanged);
    }

    /// Writes a user, or deletes it (`None`), and updates the permission cache.
    fn set_user(&mut self, name: UserName, user: Option<UserRecord>, effects: &mut Effects) {
        let before = match &user {
            Some(user) => self.users.insert(name.clone(), user.clone()),
            None => self.users.remove(&name),
        };
        self.rights
            .set_user(&name, before.as_ref(), user.as_ref(), &self.roles);
        effects.writes.push(Write::User(name, user));
    }
}
