//! Whether a caller may ask at all: auth off, identity, credential, a signed token's revision, right; in this order.

use super::accounts::Accounts;
use super::refusal::Refusal;
use super::span::Span;
use super::{Caller, Model};
use crate::record::Op;

impl Model {
    /// Decides whether `caller` may ask for `op`.
    pub(super) fn admit(&self, caller: Caller, op: &Op) -> Result<(), Refusal> {
        if !self.accounts.is_enabled() || matches!(op, Op::AuthStatus {}) {
            return Ok(());
        }
        let (login, is_valid) = match caller {
            Caller::Anonymous => return Err(Refusal::UserEmpty),
            Caller::Bearer { login } => (login, self.is_alive(login)),
            Caller::Waiter { login } => (login, self.is_of_current_epoch(login)),
        };
        let token = self
            .token(login)
            .filter(|_| is_valid)
            .ok_or(Refusal::InvalidToken)?;
        // Only a certificate can name a user that there is not.
        if self.accounts.user(&token.user).is_none() && !touches_keys(op) && !needs_name_alone(op) {
            return Err(Refusal::UserNotFound);
        }
        // The keys that hang on leases are keys that the call touches.
        let in_full = &*self.keys.in_full(op);
        let is_old = matches!(caller, Caller::Bearer { .. })
            && token
                .claim
                .is_some_and(|claim| claim < self.accounts.revision());
        if is_old && self.needs_newest_claim(&token.user, op, in_full) {
            Err(Refusal::OldRevision)
        } else if self.accounts.may(&token.user, in_full) {
            Ok(())
        } else {
            Err(Refusal::PermissionDenied)
        }
    }

    /// Whether a signed token must know the newest auth revision for this: whoever asks for keys needs one that does. Of calls
    /// about leases those need it that touch keys, except for who may touch all.
    fn needs_newest_claim(&self, user: &str, op: &Op, in_full: &Op) -> bool {
        match op {
            Op::LeaseGrant { .. }
            | Op::LeaseRevoke { .. }
            | Op::LeaseKeepAlive { .. }
            | Op::LeaseTimeToLive { .. }
            | Op::Leases {} => {
                let touches = matches!(in_full, Op::Txn { success, .. } if !success.is_empty());
                touches && !self.accounts.is_admin(user)
            }
            Op::Leader { .. } | Op::Observe { .. } => true,
            op => op.is_data() || matches!(op, Op::Watch { .. } | Op::WatchWith { .. }),
        }
    }
}

/// Whether the call is about keys, or about the leases on which they hang.
fn touches_keys(op: &Op) -> bool {
    op.is_data() || op.is_about_leases() || matches!(op, Op::Watch { .. } | Op::WatchWith { .. })
}

/// Whether anybody may ask who says who that is: to look after the cluster is everybody's business, to change it is not.
fn needs_name_alone(op: &Op) -> bool {
    matches!(op, Op::MemberList { .. } | Op::Alarms {} | Op::Status {})
}

impl Accounts {
    /// Whether `user` has the right to ask for `op` while auth is on.
    pub(crate) fn may(&self, user: &str, op: &Op) -> bool {
        match op {
            Op::AuthStatus {} | Op::Login { .. } => true,
            _ if needs_name_alone(op) => true,
            // What keys hang on a lease accounts do not know: see `Keyspace::in_full`.
            Op::LeaseGrant { .. }
            | Op::LeaseRevoke { .. }
            | Op::LeaseKeepAlive { .. }
            | Op::LeaseTimeToLive { .. }
            | Op::Leases {} => true,
            Op::UserGet { user: other } if other == user => self.user(user).is_some(),
            Op::RoleGet { role } if self.holds(user, role) => true,
            Op::Watch { key, range_end, .. } | Op::WatchWith { key, range_end, .. } => {
                self.allows(user, false, &Span::new(key, range_end))
            }
            _ if op.is_data() => self.may_touch(user, op),
            _ => self.is_admin(user),
        }
    }

    /// Whether `user` has the right to every key that the data call `op` names. Of a transaction both branches count,
    /// whichever will run, because otherwise the answer would tell how its comparisons went.
    fn may_touch(&self, user: &str, op: &Op) -> bool {
        let may_read = |key: &str, end: &str| self.allows(user, false, &Span::new(key, end));
        let may_write = |key: &str, end: &str| self.allows(user, true, &Span::new(key, end));
        match op {
            Op::Get { key, range_end, .. } | Op::GetWith { key, range_end, .. } => {
                may_read(key, range_end)
            }
            Op::Put { key, prev_kv, .. } | Op::PutWith { key, prev_kv, .. } => {
                may_write(key, "") && (!prev_kv || may_read(key, ""))
            }
            Op::Delete {
                key,
                range_end,
                prev_kv,
            } => may_write(key, range_end) && (!prev_kv || may_read(key, range_end)),
            Op::Txn {
                compare,
                success,
                failure,
            } => {
                let mut ops = success.iter().chain(failure);
                compare
                    .iter()
                    .all(|compare| may_read(&compare.key, compare.range_end()))
                    && ops.all(|op| self.may_touch(user, op))
            }
            _ => false,
        }
    }
}
