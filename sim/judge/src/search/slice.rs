//! Auth slices of a history. A slice is the subset of the calls that concern one user or one role.
//!
//! A slice can be searched on its own, because the omitted calls could only add constraints. If a slice has no valid
//! order, the whole history has none.

use super::calls::{CallOutcomeForLinearization, ObservedCall};
use crate::model::{KeyRange, Refusal};
use crate::record::Op;
use std::collections::{BTreeMap, BTreeSet};

/// A slice of a history: the subset of its calls that concern one user or one role. This struct does not store the
/// calls. It holds the criteria that select them.
///
/// The slice of a user checks that user's access to at most one key. It also tracks every role that any call tried to
/// grant to the user.
#[derive(Clone, Debug)]
pub(super) struct CallsOnOneUserOrRole<'h> {
    pub(super) user: &'h str,
    /// The one key for which this slice of the history checks the user's permissions. If this is `None`, the slice
    /// checks only the user's tokens and the user's administrative calls.
    pub(super) key: Option<&'h str>,
    roles: BTreeSet<&'h str>,
    /// Whether this slice of the history holds the calls that concern one role, including all of that role's
    /// permissions. If false, the slice holds the calls that concern one user.
    is_role: bool,
}

/// The value of the `user` field in a slice of the history that concerns a role, and therefore has no user. No real
/// user can have this name.
const NO_USER: &str = "\0";

impl<'h> CallsOnOneUserOrRole<'h> {
    /// Returns all slices of a history. A slice is the subset of the calls that concern one role or one user. The
    /// slices are:
    /// - one for each role;
    /// - one for each user, which covers the user's tokens and administrative calls;
    /// - one for each combination of a user and a key that the user accesses.
    ///
    /// The anonymous caller counts as a user.
    pub(super) fn all(calls: &[ObservedCall<'h>]) -> Vec<CallsOnOneUserOrRole<'h>> {
        let mut keys_by_user: BTreeMap<&str, BTreeSet<Option<&str>>> = BTreeMap::new();
        for call in calls {
            let keys = keys_by_user
                .entry(call.user)
                .or_insert_with(|| BTreeSet::from([None]));
            keys.extend(key_of(call.op).map(Some));
        }
        let mut slices = CallsOnOneUserOrRole::of_roles(calls);
        for (user, keys) in keys_by_user {
            let given = calls.iter().filter_map(|call| match call.op {
                Op::GrantRole { user: to, role } if to == user => Some(role.as_str()),
                _ => None,
            });
            let roles: BTreeSet<&str> = given.collect();
            slices.extend(keys.into_iter().map(|key| CallsOnOneUserOrRole {
                user,
                key,
                roles: roles.clone(),
                is_role: false,
            }));
        }
        slices
    }

    fn of_roles(calls: &[ObservedCall<'h>]) -> Vec<CallsOnOneUserOrRole<'h>> {
        let named = calls.iter().filter_map(|call| match call.op {
            Op::RoleAdd { role } => Some(role.as_str()),
            _ => None,
        });
        let named: BTreeSet<&str> = named.collect();
        let slices = named.into_iter().map(|role| CallsOnOneUserOrRole {
            user: NO_USER,
            key: None,
            roles: BTreeSet::from([role]),
            is_role: true,
        });
        slices.collect()
    }

    /// Returns the names of the roles that are relevant to this slice of the history, in sorted order. A search over
    /// the slice tracks the permissions of these roles only.
    pub(super) fn roles(&self) -> impl Iterator<Item = &'h str> {
        self.roles.iter().copied()
    }

    /// Returns whether `op` can change any auth state that is relevant to this slice. A slice holds only the calls that
    /// concern one user or one role.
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

    /// Returns whether a permission on the given key range is relevant to this slice of the history. For the slice of a
    /// role, every range is relevant. For the slice of a user, a range is relevant if it contains the one key that the
    /// slice checks.
    fn covers_range(&self, key: &str, range_end: &str) -> bool {
        self.is_role
            || self
                .key
                .is_some_and(|own| KeyRange::new(key, range_end).contains(own))
    }

    /// Returns whether the permissions that `op` needs can be checked within this slice. A slice holds only the calls
    /// that concern one user or one role, so it tracks only some permissions.
    pub(super) fn tracks_permissions(&self, op: &Op) -> bool {
        !op.is_data() || (self.key.is_some() && key_of(op) == self.key)
    }

    /// Returns whether `op` is a login of the user whose calls this slice of the history holds.
    pub(super) fn is_login(&self, op: &Op) -> bool {
        matches!(op, Op::Login { user, .. } if user == self.user)
    }

    /// Returns whether the preconditions of `op` can be checked within this slice. A slice holds only the calls that
    /// concern one user or one role, so it may lack the state on which a precondition depends.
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

    /// Returns whether this slice of the history has the state that is needed to authorise the caller of `call`. The
    /// slice of a user has that state for the user's own calls and for anonymous calls. The slice of a role never has
    /// it.
    pub(super) fn tracks_caller(&self, call: &ObservedCall<'_>) -> bool {
        !self.is_role && (call.token.is_none() || call.user == self.user)
    }

    /// Returns whether `call` belongs to this slice, which holds the calls that concern one user or one role. Pass true
    /// for `happened` if the call is known to have taken effect although its client got no response.
    pub(super) fn includes(&self, call: &ObservedCall<'_>, happened: bool) -> bool {
        match call.result {
            CallOutcomeForLinearization::NoEffect => false,
            CallOutcomeForLinearization::Unknown if happened && call.op.is_data() => {
                self.tracks_caller(call) && self.tracks_permissions(call.op)
            }
            // A login of unknown outcome is included because another call may present its token.
            CallOutcomeForLinearization::Unknown => {
                self.is_affected_by(call.op) || self.is_login(call.op)
            }
            CallOutcomeForLinearization::Refused(Refusal::FutureRevision | Refusal::Compacted) => {
                false
            }
            CallOutcomeForLinearization::Done(_) | CallOutcomeForLinearization::Refused(_) => {
                match call.op {
                    Op::Login { user, .. } => user == self.user,
                    op if self.is_affected_by(op) || self.tracks_preconditions(op) => true,
                    op => {
                        self.tracks_caller(call)
                            && (self.key.is_none() || self.tracks_permissions(op) && op.is_data())
                    }
                }
            }
        }
    }
}

/// Returns the one key that the key-value operation `op` accesses. Returns `None` if `op` needs permission for more
/// than one key, or is not a key-value operation.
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
