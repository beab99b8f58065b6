//! Entries in a lock or election queue: creating an entry's key, finding its position and deleting it.

use super::super::Api;
use super::super::call::CallContext;
use super::super::error::ApiError;
use crate::node::{NodeError, ProposalOutcome, ReadView};
use crate::pb::etcdserverpb::ResponseHeader;
use crate::planted::{Bug, planted};
use crate::state::{
    ApplyError, ApplyResponse, Caller, Command, Compare, CompareOperand, CompareOperator,
    DeleteRange, KeyAndRangeEnd, KeyValue, Op, Put, Range, SortOrder, SortTarget, Txn, TxnOp,
    TxnOpResponse,
};
use bytes::Bytes;
use tokio::time::{Instant, sleep};

/// One client's entry in the queue of clients that wait for a lock or for the leadership of an election. The entry is
/// stored as one key.
pub(super) struct LockQueueEntry {
    /// Range of keys that holds all entries of the queue that this entry belongs to.
    pub(super) queue_range: KeyAndRangeEnd,
    pub(super) key: Bytes,
    pub(super) create_revision: i64,
    /// Revision at which the current Lock or Campaign call wrote this entry's key.
    ///
    /// The field is `None` if an earlier call with the same lease already held the lock. The key then belongs to that
    /// earlier call, so the current call must not delete it.
    written_revision: Option<i64>,
}

/// Position of one client's entry in the queue of clients that wait for a lock or for the leadership of an election.
pub(super) enum LockQueuePosition {
    /// The entry is first in the queue. Its client therefore holds the lock, or is the leader of the election.
    First,
    /// The entry is still waiting. The field is the key of the entry that is directly ahead of it in the queue.
    After(Bytes),
    /// The entry is no longer in the queue, because its key has been deleted.
    Deleted,
}

/// Returns the range of keys that stores the queue of waiting clients for the lock or election called `name`.
pub(super) fn queue_range(name: &[u8]) -> KeyAndRangeEnd {
    KeyAndRangeEnd {
        key: [name, b"/"].concat().into(),
        // `0` is the byte after `/`.
        range_end: [name, b"0"].concat().into(),
    }
}

/// Returns the key that represents the client with this `lease` in the queue of a lock or election. The key is the
/// queue's prefix followed by the lease id in hexadecimal, formatted like Go's `%x`.
fn entry_key(queue: &KeyAndRangeEnd, lease: i64) -> Bytes {
    let sign = if lease < 0 { "-" } else { "" };
    let id = format!("{sign}{:x}", lease.unsigned_abs());
    [&queue.key, id.as_bytes()].concat().into()
}

/// Returns a transaction condition that is true if `key` still has the create revision `revision`.
pub(super) fn created_at(key: &Bytes, revision: i64) -> Compare {
    Compare {
        range: KeyAndRangeEnd::single(key),
        relation: CompareOperator::Equal,
        operand: CompareOperand::Create(revision),
    }
}

impl LockQueueEntry {
    /// Returns the position of this entry in the queue of its lock or election. The method checks no permission,
    /// because a client that is allowed to wait in a queue is also allowed to read the queue.
    pub(super) fn position(&self, view: &ReadView) -> Result<LockQueuePosition, ApiError> {
        let read = |range| view.state.range(&Caller::INTERNAL, &range, &view.values);
        let own = Range {
            range: KeyAndRangeEnd::single(&self.key),
            keys_only: true,
            ..Range::default()
        };
        let is_own = |kv: &KeyValue| kv.create_revision == self.create_revision;
        if !read(own)?.kvs.first().is_some_and(is_own) {
            return Ok(LockQueuePosition::Deleted);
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
        Ok(before.map_or(LockQueuePosition::First, |kv| {
            LockQueuePosition::After(kv.key)
        }))
    }
}

impl Api {
    /// Adds a client to the queue of a lock or election, by writing a key whose name is derived from the client's
    /// `lease`. Returns the queue entry, and also the response header if the entry is first in the queue.
    ///
    /// If the key already exists, the entry is reused, but the key is still written again. An earlier call with the
    /// same lease may be about to delete the key as cleanup. That deletion requires an unchanged mod revision, so the
    /// new write prevents it.
    pub(super) async fn join_queue(
        &self,
        call: &CallContext,
        queue: KeyAndRangeEnd,
        lease: i64,
        value: Bytes,
    ) -> Result<(LockQueueEntry, Option<ResponseHeader>), ApiError> {
        let key = entry_key(&queue, lease);
        let own = TxnOp::Range(Range {
            range: KeyAndRangeEnd::single(&key),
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
        let entry = LockQueueEntry {
            queue_range: queue,
            create_revision: own
                .as_ref()
                .map_or(header.revision, |own| own.create_revision),
            written_revision: (own.is_none() || !is_first).then_some(header.revision),
            key,
        };
        Ok((entry, is_first.then_some(header)))
    }

    /// Deletes the key of `entry` from the queue of a lock or election, after its client has stopped waiting. Otherwise
    /// the key would block the other clients until its lease expired.
    ///
    /// - The member deletes the key under its own identity, so this works even if the client has lost its permission or
    ///   its token.
    /// - The deletion is retried until it is applied or rejected.
    /// - The key is kept if a later call with the same lease has written it again.
    pub(super) async fn leave_queue(&self, call: &CallContext, entry: &LockQueueEntry) {
        let Some(written) = entry
            .written_revision
            .filter(|_| !planted(Bug::LockKeyStays))
        else {
            return;
        };
        let is_as_written = Compare {
            range: KeyAndRangeEnd::single(&entry.key),
            relation: CompareOperator::Equal,
            operand: CompareOperand::Mod(written),
        };
        let delete = TxnOp::DeleteRange(DeleteRange {
            range: KeyAndRangeEnd::single(&entry.key),
            prev_kv: false,
        });
        let txn = Txn {
            compares: vec![is_as_written],
            success: vec![delete],
            failure: Vec::new(),
        };
        self.propose_until_applied(Some(call), Caller::INTERNAL, Op::Txn(txn))
            .await;
    }

    /// Proposes `op` on behalf of `caller`, and retries until it is applied, it is definitely rejected, or the member
    /// stops. A CORRUPT alarm only postpones it.
    ///
    /// `call` is the client call that the proposal belongs to, if any. It is used only to report the proposal to the
    /// observer (the simulator's event hook).
    pub(super) async fn propose_until_applied(
        &self,
        call: Option<&CallContext>,
        caller: Caller,
        op: Op,
    ) {
        loop {
            match self
                .propose_detached(call, caller.clone(), op.clone())
                .await
            {
                Ok(outcome) if outcome.result == Err(ApplyError::Corrupt) => {
                    let is_disarmed = |view: &ReadView| view.state.check_not_corrupt().is_ok();
                    self.node.wait_for_view(is_disarmed).await;
                }
                Ok(_) | Err(NodeError::Stopped) => return,
                Err(_) => sleep(self.node.config().election).await,
            }
        }
    }

    /// Proposes `op` once, as background work for which no client is waiting. The proposal gets a full request timeout,
    /// even if the deadline of `call` has passed.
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
    fn lock_keys_use_the_same_format_as_etcd_client_libraries() {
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
