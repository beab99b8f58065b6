//! Detects violations that involve reused user or role names (P15).
//!
//! A user or role that is deleted and recreated must not inherit anything from its predecessor. To recognise that bug,
//! this module computes the permissions that users would have if deletions did not remove role assignments.

use crate::facts::gatehouse::pass::{AuthChange, RaftLogReplayState};
use crate::model::AuthAccounts;
use crate::record::Op;
use crate::text::Text;
use std::collections::{BTreeMap, BTreeSet};

/// A role assignment that was removed because its user or its role was deleted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RoleLostByUserOrRoleDeletion {
    pub(crate) deleted: AuthChange,
    /// The auth change that later created a user or role with the same name as the deleted one, if any.
    pub(crate) recreated: Option<AuthChange>,
}

/// The role assignments that were removed because a user or a role was deleted. The map's key is the pair of the user
/// name and the role name.
type LostRoleAssignments = BTreeMap<(Text, Text), RoleLostByUserOrRoleDeletion>;

/// Tests whether a particular bug would explain why `user` was wrongly allowed to execute `op` at log index `index`.
///
/// With this bug, a user or role that is deleted and then recreated gets its old role assignments back. If `op` would
/// be allowed with the bug, the function returns one of the restored assignments. Otherwise it returns `None`.
pub(crate) fn inherited_role(
    pass: &RaftLogReplayState<'_>,
    user: &str,
    op: &Op,
    index: u64,
) -> Option<RoleLostByUserOrRoleDeletion> {
    let (accounts, losses) = accounts_with_inheritance(pass, index);
    if losses.is_empty() || !accounts.may(user, op) {
        return None;
    }
    let of_user = losses.into_iter().filter(|((name, _), _)| name == user);
    let recreated = of_user.filter(|(_, loss)| loss.recreated.is_some());
    recreated.map(|(_, loss)| loss).next_back()
}

/// Finds out whether `user` lost `role` because the user or the role was deleted, and returns that deletion. Only auth
/// changes up to log index `index` are considered.
///
/// Returns `None` if there was no such deletion. Also returns `None` if a later call granted the role to the user or
/// revoked it.
pub(crate) fn lost_role(
    pass: &RaftLogReplayState<'_>,
    user: &str,
    role: &str,
    index: u64,
) -> Option<RoleLostByUserOrRoleDeletion> {
    let (_, losses) = accounts_with_inheritance(pass, index);
    losses.get(&(user.into(), role.into())).copied()
}

/// Replays the auth changes up to log index `index` with a simulated server bug: a user or role that is deleted and
/// then recreated gets its old role assignments back.
///
/// Returns the resulting users and roles, and the role assignments that the deletions removed.
fn accounts_with_inheritance(
    pass: &RaftLogReplayState<'_>,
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
            losses.insert(pair, RoleLostByUserOrRoleDeletion { deleted, recreated });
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

/// Imitates a bug in which a recreated user or role gets its old role assignments back.
///
/// If `op` recreates a deleted user or role, the function restores the assignments that the deletion removed. An
/// assignment is restored only if both its user and its role exist.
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
