//! Cache of the keys that each user may read and write, derived from users and roles so that a check costs one lookup.
//! It corresponds to etcd's unified cache (`server/auth/range_perm_cache.go`), but is updated incrementally: a change
//! touches only the affected users.

use super::super::command::{KeyAndRangeEnd, Op, PermissionKind};
use super::super::key_range::KeyUpperBound;
use super::super::name::{ROOT, RoleName, UserName};
use super::super::record::UserRecord;
use super::range_set::RangeSet;
use super::role::Role;
use crate::planted::{Bug, planted};
use imbl::{OrdMap, OrdSet};

/// Cache of each user's effective permissions. Every existing user is in the cache, and a user who does not exist never
/// is.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct PermissionCache {
    by_user: OrdMap<UserName, UserPermissions>,
    /// The users that hold each role. A role that no user holds is absent from the map.
    holders: OrdMap<RoleName, OrdSet<UserName>>,
}

/// The union of the permissions of a user's roles.
#[derive(Clone, Debug, Default, PartialEq)]
pub(in crate::state) struct UserPermissions {
    /// Whether the user holds the role `root`, which allows access to all keys.
    pub(super) root: bool,
    /// Keys that the user may read.
    pub(super) read: RangeSet,
    /// Keys that the user may write.
    pub(super) write: RangeSet,
}

impl PermissionCache {
    /// Returns the permissions of `user`, or `None` if the user does not exist.
    pub(super) fn of(&self, user: &UserName) -> Option<&UserPermissions> {
        self.by_user.get(user)
    }

    pub(super) fn holds(&self, user: &UserName, role: &RoleName) -> bool {
        self.holders
            .get(role)
            .is_some_and(|holders| holders.contains(user))
    }

    /// Returns the users that hold `role`, sorted by name.
    pub(super) fn holders(&self, role: &RoleName) -> Vec<UserName> {
        self.holders
            .get(role)
            .into_iter()
            .flatten()
            .cloned()
            .collect()
    }

    /// Estimates the memory that an earlier copy of the cache keeps alive after `op`. It stops counting at `limit` bytes.
    pub(super) fn bytes_replaced_by(&self, op: &Op, limit: usize) -> usize {
        // The tree nodes that lead to a user, and one interval in half-empty nodes.
        const USER_BYTES: usize = 16 << 10;
        const INTERVAL_BYTES: usize = 256;
        let of_user = |name| {
            let intervals =
                |it: &UserPermissions| it.read.interval_count() + it.write.interval_count();
            USER_BYTES + self.of(name).map_or(0, intervals) * INTERVAL_BYTES
        };
        #[expect(
            clippy::wildcard_enum_match_arm,
            reason = "the estimate decides no entry"
        )]
        match op {
            Op::UserDelete(user)
            | Op::UserChangePassword(user, ..)
            | Op::UserGrantRole(user, _)
            | Op::UserRevokeRole(user, _) => of_user(user),
            Op::RoleDelete(role)
            | Op::RoleGrantPermission(role, _)
            | Op::RoleRevokePermission(role, _) => {
                let holders = self.holders.get(role).into_iter().flatten();
                USER_BYTES
                    + holders
                        .take(limit.div_ceil(USER_BYTES))
                        .map(of_user)
                        .sum::<usize>()
            }
            _ => USER_BYTES,
        }
    }

    /// Rebuilds the cached permissions of one user. `before` is the old record (`None` for a new user), and `user` is
    /// the new record (`None` for a deleted user).
    pub(super) fn set_user(
        &mut self,
        name: &UserName,
        before: Option<&UserRecord>,
        user: Option<&UserRecord>,
        roles: &OrdMap<RoleName, Role>,
    ) {
        for role in before.into_iter().flat_map(|before| &before.roles) {
            self.remove_holder(name, role);
        }
        let Some(user) = user else {
            self.by_user.remove(name);
            return;
        };
        let mut permissions = UserPermissions::default();
        for role in &user.roles {
            self.holders
                .entry(role.clone())
                .or_default()
                .insert(name.clone());
            permissions.root |= role.as_str() == ROOT;
            for (range, kind) in roles.get(role).into_iter().flat_map(Role::iter) {
                permissions.grant(range, *kind);
            }
        }
        self.by_user.insert(name.clone(), permissions);
    }

    /// Updates the cache after `role` has been granted a permission. The permission is added to the cached permissions
    /// of every user who holds the role.
    pub(super) fn grant(&mut self, role: &RoleName, range: &KeyAndRangeEnd, kind: PermissionKind) {
        for holder in self.holders.get(role).into_iter().flatten() {
            let permissions = self
                .by_user
                .get_mut(holder)
                .expect("every user in the index from roles to their users exists");
            permissions.grant(range, kind);
        }
    }

    /// Removes the user `name` from the set of users that hold `role`. The cached permissions of that user are not
    /// changed.
    pub(super) fn remove_holder(&mut self, name: &UserName, role: &RoleName) {
        let holders = self
            .holders
            .get_mut(role)
            .expect("every granted role is in the index from roles to their users");
        holders.remove(name);
        if holders.is_empty() {
            self.holders.remove(role);
        }
    }
}

impl UserPermissions {
    fn grant(&mut self, range: &KeyAndRangeEnd, kind: PermissionKind) {
        // An imported image may contain ranges that a grant would reject. As in etcd, they grant nothing.
        let Some(interval) = range.granted_interval() else {
            return;
        };
        if planted(Bug::RangeMergeEdgesD) && interval.end == KeyUpperBound::Open {
            return;
        }
        match kind {
            PermissionKind::Read => self.read.insert(interval),
            PermissionKind::Write => self.write.insert(interval),
            PermissionKind::ReadWrite => {
                self.read.insert(interval.clone());
                self.write.insert(interval);
            }
            PermissionKind::Unknown(_) => {}
        }
    }
}
