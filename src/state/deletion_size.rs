//! Estimates how many keys a log entry deletes, before it is applied. Unlike that of a put, the work of a deletion
//! is not limited by the size of its entry.

use super::State;
use super::command::{DeleteRange, Op, Txn, TxnOp};
use super::kv::ReadRevision;

impl State {
    /// Returns an upper bound on the number of existing keys that `op` deletes, or `limit` if that is lower. The time
    /// that this takes depends on `limit` and on the size of `op`, but hardly on the number of keys.
    pub(crate) fn keys_deleted_by(&self, op: &Op, limit: usize) -> usize {
        let keys = match op {
            Op::DeleteRange(delete) => self.keys_in(delete),
            Op::Txn(txn) => self.keys_deleted_by_either_branch(txn),
            Op::LeaseRevoke(id) | Op::LeaseExpire(id, _) => {
                self.kv.leases.keys(*id).take(limit).count()
            }
            Op::V2(command) => self.v2().keys_deleted_by(&command.op, limit),
            Op::Put(_)
            | Op::Compact(_)
            | Op::LeaseGrant(_)
            | Op::LeaseRenew(_)
            | Op::LeaseCheckpoint(_)
            | Op::Member(_)
            | Op::AuthEnable
            | Op::AuthDisable
            | Op::Authenticate(_)
            | Op::UserAdd(_)
            | Op::UserDelete(_)
            | Op::UserChangePassword(..)
            | Op::UserGrantRole(..)
            | Op::UserRevokeRole(..)
            | Op::RoleAdd(_)
            | Op::RoleDelete(_)
            | Op::RoleGrantPermission(..)
            | Op::RoleRevokePermission(..)
            | Op::TokenRefresh(_)
            | Op::TokenExpire(_)
            | Op::ClusterVersion(_) => 0,
        };
        keys.min(limit)
    }

    fn keys_in(&self, delete: &DeleteRange) -> usize {
        match delete.range.is_single() {
            true => 1,
            false => self.kv.count(&delete.range, ReadRevision::Newest),
        }
    }

    fn keys_deleted_by_either_branch(&self, txn: &Txn) -> usize {
        let keys = txn.success.iter().chain(&txn.failure).map(|op| match op {
            TxnOp::DeleteRange(delete) => self.keys_in(delete),
            TxnOp::Txn(nested) => self.keys_deleted_by_either_branch(nested),
            TxnOp::Range(_) | TxnOp::Put(_) => 0,
        });
        keys.sum()
    }
}
