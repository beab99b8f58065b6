//! The KV service. A write is authorised when its log entry is applied. A read is authorised and answered from the same
//! immutable state, and a linearizable read first waits for a ReadIndex.

use super::Api;
use super::call::CallContext;
use super::error::ApiError;
use super::identity::ResolvedCaller;
use super::validate;
use crate::audit::AuditedRequestResources;
use crate::node::ReadView;
use crate::pb::etcdserverpb as pb;
use crate::planted::{Bug, planted};
use crate::platform::{charge_reads, wait_for_reads};
use crate::state::{ApplyResponse as Applied, Caller, KvValueSource, Op, Range, RangeResult, Txn};
use crate::tuning;
use crate::window::{self, ServerDelayPoint};
use crate::wire::{request, response};
use pb::request_op::Request as TxnOp;
use std::cmp::Ordering;

/// A request that only reads keys.
#[derive(Clone, Copy)]
pub(super) enum RangeOrReadOnlyTxn<'m> {
    Range(&'m Range),
    Txn(&'m Txn),
}

impl Api {
    pub(in crate::api) async fn range(
        &self,
        call: &CallContext,
        message: pb::RangeRequest,
    ) -> Result<pb::RangeResponse, ApiError> {
        validate::range(&message)?;
        let serializable = message.serializable;
        let range = request::range_from_pb(message)?;
        let read_request = RangeOrReadOnlyTxn::Range(&range);
        let ResolvedCaller { caller, view } =
            self.resolve_read(call, serializable, read_request).await?;
        view.state.check_not_corrupt()?;
        self.report_served(call, &view);
        let found = self.read_range(call, &view, &caller, &range).await;
        let found = found.map_err(|error| self.read_error(call, &range, error))?;
        if planted(Bug::UnansweredReadA) && found.kvs.is_empty() {
            std::future::pending::<()>().await;
        }
        charge_reads(self.node.member_id(), 1 + found.kvs.len());
        wait_for_reads(self.node.member_id()).await;
        Ok(response::range_response(self.view_header(&view), found))
    }

    /// Reads a range of keys, and records that in the metrics.
    pub(super) async fn read_range(
        &self,
        call: &CallContext,
        view: &ReadView,
        caller: &Caller,
        range: &Range,
    ) -> Result<RangeResult, ApiError> {
        let (metrics, began) = (self.node.metrics(), self.clock.mono());
        let large = tuning::large_deletion_keys();
        let is_large = view.state.keys_visited_by_range(range, large) >= large
            && view.state.permit_range(caller, range).is_ok();
        let read = |values: &dyn KvValueSource| view.state.range(caller, range, values);
        let found = self.run_read((call, view), is_large, read).await;
        let took = self.clock.mono().saturating_sub(began);
        if let Ok(found) = &found {
            assert!(
                !cfg!(simulated) || is_estimate_right(is_large, range, found),
                "exactly the large reads must run beside the other calls"
            );
            metrics.entries.ranges.add(1);
            metrics.successful_ranges.observe(took);
        } else {
            metrics.failed_ranges.observe(took);
        }
        found
    }

    pub(in crate::api) async fn put(
        &self,
        call: &CallContext,
        message: pb::PutRequest,
    ) -> Result<pb::PutResponse, ApiError> {
        validate::put(&message)?;
        let (header, applied) = self
            .write(call, Op::Put(request::put_from_pb(message)))
            .await?;
        let Applied::Put(prev_kv) = applied else {
            unreachable!("unexpected result for a put: {applied:?}")
        };
        Ok(response::put_response(header, prev_kv))
    }

    pub(in crate::api) async fn delete_range(
        &self,
        call: &CallContext,
        message: pb::DeleteRangeRequest,
    ) -> Result<pb::DeleteRangeResponse, ApiError> {
        validate::delete_range(&message)?;
        let (header, applied) = self
            .write(
                call,
                Op::DeleteRange(request::delete_range_from_pb(message)),
            )
            .await?;
        let Applied::DeleteRange(deleted) = applied else {
            unreachable!("unexpected result for a delete: {applied:?}")
        };
        Ok(response::delete_range_response(header, deleted))
    }

    pub(in crate::api) async fn txn(
        &self,
        call: &CallContext,
        message: pb::TxnRequest,
    ) -> Result<pb::TxnResponse, ApiError> {
        let read_only = read_only_serializability(&message);
        if read_only.is_some() {
            call.audit().mark_as_read_only();
        }
        validate::txn(&message, self.node.config().max_txn_ops)?;
        if let Some(serializable) = read_only {
            let txn = request::txn_from_pb(message)?;
            let read_request = RangeOrReadOnlyTxn::Txn(&txn);
            let ResolvedCaller { caller, view } =
                self.resolve_read(call, serializable, read_request).await?;
            view.state.check_not_corrupt()?;
            self.report_served(call, &view);
            let large = tuning::large_deletion_keys();
            let is_large = view.state.keys_visited_by_txn(&txn, large) >= large
                && view.state.permit_txn(&caller, &txn).is_ok();
            let read = |values: &dyn KvValueSource| view.state.read_txn(&caller, &txn, values);
            let done = self.run_read((call, &view), is_large, read).await?;
            self.node.metrics().entries.transaction(&done);
            return Ok(response::txn_response(self.view_header(&view), done));
        }
        let (header, applied) = self
            .write(call, Op::Txn(request::txn_from_pb(message)?))
            .await?;
        let Applied::Txn(done) = applied else {
            unreachable!("unexpected result for a transaction: {applied:?}")
        };
        if done.lacks_reads() {
            return Err(ApiError::AppliedResponseTooLarge);
        }
        Ok(response::txn_response(header, done))
    }

    /// Compacts the key history up to a revision.
    ///
    /// In two cases, the response waits until this member has removed the old versions from its store:
    ///
    /// - The request sets `physical`.
    /// - The store is out of space. The client will typically disarm the NOSPACE alarm next and resume writing, so the
    ///   space must be free by then.
    pub(in crate::api) async fn compact(
        &self,
        call: &CallContext,
        message: pb::CompactionRequest,
    ) -> Result<pb::CompactionResponse, ApiError> {
        let pb::CompactionRequest { revision, physical } = message;
        let is_full = self.is_full();
        let (header, _) = self.write(call, Op::Compact(revision)).await?;
        if physical || is_full {
            let compacted = self.node.view().state.meta().compact_revision;
            self.node.await_compaction(revision.min(compacted)).await?;
        }
        let header = Some(header);
        Ok(pb::CompactionResponse { header })
    }

    /// Prepares a read by identifying its caller. Returns the caller together with the state to read from. For a
    /// linearizable read, first waits until this member is up to date.
    pub(super) async fn resolve_read(
        &self,
        call: &CallContext,
        serializable: bool,
        read_request: RangeOrReadOnlyTxn<'_>,
    ) -> Result<ResolvedCaller, ApiError> {
        call.audit().describe(|| match read_request {
            RangeOrReadOnlyTxn::Range(range) => AuditedRequestResources::range(&range.range),
            RangeOrReadOnlyTxn::Txn(txn) => AuditedRequestResources::txn(txn),
        });
        if serializable {
            let resolved = self.resolve_for_keys(call).await?;
            window::pass_in_call(
                ServerDelayPoint::CheckToRead,
                self.node.member_id(),
                call.id(),
            )
            .await;
            if planted(Bug::SerializableNoRecheckA)
                && let RangeOrReadOnlyTxn::Range(range) = read_request
                && (resolved.view.state.permit_range(&resolved.caller, range)).is_ok()
            {
                let (caller, view) = (Caller::INTERNAL, self.node.view());
                return Ok(ResolvedCaller { caller, view });
            }
            return Ok(resolved);
        }
        if self.is_learner() {
            return Err(ApiError::Learner);
        }
        let view = self.node.linearizable_view(call.deadline()).await?;
        let resolved = self.resolve_after_read_index(call, view).await?;
        window::pass_in_call(
            ServerDelayPoint::ReadIndexToCheck,
            self.node.member_id(),
            call.id(),
        )
        .await;
        Ok(resolved)
    }
}

/// Whether `is_large` agrees with the number of keys that the read of `range` has visited to give `found`.
fn is_estimate_right(is_large: bool, range: &Range, found: &RangeResult) -> bool {
    let filters = [range.mod_revision, range.create_revision];
    let visited = match (
        range.range.is_single(),
        range.count_only,
        range.sort,
        filters,
    ) {
        (true, ..) | (_, true, ..) => 0,
        (.., None, [(0, 0), (0, 0)]) => found.kvs.len(),
        _ => usize::try_from(found.count).unwrap_or(0),
    };
    // For an earlier revision, the estimate is only an upper bound.
    match (visited.cmp(&tuning::large_deletion_keys()), range.revision) {
        (Ordering::Less, ..=0) => !is_large,
        (Ordering::Less, _) => true,
        _ => is_large,
    }
}

/// Decides how a transaction is executed:
///
/// - `Some(true)`: as a serializable read. All operations are serializable range requests, or there are no operations.
/// - `Some(false)`: as a linearizable read. All operations are range requests, and at least one is not serializable.
/// - `None`: through the raft log. The transaction contains some other operation, such as a write or a nested
///   transaction.
///
/// These rules follow etcd's `server/etcdserver/v3_server.go`.
fn read_only_serializability(message: &pb::TxnRequest) -> Option<bool> {
    let mut serializable = true;
    for op in message.success.iter().chain(&message.failure) {
        match &op.request {
            Some(TxnOp::RequestRange(range)) => serializable &= range.serializable,
            _ => return None,
        }
    }
    Some(serializable)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn range(serializable: bool) -> pb::RequestOp {
        let range = pb::RangeRequest {
            key: "k".into(),
            serializable,
            ..Default::default()
        };
        pb::RequestOp {
            request: Some(TxnOp::RequestRange(range)),
        }
    }

    #[test]
    fn read_only_txn_is_serializable_only_if_all_its_reads_are_serializable() {
        let put = pb::RequestOp {
            request: Some(TxnOp::RequestPut(pb::PutRequest::default())),
        };
        let nested = pb::RequestOp {
            request: Some(TxnOp::RequestTxn(pb::TxnRequest::default())),
        };
        for (success, failure, expected) in [
            (vec![], vec![], Some(true)),
            (vec![range(true)], vec![range(true)], Some(true)),
            (vec![range(true)], vec![range(false)], Some(false)),
            (vec![range(true), put], vec![], None),
            (vec![], vec![nested], None),
        ] {
            let message = pb::TxnRequest {
                success,
                failure,
                ..Default::default()
            };
            assert_eq!(read_only_serializability(&message), expected, "{message:?}");
        }
    }
}
