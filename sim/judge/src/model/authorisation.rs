//! Authorises calls in the reference model. It checks, in this order, whether auth is enabled, whether the caller has a
//! credential, whether that credential is valid, whether a JWT's auth revision is current, and whether the user has
//! permission.

use super::accounts::AuthAccounts;
use super::refusal::Refusal;
use super::span::KeyRange;
use super::{Caller, IssuedToken, ReferenceModel};
use crate::record::operations::{key_accesses, touches_keys};
use crate::record::{GrantKind, Op};

impl ReferenceModel {
    pub(crate) fn authorise(&self, caller: Caller, op: &Op) -> Result<(), Refusal> {
        if !self.accounts.is_enabled() || matches!(op, Op::AuthStatus {}) {
            return Ok(());
        }
        let (login, is_valid) = match caller {
            Caller::Member => return Ok(()),
            Caller::Anonymous => return Err(Refusal::UserEmpty),
            Caller::Bearer { login } => (login, self.is_token_valid(login)),
            Caller::Waiter { login } => (login, self.is_of_current_epoch(login)),
        };
        let token = self
            .token(login)
            .filter(|_| is_valid)
            .ok_or(Refusal::InvalidToken)?;
        // Only a certificate can name a user that does not exist.
        if self.accounts.user(&token.user).is_none() && !needs_identity_only(op) {
            if !touches_keys(op) {
                return Err(Refusal::UserNotFound);
            }
            if self.leases_need_user {
                return Err(Refusal::PermissionDenied);
            }
        }
        // A call that uses a lease also touches the keys attached to that lease.
        let expanded = &*self.keys.with_leased_keys(op);
        if matches!(caller, Caller::Bearer { .. }) && self.is_outdated(token, op) {
            Err(Refusal::OldRevision)
        } else if self.accounts.may(&token.user, expanded) {
            Ok(())
        } else {
            Err(Refusal::PermissionDenied)
        }
    }

    /// Whether `token` is a JWT whose auth revision is too old for `op`.
    pub(crate) fn is_outdated(&self, token: &IssuedToken, op: &Op) -> bool {
        let is_stale = |claim| claim < self.accounts.revision();
        token.claim.is_some_and(is_stale)
            && self.needs_current_revision(&token.user, op, &self.keys.with_leased_keys(op))
    }

    /// Whether `op` must be rejected if the caller's JWT claims an outdated auth revision.
    /// - For a key-value call, a watch, and the Leader and Observe calls, this is always true.
    /// - For a lease call, it is true only if the call affects attached keys and `user` is not an administrator.
    ///
    /// `expanded` is `op` with an explicit put or get added for each attached key that it affects.
    fn needs_current_revision(&self, user: &str, op: &Op, expanded: &Op) -> bool {
        match op {
            Op::LeaseGrant { .. }
            | Op::LeaseRevoke { .. }
            | Op::LeaseKeepAlive { .. }
            | Op::LeaseTimeToLive { .. }
            | Op::Leases {} => {
                let touches = matches!(expanded, Op::Txn { success, .. } if !success.is_empty());
                touches && !self.accounts.is_admin(user)
            }
            Op::Leader { .. } | Op::Observe { .. } => true,
            op => op.is_data() || op.is_watch(),
        }
    }
}

/// Whether the call only needs an authenticated caller, and no particular permission. This is true of the calls that
/// list members, list alarms or get a member's status.
fn needs_identity_only(op: &Op) -> bool {
    matches!(op, Op::MemberList { .. } | Op::Alarms {} | Op::Status {})
}

/// Returns the name of the maintenance role that permits `op`, or `None` if there is none. Maintenance roles are
/// built-in roles that Gatehouse has and etcd does not. Each lets a non-administrator make certain maintenance calls.
/// For example, `gatehouse:backup` permits Snapshot.
///
/// The model recognises these roles by name alone, because no ordinary role can have such a name. Every history starts
/// without roles, and even a cluster that does not support maintenance roles yet must refuse to create a role with one
/// of their names.
pub(crate) fn maintenance_role_for(op: &Op) -> Option<&'static str> {
    match op {
        Op::Compact { .. } => Some("gatehouse:compact"),
        Op::Snapshot {} => Some("gatehouse:backup"),
        Op::Defragment {}
        | Op::AlarmRaise { .. }
        | Op::AlarmDisarm { .. }
        | Op::MoveLeader { .. }
        | Op::Hash {}
        | Op::HashKv {}
        | Op::HashKvAt { .. } => Some("gatehouse:maintain"),
        _ => None,
    }
}

impl AuthAccounts {
    /// Like [`Self::may`], but also requires that `user` exists, which a certificate does not show.
    pub(crate) fn admits(&self, user: &str, op: &Op) -> bool {
        self.may(user, op) && (needs_identity_only(op) || self.user(user).is_some())
    }

    /// Whether `user` has permission to execute `op`, assuming that auth is enabled.
    pub(crate) fn may(&self, user: &str, op: &Op) -> bool {
        match op {
            Op::AuthStatus {} | Op::Login { .. } => true,
            _ if needs_identity_only(op) => true,
            // The accounts do not know which keys are attached to a lease. `Keyspace::with_leased_keys` adds those keys.
            Op::LeaseGrant { .. }
            | Op::LeaseRevoke { .. }
            | Op::LeaseKeepAlive { .. }
            | Op::LeaseTimeToLive { .. }
            | Op::Leases {} => true,
            Op::UserGet { user: other } if other == user => self.user(user).is_some(),
            Op::RoleGet { role } if self.holds(user, role) => true,
            _ if op.is_data() || op.is_watch() => self.may_touch(user, op),
            _ if maintenance_role_for(op).is_some_and(|role| self.holds(user, role)) => true,
            _ => self.is_admin(user),
        }
    }

    /// Whether `user` has permission for every key that the key-value call or watch `op` accesses.
    ///
    /// For a transaction, both branches are checked. If only the executed branch were checked, a denial would reveal
    /// which branch the comparisons had selected.
    fn may_touch(&self, user: &str, op: &Op) -> bool {
        key_accesses(op).iter().all(|access| {
            let range = KeyRange::new(access.key, access.range_end);
            (access.kind == GrantKind::Read || self.allows(user, true, &range))
                && (access.kind == GrantKind::Write || self.allows(user, false, &range))
        })
    }
}
