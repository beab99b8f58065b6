//! The space that v2 users and roles count towards the quota, and the v2 operations that need none.

use super::V2State;
use super::command::{AuthChange, Op, UserOrRoleChange, V2AuthStoreWrite, V2WriteMethod};
use super::record::Role;
use super::tree::NODE_BYTES;
use crate::state::name::{RoleName, UserName};

/// Size that each key pattern of a role and each role of a user counts, beside its text.
const ITEM_BYTES: usize = 32;

fn list_bytes<'a>(items: impl Iterator<Item = &'a str>) -> usize {
    items.map(|item| ITEM_BYTES + item.len()).sum()
}

pub(super) fn user_bytes(name: &UserName, roles: Option<&Vec<RoleName>>) -> usize {
    let roles = roles.into_iter().flatten();
    NODE_BYTES + name.as_str().len() + list_bytes(roles.map(RoleName::as_str))
}

fn role_bytes(name: &RoleName, role: &Role) -> usize {
    let patterns = role.read.iter().chain(&role.write).flatten();
    NODE_BYTES + name.as_str().len() + list_bytes(patterns.map(String::as_str))
}

impl V2AuthStoreWrite {
    /// Returns the size of the user or role after this write.
    pub(super) fn quota_bytes(&self) -> usize {
        use UserOrRoleChange::{Create, Delete, Update};
        match self {
            Self::User(name, Create(user) | Update(user)) => user_bytes(name, user.roles.as_ref()),
            Self::Role(name, Create(role) | Update(role)) => role_bytes(name, role),
            Self::User(_, Delete) | Self::Role(_, Delete) | Self::Enabled(_) => 0,
        }
    }
}

impl Op {
    /// Returns an upper bound on the space that the operation adds to the users and roles.
    pub(in crate::state) fn auth_bytes_max(&self) -> usize {
        match self {
            Op::Change(AuthChange::PutUser(user))
                if user.password.is_some() || !user.grant.is_empty() =>
            {
                user_bytes(&user.name, user.roles.as_ref())
                    + list_bytes(user.grant.iter().map(RoleName::as_str))
            }
            Op::Change(AuthChange::PutRole(role))
                if role.grant.is_some() || role.revoke.is_none() =>
            {
                role_bytes(&role.name, role.grant.as_ref().unwrap_or(&role.patterns))
            }
            Op::Store(writes) => writes.iter().map(V2AuthStoreWrite::quota_bytes).sum(),
            Op::Change(_) | Op::Write(_) | Op::Expire(_) => 0,
        }
    }
}

impl V2State {
    /// Returns the size that the keys, directories, users and roles count towards the quota.
    pub(in crate::state) fn quota_bytes(&self) -> usize {
        self.tree.bytes + self.auth.bytes
    }

    pub(super) fn count_auth_bytes(&mut self) {
        let users = self
            .auth
            .users
            .iter()
            .map(|(name, user)| user_bytes(name, user.roles.as_ref()));
        let roles = self
            .auth
            .roles
            .iter()
            .map(|(name, role)| role_bytes(name, role));
        self.auth.bytes = users.chain(roles).sum();
    }

    /// Returns the size of the user or role that `write` replaces.
    pub(super) fn replaced_bytes(&self, write: &V2AuthStoreWrite) -> usize {
        match write {
            V2AuthStoreWrite::User(name, _) => {
                (self.auth.users.get(name)).map_or(0, |user| user_bytes(name, user.roles.as_ref()))
            }
            V2AuthStoreWrite::Role(name, _) => {
                (self.auth.roles.get(name)).map_or(0, |role| role_bytes(name, role))
            }
            V2AuthStoreWrite::Enabled(_) => 0,
        }
    }

    /// Whether `op` only replaces a key, user or role with one that is not larger.
    pub(crate) fn has_room_for(&self, op: &Op) -> bool {
        let all_fit = |writes: &[V2AuthStoreWrite]| {
            writes
                .iter()
                .all(|it| it.quota_bytes() <= self.replaced_bytes(it))
        };
        match op {
            Op::Write(write) => {
                let node = self.tree.find(&write.path);
                write.method == V2WriteMethod::Put
                    && node.is_ok_and(|node| write.value.len() <= node.value().len())
            }
            Op::Change(change) => self
                .auth
                .plan(change)
                .is_ok_and(|plan| all_fit(&plan.writes)),
            Op::Store(writes) => all_fit(writes),
            Op::Expire(_) => true,
        }
    }
}
