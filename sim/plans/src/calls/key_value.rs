//! Calls of the KV service: Put, Range, DeleteRange and Txn.

use super::request::{bytes, unsupported_op};
use super::{CallContext, reply};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_judge::record::{
    self, CompareOperatorKind, CompareTargetValue, GetOptions, Op, Reply, SortBy,
};
use pb::compare::{CompareResult, CompareTarget, TargetUnion};
use pb::range_request::{SortOrder, SortTarget};
use pb::request_op::Request as TxnOp;
use tonic::{Response, Status};

impl CallContext<'_> {
    /// Sends a RangeStream request and merges the streamed parts into one response.
    async fn range_stream(&self, message: pb::RangeRequest) -> Result<pb::RangeResponse, Status> {
        let mut kv = self.kv.clone();
        let whole = async {
            let mut parts = kv.range_stream(self.request(message)).await?.into_inner();
            let mut whole = pb::RangeResponse::default();
            while let Some(part) = parts.message().await? {
                let mut part = part.range_response.unwrap_or_default();
                whole.kvs.append(&mut part.kvs);
                part.kvs = whole.kvs;
                whole = part;
            }
            match whole.header {
                Some(_) => Ok(Response::new(whole)),
                None => Err(Status::unknown(
                    "the range stream ended before its last part",
                )),
            }
        };
        self.await_response(whole).await
    }

    pub(super) async fn key_value(&self, op: &Op) -> Result<Reply, Status> {
        let mut kv = self.kv.clone();
        match txn_op(op)? {
            TxnOp::RequestPut(message) => self
                .await_response(kv.put(self.request(message)))
                .await
                .map(reply::put),
            TxnOp::RequestRange(message) if matches!(op, Op::Get { in_parts: true, .. }) => self
                .range_stream(message)
                .await
                .map(|response| reply::range(Some(op), &response)),
            TxnOp::RequestRange(message) => self
                .await_response(kv.range(self.request(message)))
                .await
                .map(|response| reply::range(Some(op), &response)),
            TxnOp::RequestDeleteRange(message) => self
                .await_response(kv.delete_range(self.request(message)))
                .await
                .map(reply::delete),
            TxnOp::RequestTxn(message) => self
                .await_response(kv.txn(self.request(message)))
                .await
                .map(|done| reply::txn(Some(op), done)),
        }
    }
}

fn txn_op(op: &Op) -> Result<TxnOp, Status> {
    Ok(match op {
        Op::Put {
            key,
            value,
            prev_kv,
            lease,
            options,
        } => TxnOp::RequestPut(pb::PutRequest {
            key: bytes(key),
            value: bytes(value),
            prev_kv: *prev_kv,
            lease: *lease,
            ignore_value: options.ignore_value,
            ignore_lease: options.ignore_lease,
        }),
        Op::Get {
            key,
            range_end,
            serializable,
            limit,
            revision,
            count_only,
            in_parts: _,
            options,
        } => TxnOp::RequestRange(pb::RangeRequest {
            key: bytes(key),
            range_end: bytes(range_end),
            serializable: *serializable,
            limit: *limit,
            revision: *revision,
            count_only: *count_only,
            ..options
                .as_deref()
                .map(filtered_and_sorted)
                .unwrap_or_default()
        }),
        Op::Delete {
            key,
            range_end,
            prev_kv,
        } => TxnOp::RequestDeleteRange(pb::DeleteRangeRequest {
            key: bytes(key),
            range_end: bytes(range_end),
            prev_kv: *prev_kv,
        }),
        Op::Txn {
            compare,
            success,
            failure,
        } => TxnOp::RequestTxn(pb::TxnRequest {
            compare: compare.iter().map(comparison).collect(),
            success: branch(success)?,
            failure: branch(failure)?,
        }),
        other => return Err(unsupported_op(other)),
    })
}

fn branch(ops: &[Op]) -> Result<Vec<pb::RequestOp>, Status> {
    ops.iter()
        .map(|op| {
            Ok(pb::RequestOp {
                request: Some(txn_op(op)?),
            })
        })
        .collect()
}

fn comparison(compare: &record::Compare) -> pb::Compare {
    let (relation, operand) = (compare.operator, &compare.operand);
    let result = match relation {
        CompareOperatorKind::Equals => CompareResult::Equal,
        CompareOperatorKind::Differs => CompareResult::NotEqual,
        CompareOperatorKind::Greater => CompareResult::Greater,
        CompareOperatorKind::Less => CompareResult::Less,
    };
    let (target, operand) = match operand {
        CompareTargetValue::Lease(lease) => (CompareTarget::Lease, TargetUnion::Lease(*lease)),
        CompareTargetValue::Value(value) => {
            (CompareTarget::Value, TargetUnion::Value(bytes(value)))
        }
        CompareTargetValue::Version(version) => {
            (CompareTarget::Version, TargetUnion::Version(*version))
        }
        CompareTargetValue::ModRevision(revision) => {
            (CompareTarget::Mod, TargetUnion::ModRevision(*revision))
        }
        CompareTargetValue::CreateRevision(revision) => (
            CompareTarget::Create,
            TargetUnion::CreateRevision(*revision),
        ),
    };
    pb::Compare {
        result: result.into(),
        target: target.into(),
        key: bytes(&compare.key),
        target_union: Some(operand),
        range_end: bytes(&compare.range_end),
    }
}

fn filtered_and_sorted(options: &GetOptions) -> pb::RangeRequest {
    let target = match options.sort_by {
        SortBy::Key => SortTarget::Key,
        SortBy::Version => SortTarget::Version,
        SortBy::CreateRevision => SortTarget::Create,
        SortBy::ModRevision => SortTarget::Mod,
        SortBy::Value => SortTarget::Value,
    };
    let order = match (options.descending, target) {
        (true, _) => SortOrder::Descend,
        (false, SortTarget::Key) => SortOrder::None,
        (false, _) => SortOrder::Ascend,
    };
    pb::RangeRequest {
        sort_target: target.into(),
        sort_order: order.into(),
        keys_only: options.keys_only,
        min_mod_revision: options.min_mod_revision,
        max_mod_revision: options.max_mod_revision,
        min_create_revision: options.min_create_revision,
        max_create_revision: options.max_create_revision,
        ..Default::default()
    }
}
