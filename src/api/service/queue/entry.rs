//! Entries in a lock or election queue: creating an entry's key, finding its position and deleting it.

use super::super::Api;
use super::super::call::CallContext;
use super::super::error::ApiError;
use crate::node::{NodeError, ProposalOutcome, ReadView};
use crate::pb::etcdserverpb::ResponseHeader;
use crate::planted::{Bug, planted};
use crate::state::{
    ApplyError, ApplyResponse, Caller, Command, Compare, CompareOperand, CompareOperator,
    DeleteRange, KeyValue, Op, Put, Range, RawRange, SortOrder, SortTarget, Txn, TxnOp,
    TxnOpResponse,
};
use bytes::Bytes;
use tokio::time::{Instant, sleep};

/// A client's entry in a lock or election queue, represented by one key.
pub(super) struct QueueEntry {
    /// Key range of the whole queue.
    pub(super) queue_range: RawRange,
    pub(super) key: Bytes,
    /// Revision at which the key was created.
    pub(super) create_revision: i64,
    /// Revision at which the current Lock or Campaign call wrote the key. It is `None` if the same lease already held
    /// the lock, in which case the call must not delete the key.
    written_revision: Option<i64>,
}

/// Position of an entry in a lock or election queue.
pub(super) enum QueuePosition {
    /// The entry is first, so its owner holds the lock or leads the election.
    First,
    /// The entry waits directly behind the given key.
    After(Bytes),
    /// The entry's key has been deleted.
    Deleted,
}

/// Returns the key range that holds all entries of the lock or election `name`.
pub(super) fn queue_range(name: &[u8]) -> RawRange {
    RawRange {
        key: [name, b"/"].concat().into(),
        // `0` is the byte after `/`.
        range_end: [name, b"0"].concat().into(),
    }
}

/// Returns the queue key for a lease. The lease id is formatted like Go's `%x`.
fn entry_key(queue: &RawRange, lease: i64) -> Bytes {
    let sign = if lease < 0 { "-" } else { "" };
    let id = format!("{sign}{:x}", lease.unsigned_abs());
    [&queue.key, id.as_bytes()].concat().into()
}

/// Returns a transaction condition that is true if `key` still has the create revision `revision`.
pub(super) fn created_at(key: &Bytes, revision: i64) -> Compare {
    Compare {
        range: RawRange::single(key),
        relation: CompareOperator::Equal,
        operand: CompareOperand::Create(revision),
    }
}

impl QueueEntry {
    /// Returns this entry's position in its lock or election queue. No permission is checked, because a caller that may
    /// wait in a queue may also read it.
    ///
    /// # Errors
    /// Returns an error if reading from the store fails.
    pub(super) fn position(&self, view: &ReadView) -> Result<QueuePosition, ApiError> {
        let read = |range| view.state.range(&Caller::INTERNAL, &range, &view.values);
        let own = Range {
            range: RawRange::single(&self.key),
            keys_only: true,
            ..Range::default()
        };
        let is_own = |kv: &KeyValue| kv.create_revision == self.create_revision;
        if !read(own)?.kvs.first().is_some_and(is_own) {
            return Ok(QueuePosition::Deleted);
        }
        let before = Range {
            range: self.queue_range.clone(),
            limit: 1,
            sort: Some((SortTarget::Create, SortOrder::Descend)),
            keys_only: true,
            create_revision: (0, self.create_revision - 1),
            ..Range::default()
        };
        let before = read(before)?.kvs.into_iter().next();
        Ok(before.map_or(QueuePosition::First, |kv| QueuePosition::After(kv.key)))
    }
}

impl Api {
    /// Adds an entry for `lease` to a lock or election queue, or reuses the lease's existing entry. Returns the entry,
    /// and also the response header if the entry is first in the queue.
    ///
    /// The entry's key is rewritten even if it exists. An earlier call of the same client may be about to delete the
    /// key, and the new write cancels that deletion.
    ///
    /// # Errors
    /// Returns any error from the underlying transaction.
    pub(super) async fn join_queue(
        &self,
        call: &CallContext,
        queue: RawRange,
        lease: i64,
        value: Bytes,
    ) -> Result<(QueueEntry, Option<ResponseHeader>), ApiError> {
        let key = entry_key(&queue, lease);
        let own = TxnOp::Range(Range {
            range: RawRange::single(&key),
            keys_only: true,
            ..Range::default()
        });
        let first = TxnOp::Range(Range {
            range: queue.clone(),
            limit: 1,
            sort: Some((SortTarget::Create, SortOrder::Ascend)),
            keys_only: true,
            ..Range::default()
        });
        let write = TxnOp::Put(Put {
            key: key.clone(),
            value,
            lease,
            ..Put::default()
        });
        let txn = Txn {
            compares: Vec::new(),
            success: vec![own, write, first],
            failure: Vec::new(),
        };
        let (header, applied) = self.write(call, Op::Txn(txn)).await?;
        let ApplyResponse::Txn(done) = applied else {
            unreachable!("unexpected result for a transaction: {applied:?}")
        };
        let mut found = done.responses.into_iter().map(|response| match response {
            TxnOpResponse::Range(found) => found.kvs.into_iter().next(),
            _ => None,
        });
        let own = found.next().flatten();
        let is_first = found.flatten().any(|first| first.key == key);
        let entry = QueueEntry {
            queue_range: queue,
            create_revision: own
                .as_ref()
                .map_or(header.revision, |own| own.create_revision),
            written_revision: (own.is_none() || !is_first).then_some(header.revision),
            key,
        };
        Ok((entry, is_first.then_some(header)))
    }

    /// Deletes the queue entry of a client that has stopped waiting for a lock or election, unless a later call has
    /// reused the entry. Retries until the deletion is applied or rejected, because a leftover entry would block later
    /// waiters until its lease expires.
    pub(super) async fn leave_queue(
        &self,
        call: &CallContext,
        caller: &Caller,
        entry: &QueueEntry,
    ) {
        let Some(written) = entry
            .written_revision
            .filter(|_| !planted(Bug::LockKeyStays))
        else {
            return;
        };
        let is_as_written = Compare {
            range: RawRange::single(&entry.key),
            relation: CompareOperator::Equal,
            operand: CompareOperand::Mod(written),
        };
        let delete = TxnOp::DeleteRange(DeleteRange {
            range: RawRange::single(&entry.key),
            prev_kv: false,
        });
        let txn = Txn {
            compares: vec![is_as_written],
            success: vec![delete],
            failure: Vec::new(),
        };
        self.propose_until_applied(Some(call), Op::Txn(txn), |view| {
            view.state.revalidate_caller(caller)
        })
        .await;
    }

    /// Proposes `op` repeatedly until it is applied or definitely rejected. Before each attempt, the `caller` closure
    /// computes the identity to propose as from the member's current state. `call` is the client call that `op` belongs
    /// to, or `None` for an internal operation.
    pub(super) async fn propose_until_applied(
        &self,
        call: Option<&CallContext>,
        op: Op,
        caller: impl Fn(&ReadView) -> Result<Caller, ApplyError>,
    ) {
        loop {
            let Ok(caller) = caller(&self.node.view()) else {
                return;
            };
            match self.propose_detached(call, caller, op.clone()).await {
                // Auth has changed or the token has expired since that view, so retry with a newer view.
                Ok(outcome) if outcome.result == Err(ApplyError::AuthOldRevision) => {}
                Ok(outcome)
                    if outcome.result == Err(ApplyError::InvalidAuthToken)
                        && !planted(Bug::LockCleanupGivesUp) => {}
                Ok(_) | Err(NodeError::Stopped) => return,
                Err(_) => sleep(self.node.config().election).await,
            }
        }
    }

    /// Proposes `op` with a fresh deadline, for work that no client is waiting for.
    pub(super) async fn propose_detached(
        &self,
        call: Option<&CallContext>,
        caller: Caller,
        op: Op,
    ) -> Result<ProposalOutcome, NodeError> {
        let request_id = self.node.next_request_id();
        if let Some(call) = call {
            self.report_proposed(call, request_id, &op);
        }
        let deadline = Instant::now() + self.node.config().request_timeout();
        let command = Command {
            request_id,
            caller,
            op,
        };
        self.node.propose(command, deadline).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lock_queue_keys_have_same_format_as_in_etcd_client_libraries() {
        let queue = queue_range(b"a/lock");
        assert_eq!(
            (&*queue.key, &*queue.range_end),
            (&b"a/lock/"[..], &b"a/lock0"[..])
        );
        for (lease, expected) in [
            (0x3cee_a291, "a/lock/3ceea291"),
            (10, "a/lock/a"),
            (-5, "a/lock/-5"),
        ] {
            assert_eq!(entry_key(&queue, lease), expected);
        }
    }
}
