//! Auth slices of a history. A slice is the subset of the calls that concern one user or one role.
//!
//! A slice can be searched on its own, because the omitted calls could only add constraints. If a slice has no valid
//! order, the whole history has none.

use super::calls::{CallResult, ObservedCall};
use crate::model::{KeyRange, Refusal};
use crate::record::Op;
use std::collections::{BTreeMap, BTreeSet};

/// Filter that selects the calls of a history that concern one user or one role. A user's filter covers at most one
/// key, and every role that any call tried to grant to the user.
#[derive(Clone, Debug)]
pub(super) struct UserOrRoleSlice<'h> {
    pub(super) user: &'h str,
    /// The one key for which the user's permissions are checked. If it is `None`, only the user's tokens and admin
    /// calls are checked.
    pub(super) key: Option<&'h str>,
    roles: BTreeSet<&'h str>,
    /// Whether this subset of calls concerns a single role and all its permissions, instead of a user.
    is_role: bool,
}

/// Placeholder user name for a slice of the history that concerns a role instead of a user. No real user can have this
/// name.
const NO_USER: &str = "\0";

impl<'h> UserOrRoleSlice<'h> {
    /// Splits a history into slices, which are subsets of its calls. There is one slice for each role. Each caller,
    /// including the anonymous one, has one slice for tokens and admin calls, and one for each key that the caller
    /// accesses.
    pub(super) fn all(calls: &[ObservedCall<'h>]) -> Vec<UserOrRoleSlice<'h>> {
        let mut keys_by_user: BTreeMap<&str, BTreeSet<Option<&str>>> = BTreeMap::new();
        for call in calls {
            let keys = keys_by_user
                .entry(call.user)
                .or_insert_with(|| BTreeSet::from([None]));
            keys.extend(key_of(call.op).map(Some));
        }
        let mut slices = UserOrRoleSlice::of_roles(calls);
        for (user, keys) in keys_by_user {
            let given = calls.iter().filter_map(|call| match call.op {
                Op::GrantRole { user: to, role } if to == user => Some(role.as_str()),
                _ => None,
            });
            let roles: BTreeSet<&str> = given.collect();
            slices.extend(keys.into_iter().map(|key| UserOrRoleSlice {
                user,
                key,
                roles: roles.clone(),
                is_role: false,
            }));
        }
        slices
    }

    fn of_roles(calls: &[ObservedCall<'h>]) -> Vec<UserOrRoleSlice<'h>> {
        let named = calls.iter().filter_map(|call| match call.op {
            Op::RoleAdd { role } => Some(role.as_str()),
            _ => None,
        });
        let named: BTreeSet<&str> = named.collect();
        let slices = named.into_iter().map(|role| UserOrRoleSlice {
            user: NO_USER,
            key: None,
            roles: BTreeSet::from([role]),
            is_role: true,
        });
        slices.collect()
    }

    /// Returns the roles whose permissions this slice of the history tracks, in sorted order.
    pub(super) fn roles(&self) -> impl Iterator<Item = &'h str> {
        self.roles.iter().copied()
    }

    /// Returns whether the operation can change the auth state that this slice of the history tracks for its user or
    /// role.
    pub(super) fn is_affected_by(&self, op: &Op) -> bool {
        match op {
            Op::AuthEnable {} | Op::AuthDisable {} => true,
            Op::UserAdd { user, .. }
            | Op::UserDelete { user }
            | Op::ChangePassword { user, .. } => user == self.user,
            Op::GrantRole { user, role } | Op::RevokeRole { user, role } => {
                user == self.user && self.roles.contains(role.as_str())
            }
            Op::RoleAdd { role } | Op::RoleDelete { role } => self.roles.contains(role.as_str()),
            Op::GrantPermission { role, grant } => {
                self.roles.contains(role.as_str())
                    && self.covers_range(&grant.key, &grant.range_end)
            }
            Op::RevokePermission {
                role,
                key,
                range_end,
            } => self.roles.contains(role.as_str()) && self.covers_range(key, range_end),
            _ => false,
        }
    }

    /// Returns whether a permission on this key range matters to the user or role that this slice of the history
    /// tracks.
    fn covers_range(&self, key: &str, range_end: &str) -> bool {
        self.is_role
            || self
                .key
                .is_some_and(|own| KeyRange::new(key, range_end).contains(own))
    }

    /// Returns whether this slice of the history (one user or role) tracks all permissions that the operation needs.
    pub(super) fn tracks_permissions(&self, op: &Op) -> bool {
        !op.is_data() || (self.key.is_some() && key_of(op) == self.key)
    }

    /// Returns whether the operation is a login of the user whom this slice of the history tracks.
    pub(super) fn is_login(&self, op: &Op) -> bool {
        matches!(op, Op::Login { user, .. } if user == self.user)
    }

    /// Returns whether this slice of the history (one user or role) tracks all state on which the operation's
    /// preconditions depend.
    pub(super) fn tracks_preconditions(&self, op: &Op) -> bool {
        match op {
            Op::AuthEnable {} => false, // Its preconditions concern the root user.
            Op::AuthStatus {} | Op::UserList {} | Op::RoleList {} => true,
            Op::UserGet { user } => user == self.user,
            // The response also lists permissions for other keys, which only a role's slice tracks.
            Op::RoleGet { role } => self.is_role && self.roles.contains(role.as_str()),
            op => self.is_affected_by(op),
        }
    }

    /// Returns whether the call is anonymous or made by the user whom this slice of the history tracks. Always false
    /// for the slice of a role.
    pub(super) fn tracks_caller(&self, call: &ObservedCall<'_>) -> bool {
        !self.is_role && (call.token.is_none() || call.user == self.user)
    }

    /// Returns whether the call belongs to this slice of the history (one user or role). `happened` means that the call
    /// is known to have taken effect although its client got no response.
    pub(super) fn includes(&self, call: &ObservedCall<'_>, happened: bool) -> bool {
        match call.result {
            CallResult::NoEffect => false,
            CallResult::Unknown if happened && call.op.is_data() => {
                self.tracks_caller(call) && self.tracks_permissions(call.op)
            }
            // A login of unknown outcome is included because another call may present its token.
            CallResult::Unknown => self.is_affected_by(call.op) || self.is_login(call.op),
            CallResult::Refused(Refusal::FutureRevision | Refusal::Compacted) => false,
            CallResult::Done(_) | CallResult::Refused(_) => match call.op {
                Op::Login { user, .. } => user == self.user,
                op if self.is_affected_by(op) || self.tracks_preconditions(op) => true,
                op => {
                    self.tracks_caller(call)
                        && (self.key.is_none() || self.tracks_permissions(op) && op.is_data())
                }
            },
        }
    }
}

/// Returns the key of a key-value operation, if its permission check depends on exactly one key.
fn key_of(op: &Op) -> Option<&str> {
    match op {
        Op::Put { key, .. } => Some(key),
        Op::Get { key, range_end, .. } | Op::Delete { key, range_end, .. }
            if range_end.is_empty() =>
        {
            Some(key)
        }
        Op::Txn {
            compare,
            success,
            failure,
        } => {
            let compared = compare.iter().map(|compare| Some(compare.key.as_str()));
            let mut all = compared.chain(success.iter().chain(failure).map(key_of));
            let first = all.next()??;
            all.all(|key| key == Some(first)).then_some(first)
        }
        _ => None,
    }
}
