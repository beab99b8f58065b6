//! The checks that etcd makes before it executes a logged request: alarms and permissions. Some of these checks differ
//! between the patch releases of one minor version, and etcd's files do not record which patch release wrote them.

use super::super::messages::{Caller, EtcdMutation};
use super::alarms::Alarms;
use super::auth::AuthTables;
use super::keys::KeySpace;
use super::range::{KeyInterval, both_branches};
use crate::pb::authpb::permission::Type as Access;
use crate::pb::etcdserverpb as pb;
use crate::state::PasswordHash;
use bytes::Bytes;
use pb::request_op::Request as TxnOp;

/// Reproduces the alarm and permission checks that etcd makes before it executes one request from its log.
#[derive(Clone, Copy)]
pub(super) struct EtcdPermissionChecks<'a> {
    pub(super) auth: &'a AuthTables,
    pub(super) keys: &'a KeySpace,
    pub(super) alarms: &'a Alarms,
    pub(super) caller: &'a Caller,
    /// Selects which etcd releases to imitate. If true, the checks are those of the early patch releases of etcd 3.4,
    /// 3.5 and 3.6. If false, they are those of the current patch releases.
    pub(super) early_release: bool,
}

impl EtcdPermissionChecks<'_> {
    /// Returns whether `change` passes etcd's alarm and permission checks, so that etcd would execute it.
    pub(super) fn admits(&self, change: &EtcdMutation) -> bool {
        let is_intact = !self.alarms.enforces(pb::AlarmType::Corrupt);
        let may_grow = is_intact && !self.alarms.enforces(pb::AlarmType::Nospace);
        match change {
            EtcdMutation::Put(put) => may_grow && self.permits_put(put),
            EtcdMutation::DeleteRange(delete) => is_intact && self.permits_delete(delete),
            EtcdMutation::Txn(txn) => {
                is_intact && (may_grow || !self.needs_space(txn)) && self.permits_txn(txn)
            }
            EtcdMutation::LeaseGrant(_) => may_grow,
            EtcdMutation::LeaseRevoke(revoke) => is_intact && self.permits_lease(revoke.id),
            // etcd checks the callers of these before it logs them.
            EtcdMutation::Compact(_) => is_intact,
            EtcdMutation::Alarm(_) | EtcdMutation::LeaseCheckpoint(_) => true,
            EtcdMutation::RoleGrantPermission(grant) => {
                let has_keys = grant.perm.as_ref().is_some_and(|grant| {
                    !grant.key.is_empty()
                        && KeyInterval::new(&grant.key, &grant.range_end).contains(&grant.key)
                });
                self.is_admin() && (has_keys || self.early_release && grant.perm.is_some())
            }
            EtcdMutation::UserAdd(add) if !add.options.is_some_and(|it| it.no_password) => {
                self.is_admin() && self.can_hash(&add.password, &add.hashed_password)
            }
            EtcdMutation::UserChangePassword(change) => {
                self.is_admin() && self.can_hash(&change.password, &change.hashed_password)
            }
            _ => self.is_admin(),
        }
    }

    /// etcd 3.4 logs no hash. Its current releases reject a password that bcrypt would cut off.
    fn can_hash(&self, password: &str, hashed: &str) -> bool {
        !hashed.is_empty()
            || password.len() <= PasswordHash::PASSWORD_BYTES_MAX
            || self.early_release
    }

    fn needs_space(&self, txn: &pb::TxnRequest) -> bool {
        both_branches(txn).any(|op| match op {
            TxnOp::RequestPut(_) => true,
            TxnOp::RequestTxn(nested) => !self.early_release && self.needs_space(nested),
            TxnOp::RequestRange(_) | TxnOp::RequestDeleteRange(_) => false,
        })
    }

    /// Returns whether etcd would skip all permission checks. Early patch releases do so while an alarm is active (see
    /// etcd pull request 22386).
    fn is_unchecked(&self) -> bool {
        let kinds = [pb::AlarmType::Nospace, pb::AlarmType::Corrupt];
        self.early_release && kinds.into_iter().any(|kind| self.alarms.enforces(kind))
    }

    fn is_admin(&self) -> bool {
        self.is_unchecked() || self.auth.is_admin(self.caller)
    }

    fn permits(&self, access: Access, key: &Bytes, range_end: &[u8]) -> bool {
        self.is_unchecked()
            || self
                .auth
                .permits(self.caller, access, &KeyInterval::new(key, range_end))
    }

    fn permits_put(&self, put: &pb::PutRequest) -> bool {
        self.permits(Access::Write, &put.key, &[])
            && self.permits_lease(put.lease)
            && (!put.prev_kv || self.permits(Access::Read, &put.key, &[]))
    }

    fn permits_delete(&self, delete: &pb::DeleteRangeRequest) -> bool {
        self.permits(Access::Write, &delete.key, &delete.range_end)
            && (!delete.prev_kv || self.permits(Access::Read, &delete.key, &delete.range_end))
    }

    /// Returns whether the caller has write permission for every key that is attached to `lease`.
    fn permits_lease(&self, lease: i64) -> bool {
        (!self.early_release && self.auth.is_admin(self.caller))
            || self
                .keys
                .attached(lease)
                .all(|key| self.permits(Access::Write, key, &[]))
    }

    fn permits_txn(&self, txn: &pb::TxnRequest) -> bool {
        let mut compares = txn.compare.iter();
        compares.all(|compare| self.permits(Access::Read, &compare.key, &compare.range_end))
            && both_branches(txn).all(|op| match op {
                TxnOp::RequestRange(range) => {
                    self.permits(Access::Read, &range.key, &range.range_end)
                }
                TxnOp::RequestPut(put) if self.early_release => {
                    self.permits(Access::Write, &put.key, &[])
                }
                TxnOp::RequestPut(put) => self.permits_put(put),
                TxnOp::RequestDeleteRange(delete) => self.permits_delete(delete),
                TxnOp::RequestTxn(nested) => self.early_release || self.permits_txn(nested),
            })
    }
}
