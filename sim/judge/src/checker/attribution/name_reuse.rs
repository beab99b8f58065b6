//! Detects violations that involve reused user or role names (P15).
//!
//! A user or role that is deleted and recreated must not inherit anything from its predecessor. To recognise that bug,
//! this module computes the permissions that users would have if deletions did not remove role assignments.

use crate::checker::pass::{AuthChange, ReplayState};
use crate::model::AuthAccounts;
use crate::record::Op;
use crate::text::Text;
use std::collections::{BTreeMap, BTreeSet};

/// A role assignment that was removed because its user or its role was deleted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LostRoleAssignment {
    pub(crate) deleted: AuthChange,
    /// The auth change that created a new user or role with the deleted name, if any.
    pub(crate) recreated: Option<AuthChange>,
}

/// Role assignments removed by deletions, by user and role.
type LostRoleAssignments = BTreeMap<(Text, Text), LostRoleAssignment>;

/// Tests whether inherited roles would explain why `user` was allowed `op` at log index `index`. If `op` is allowed
/// when a recreated user or role keeps the role assignments of its deleted namesake, returns such an assignment.
pub(crate) fn inherited_role(
    pass: &ReplayState<'_>,
    user: &str,
    op: &Op,
    index: u64,
) -> Option<LostRoleAssignment> {
    let (accounts, losses) = accounts_with_inheritance(pass, index);
    if losses.is_empty() || !accounts.may(user, op) {
        return None;
    }
    let of_user = losses.into_iter().filter(|((name, _), _)| name == user);
    let recreated = of_user.filter(|(_, loss)| loss.recreated.is_some());
    recreated.map(|(_, loss)| loss).next_back()
}

/// Returns the deletion of the user or of the role through which `user` lost `role`. Returns `None` if there was none
/// up to log index `index`, or if the role was granted to or revoked from the user afterwards.
pub(crate) fn lost_role(
    pass: &ReplayState<'_>,
    user: &str,
    role: &str,
    index: u64,
) -> Option<LostRoleAssignment> {
    let (_, losses) = accounts_with_inheritance(pass, index);
    losses.get(&(user.into(), role.into())).copied()
}

/// Simulates a bug in which a recreated user or role inherits the role assignments of its deleted namesake. Returns the
/// resulting users and roles at log index `index`, and the assignments that deletions removed.
fn accounts_with_inheritance(
    pass: &ReplayState<'_>,
    index: u64,
) -> (AuthAccounts, LostRoleAssignments) {
    let mut accounts = AuthAccounts::default();
    let mut losses = LostRoleAssignments::new();
    let until = pass.changes.iter().take_while(|c| c.index <= index);
    for change in until {
        let op = pass.evidence.run.call(change.call).op;
        let removed = removed_assignments(&accounts, op);
        accounts.perform(op);
        for pair in removed {
            let deleted = *change;
            let recreated = None;
            losses.insert(pair, LostRoleAssignment { deleted, recreated });
        }
        match op {
            Op::GrantRole { user, role } | Op::RevokeRole { user, role } => {
                losses.remove(&(user.clone(), role.clone()));
            }
            Op::UserAdd { .. } | Op::RoleAdd { .. } => {
                restore_assignments(&mut accounts, &mut losses, *change, op);
            }
            _ => {}
        }
    }
    (accounts, losses)
}

/// Returns the `(user, role)` assignments that `op` removes by deleting a user or a role.
fn removed_assignments(accounts: &AuthAccounts, op: &Op) -> BTreeSet<(Text, Text)> {
    match op {
        Op::UserDelete { user } => {
            let roles = accounts.roles_of(user).into_iter();
            roles.map(|role| (user.clone(), role)).collect()
        }
        Op::RoleDelete { role } => {
            let users = accounts.holders_of(role).into_iter();
            users.map(|user| (user, role.clone())).collect()
        }
        _ => BTreeSet::new(),
    }
}

/// Simulates wrong inheritance: if `op` recreates a user or role, restores the role assignments that its deletion
/// removed. An assignment is restored only if both its user and its role exist.
fn restore_assignments(
    accounts: &mut AuthAccounts,
    losses: &mut LostRoleAssignments,
    creation: AuthChange,
    op: &Op,
) {
    for ((user, role), loss) in losses {
        let is_named = matches!(op, Op::UserAdd { user: name, .. } if name == user)
            || matches!(op, Op::RoleAdd { role: name } if name == role);
        let exist = accounts.user(user).is_some() && accounts.role_names().contains(role);
        if is_named && exist {
            loss.recreated = Some(creation);
            accounts.perform(&Op::GrantRole {
                user: user.clone(),
                role: role.clone(),
            });
        }
    }
}
