//! Counters of key and lease operations. Writes are counted on every member that applies them, and reads on the member
//! that serves them.

use super::Counter;
use super::v2::V2OperationCounters;
use crate::state::{AppliedEntry, ApplyResponse, Op, StoreWrite, TxnOpResponse, TxnResponse};

#[derive(Debug, Default)]
pub(crate) struct KeyAndLeaseOperationMetrics {
    pub(crate) ranges: Counter,
    pub(crate) puts: Counter,
    pub(crate) deletions: Counter,
    /// Number of transactions that executed more than one operation.
    pub(crate) transactions: Counter,
    pub(crate) leases_granted: Counter,
    /// Number of leases that were revoked. Leases that expired are counted too.
    pub(crate) leases_revoked: Counter,
    /// Number of successful lease renewals that this member proposed.
    pub(crate) leases_renewed: Counter,
    /// Number of leases that this member revoked because they had expired. Only the leader revokes expired leases.
    pub(crate) leases_expired: Counter,
    pub(crate) v2: V2OperationCounters,
}

impl KeyAndLeaseOperationMetrics {
    /// Updates the counters of key and lease operations after a log entry has been applied. The closure `is_own`
    /// returns true if this member proposed the entry.
    pub(crate) fn applied(&self, op: &Op, applied: &AppliedEntry, is_own: impl FnOnce() -> bool) {
        if let Op::V2(command) = op {
            return self.v2.applied(&command.op, applied);
        }
        match &applied.result {
            Ok(ApplyResponse::Put(_)) => self.puts.add(1),
            Ok(ApplyResponse::DeleteRange(_)) => self.deletions.add(1),
            Ok(ApplyResponse::Txn(txn)) => self.transaction(txn),
            Ok(ApplyResponse::LeaseGranted(_)) => self.leases_granted.add(1),
            Ok(ApplyResponse::LeaseRenewed(Some(_))) => self.leases_renewed.add(is_own().into()),
            Ok(ApplyResponse::Done) if matches!(op, Op::LeaseRevoke(_) | Op::LeaseExpire(..)) => {
                // An expiry has no effect on a lease that was renewed in time.
                let is_gone = |write: &StoreWrite| matches!(write, StoreWrite::Lease(_, None));
                if applied.writes.iter().any(is_gone) {
                    self.leases_revoked.add(1);
                    if let Op::LeaseExpire(..) = op {
                        self.leases_expired.add(is_own().into());
                    }
                }
            }
            _ => {}
        }
    }

    /// Adds the operations of one executed transaction to the counters. The method is called for two kinds of
    /// transaction: those that were applied from the raft log, and read-only ones that this member served locally.
    pub(crate) fn transaction(&self, txn: &TxnResponse) {
        let mut operations = TxnOpCounts::default();
        operations.count(txn);
        let TxnOpCounts {
            ranges,
            puts,
            deletions,
        } = operations;
        self.ranges.add(ranges);
        self.puts.add(puts);
        self.deletions.add(deletions);
        if ranges + puts + deletions > 1 {
            self.transactions.add(1);
        }
    }
}

#[derive(Default)]
struct TxnOpCounts {
    ranges: u64,
    puts: u64,
    deletions: u64,
}

impl TxnOpCounts {
    fn count(&mut self, txn: &TxnResponse) {
        for response in &txn.responses {
            match response {
                TxnOpResponse::Range(_) => self.ranges += 1,
                TxnOpResponse::Put(_) => self.puts += 1,
                TxnOpResponse::DeleteRange(_) => self.deletions += 1,
                TxnOpResponse::Txn(inner) => self.count(inner),
            }
        }
    }
}
