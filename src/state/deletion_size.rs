//! Estimates how many keys a log entry deletes or reads, or how many permissions it replaces, before it is applied. Unlike
//! that of a put, this work is not limited by the size of its entry.

use super::State;
use super::command::{KeyAndRangeEnd, Op, Range, Txn, TxnOp};
use super::kv::ReadRevision;

impl State {
    /// Returns an upper bound on the number of existing keys that `op` deletes or reads, or `limit` if that is lower.
    /// The time that this takes depends on `limit` and on the size of `op`, but hardly on the number of keys.
    pub(crate) fn keys_visited_by(&self, op: &Op, limit: usize) -> usize {
        let keys = match op {
            Op::DeleteRange(delete) => self.keys_in(&delete.range),
            Op::Txn(txn) => self.keys_visited_by_txn(txn, limit),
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
            | Op::SkipRevisions(_)
            | Op::ClusterVersion(_) => 0,
        };
        keys.min(limit)
    }

    /// If `op` changes users or roles, estimates the memory that a copy of this state keeps alive afterwards. It may stop
    /// counting at `limit` bytes.
    pub(crate) fn auth_bytes_replaced_by(&self, op: &Op, limit: usize) -> usize {
        self.auth.bytes_replaced_by(op, limit)
    }

    fn keys_in(&self, range: &KeyAndRangeEnd) -> usize {
        match range.is_single() {
            true => 1,
            false => self.kv.count(range, ReadRevision::Newest),
        }
    }

    /// Returns an upper bound on the number of keys that either branch of `txn` deletes or reads in ranges. It may stop
    /// counting at `limit`.
    pub(crate) fn keys_visited_by_txn(&self, txn: &Txn, limit: usize) -> usize {
        let compares = txn.compares.iter();
        let compared = compares.map(|compare| self.keys_scanned_in(&compare.range));
        let ops = txn.success.iter().chain(&txn.failure);
        ops.fold(compared.sum(), |keys, op| {
            keys + match op {
                _ if keys >= limit => 0,
                TxnOp::DeleteRange(delete) => self.keys_in(&delete.range),
                TxnOp::Txn(nested) => self.keys_visited_by_txn(nested, limit - keys),
                TxnOp::Range(read) => self.keys_visited_by_range(read, limit - keys),
                TxnOp::Put(_) => 0,
            }
        })
    }

    /// Returns an upper bound on the number of keys that `read` visits, or 0 if it reads a single key. It may stop
    /// counting at `limit`.
    pub(crate) fn keys_visited_by_range(&self, read: &Range, limit: usize) -> usize {
        if read.range.is_single() {
            return 0;
        }
        let is_unfiltered = read.mod_revision == (0, 0) && read.create_revision == (0, 0);
        let listed = match usize::try_from(read.limit) {
            _ if read.count_only => 0,
            Ok(page @ 1..) if is_unfiltered && read.sort.is_none() => {
                page.min(self.keys_in(&read.range))
            }
            _ => self.keys_in(&read.range),
        };
        // Every response has a count, which looks up each key that has changed after the revision.
        match read.revision {
            ..=0 => listed,
            revision => listed + self.kv.count_changed_after(&read.range, revision, limit),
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
