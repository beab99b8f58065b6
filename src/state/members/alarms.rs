//! Rejects requests while an alarm is active. The permission check runs first, so that unauthorised callers learn
//! nothing about alarms. etcd checks in the same order (`server/etcdserver/apply`).

use crate::state::State;
use crate::state::command::{Alarm, Op, Put, Txn, TxnOp};
use crate::state::outcome::ApplyError;
use crate::state::v2;

impl Op {
    /// Whether the operation can make the store larger. This is true for a put, a lease grant, and a transaction that
    /// contains a put. Deletions and revocations do not count, because they need extra space only temporarily.
    pub fn grows(&self) -> bool {
        if let Op::Txn(txn) = self {
            return contains_put(txn);
        }
        matches!(self, Op::Put(_) | Op::LeaseGrant(_))
    }

    /// Returns an upper bound on the size in bytes of the keys and values that the operation adds to the store.
    pub(crate) fn added_bytes(&self) -> usize {
        if let Op::Txn(txn) = self {
            return txn_added_bytes(txn);
        }
        let Op::Put(put) = self else { return 0 };
        put_bytes(put)
    }

    /// Whether the operation reads or writes client data.
    fn is_data(&self) -> bool {
        if let Op::V2(command) = self {
            return !matches!(command.op, v2::Op::Expire(_));
        }
        matches!(
            self,
            Op::Put(_)
                | Op::DeleteRange(_)
                | Op::Txn(_)
                | Op::Compact(_)
                | Op::LeaseGrant(_)
                | Op::LeaseRevoke(_)
        )
    }
}

fn put_bytes(put: &Put) -> usize {
    put.key.len() + put.value.len()
}

/// Returns the total size in bytes of the keys and values that `txn` puts. The success branch and the failure branch
/// are summed separately, and the larger sum is returned.
fn txn_added_bytes(txn: &Txn) -> usize {
    let op_bytes = |op: &TxnOp| match op {
        TxnOp::Put(put) => put_bytes(put),
        TxnOp::Txn(inner) => txn_added_bytes(inner),
        TxnOp::Range(_) | TxnOp::DeleteRange(_) => 0,
    };
    let branch_bytes = |ops: &[TxnOp]| ops.iter().map(op_bytes).sum::<usize>();
    branch_bytes(&txn.success).max(branch_bytes(&txn.failure))
}

fn contains_put(txn: &Txn) -> bool {
    let mut ops = txn.success.iter().chain(&txn.failure);
    ops.any(|op| match op {
        TxnOp::Put(_) => true,
        TxnOp::Txn(inner) => contains_put(inner),
        TxnOp::Range(_) | TxnOp::DeleteRange(_) => false,
    })
}

impl State {
    /// Checks that no corruption alarm is active. Reads are rejected during such an alarm.
    ///
    /// # Errors
    /// Returns [`ApplyError::Corrupt`] if any member has a corruption alarm.
    pub fn check_not_corrupt(&self) -> Result<(), ApplyError> {
        if self.members.has_alarm(Alarm::Corrupt) {
            return Err(ApplyError::Corrupt);
        }
        Ok(())
    }

    /// Checks that no active alarm blocks `op`.
    ///
    /// # Errors
    /// Returns [`ApplyError::Corrupt`] if a corruption alarm is active and `op` reads or writes client data. Returns
    /// [`ApplyError::NoSpace`] if a space alarm is active and `op` needs more space.
    pub(in crate::state) fn check_alarms(&self, op: &Op) -> Result<(), ApplyError> {
        if op.is_data() {
            self.check_not_corrupt()?;
        }
        // Check the alarm first: there are few members, but a transaction may have many operations.
        if self.members.has_alarm(Alarm::NoSpace) && op.grows() {
            return Err(ApplyError::NoSpace);
        }
        Ok(())
    }
}
