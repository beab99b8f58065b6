//! Estimates how many keys a log entry deletes or reads, before it is applied. Unlike that of a put, this work is not
//! limited by the size of its entry.

use super::State;
use super::command::{KeyAndRangeEnd, Op, Range, Txn, TxnOp};
use super::kv::ReadRevision;

impl State {
    /// Returns an upper bound on the number of existing keys that `op` deletes or reads, or `limit` if that is lower.
    /// The time that this takes depends on `limit` and on the size of `op`, but hardly on the number of keys.
    pub(crate) fn keys_visited_by(&self, op: &Op, limit: usize) -> usize {
        let keys = match op {
            Op::DeleteRange(delete) => self.keys_in(&delete.range),
            Op::Txn(txn) => self.keys_visited_by_txn(txn),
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

    fn keys_in(&self, range: &KeyAndRangeEnd) -> usize {
        match range.is_single() {
            true => 1,
            false => self.kv.count(range, ReadRevision::Newest),
        }
    }

    /// Returns an upper bound on the number of keys that either branch of `txn` deletes or reads in ranges.
    pub(crate) fn keys_visited_by_txn(&self, txn: &Txn) -> usize {
        let keys = txn.success.iter().chain(&txn.failure).map(|op| match op {
            TxnOp::DeleteRange(delete) => self.keys_in(&delete.range),
            TxnOp::Txn(nested) => self.keys_visited_by_txn(nested),
            TxnOp::Range(read) => self.keys_visited_by_range(read),
            TxnOp::Put(_) => 0,
        });
        let compared = txn
            .compares
            .iter()
            .map(|compare| self.keys_scanned_in(&compare.range));
        keys.chain(compared).sum()
    }

    /// Returns an upper bound on the number of keys that `read` visits, or 0 if it reads a single key.
    pub(crate) fn keys_visited_by_range(&self, read: &Range) -> usize {
        match read.revision > 0 && !read.range.is_single() {
            // Counting the keys of a past revision can take as long as reading them.
            true => self.version_count(),
            false => self.keys_scanned_in(&read.range),
        }
    }

    fn keys_scanned_in(&self, range: &KeyAndRangeEnd) -> usize {
        if range.is_single() {
            0
        } else {
            self.keys_in(range)
        }
    }
}
