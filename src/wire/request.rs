//! Protobuf conversions for key-value requests, used by the log entry codec and by `api`.

use crate::pb::etcdserverpb as pb;
use crate::pb::etcdserverpb::compare::{CompareResult, CompareTarget, TargetUnion};
use crate::pb::etcdserverpb::range_request::{SortOrder as PbOrder, SortTarget as PbTarget};
use crate::pb::etcdserverpb::request_op::Request as PbOp;
use crate::state::{
    Compare, CompareOperand, CompareOperator, DeleteRange, KeyAndRangeEnd, Put, Range, SortOrder,
    SortTarget, Txn, TxnOp,
};
use bytes::Bytes;

/// Error for a request with an unknown value in an enum field.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MalformedRequest {
    /// The sort order or sort target is unknown.
    #[error("unknown sort option")]
    SortOption,
    /// The operator (`result` field) of a transaction's `Compare` is unknown.
    #[error("a compare in the transaction has the unknown operator {0}")]
    CompareResult(i32),
    /// The `target` field of a transaction's `Compare` is unknown.
    #[error("a compare in the transaction has the unknown target {0}")]
    CompareTarget(i32),
}

pub(crate) fn put_from_pb(put: pb::PutRequest) -> Put {
    Put {
        // The key index outlives the request. A slice would keep the whole message, and so the value, in memory.
        key: Bytes::copy_from_slice(&put.key),
        value: put.value,
        lease: put.lease,
        prev_kv: put.prev_kv,
        ignore_value: put.ignore_value,
        ignore_lease: put.ignore_lease,
    }
}

/// Converts a put request to protobuf; the inverse of [`put_from_pb`].
pub(crate) fn put_to_pb(put: &Put) -> pb::PutRequest {
    pb::PutRequest {
        key: put.key.clone(),
        value: put.value.clone(),
        lease: put.lease,
        prev_kv: put.prev_kv,
        ignore_value: put.ignore_value,
        ignore_lease: put.ignore_lease,
    }
}

pub(crate) fn delete_range_from_pb(delete: pb::DeleteRangeRequest) -> DeleteRange {
    DeleteRange {
        range: KeyAndRangeEnd {
            key: delete.key,
            range_end: delete.range_end,
        },
        prev_kv: delete.prev_kv,
    }
}

/// Converts a delete request to protobuf; the inverse of [`delete_range_from_pb`].
pub(crate) fn delete_range_to_pb(delete: &DeleteRange) -> pb::DeleteRangeRequest {
    pb::DeleteRangeRequest {
        key: delete.range.key.clone(),
        range_end: delete.range.range_end.clone(),
        prev_kv: delete.prev_kv,
    }
}

/// Converts a range request from protobuf. The `serializable` flag is dropped, because the state machine does not use
/// it.
///
/// # Errors
/// Returns [`MalformedRequest::SortOption`] for an unknown sort order or target.
pub(crate) fn range_from_pb(range: pb::RangeRequest) -> Result<Range, MalformedRequest> {
    Ok(Range {
        sort: sort_from_pb(range.sort_target, range.sort_order)?,
        range: KeyAndRangeEnd {
            key: range.key,
            range_end: range.range_end,
        },
        limit: range.limit,
        revision: range.revision,
        keys_only: range.keys_only,
        count_only: range.count_only,
        mod_revision: (range.min_mod_revision, range.max_mod_revision),
        create_revision: (range.min_create_revision, range.max_create_revision),
    })
}

/// Converts a range request to protobuf; the inverse of [`range_from_pb`].
pub(crate) fn range_to_pb(range: &Range) -> pb::RangeRequest {
    let (sort_target, sort_order) = sort_to_pb(range.sort);
    pb::RangeRequest {
        key: range.range.key.clone(),
        range_end: range.range.range_end.clone(),
        limit: range.limit,
        revision: range.revision,
        sort_order: sort_order as i32,
        sort_target: sort_target as i32,
        serializable: false,
        keys_only: range.keys_only,
        count_only: range.count_only,
        min_mod_revision: range.mod_revision.0,
        max_mod_revision: range.mod_revision.1,
        min_create_revision: range.create_revision.0,
        max_create_revision: range.create_revision.1,
    }
}

/// Converts the sort target and sort order of a range request from protobuf. If the target is not the key and no order
/// is given, the order is ascending. etcd does the same in `server/etcdserver/txn/range.go`.
fn sort_from_pb(
    target: i32,
    order: i32,
) -> Result<Option<(SortTarget, SortOrder)>, MalformedRequest> {
    let target = PbTarget::try_from(target).map_err(|_| MalformedRequest::SortOption)?;
    let order = PbOrder::try_from(order).map_err(|_| MalformedRequest::SortOption)?;
    let target = match target {
        PbTarget::Key => SortTarget::Key,
        PbTarget::Version => SortTarget::Version,
        PbTarget::Create => SortTarget::Create,
        PbTarget::Mod => SortTarget::Mod,
        PbTarget::Value => SortTarget::Value,
    };
    Ok(match order {
        PbOrder::None if target == SortTarget::Key => None,
        PbOrder::None | PbOrder::Ascend => Some((target, SortOrder::Ascend)),
        PbOrder::Descend => Some((target, SortOrder::Descend)),
    })
}

fn sort_to_pb(sort: Option<(SortTarget, SortOrder)>) -> (PbTarget, PbOrder) {
    let Some((target, order)) = sort else {
        return (PbTarget::Key, PbOrder::None);
    };
    let target = match target {
        SortTarget::Key => PbTarget::Key,
        SortTarget::Version => PbTarget::Version,
        SortTarget::Create => PbTarget::Create,
        SortTarget::Mod => PbTarget::Mod,
        SortTarget::Value => PbTarget::Value,
    };
    let order = match order {
        SortOrder::Ascend => PbOrder::Ascend,
        SortOrder::Descend => PbOrder::Descend,
    };
    (target, order)
}

/// Converts a transaction from protobuf. A `RequestOp` that contains no request is skipped, as in etcd.
///
/// # Errors
/// Returns [`MalformedRequest`] if an enum field has an unknown value, even inside a nested transaction. Only the first
/// such field is reported.
pub(crate) fn txn_from_pb(txn: pb::TxnRequest) -> Result<Txn, MalformedRequest> {
    Ok(Txn {
        compares: txn
            .compare
            .into_iter()
            .map(compare_from_pb)
            .collect::<Result<_, _>>()?,
        success: ops_from_pb(txn.success)?,
        failure: ops_from_pb(txn.failure)?,
    })
}

/// Converts a transaction to protobuf; the inverse of [`txn_from_pb`].
pub(crate) fn txn_to_pb(txn: &Txn) -> pb::TxnRequest {
    pb::TxnRequest {
        compare: txn.compares.iter().map(compare_to_pb).collect(),
        success: txn.success.iter().map(op_to_pb).collect(),
        failure: txn.failure.iter().map(op_to_pb).collect(),
    }
}

fn ops_from_pb(ops: Vec<pb::RequestOp>) -> Result<Vec<TxnOp>, MalformedRequest> {
    ops.into_iter()
        .filter_map(|op| op.request)
        .map(op_from_pb)
        .collect()
}

fn op_from_pb(op: PbOp) -> Result<TxnOp, MalformedRequest> {
    Ok(match op {
        PbOp::RequestRange(range) => TxnOp::Range(range_from_pb(range)?),
        PbOp::RequestPut(put) => TxnOp::Put(put_from_pb(put)),
        PbOp::RequestDeleteRange(delete) => TxnOp::DeleteRange(delete_range_from_pb(delete)),
        PbOp::RequestTxn(txn) => TxnOp::Txn(txn_from_pb(txn)?),
    })
}

fn op_to_pb(op: &TxnOp) -> pb::RequestOp {
    let request = match op {
        TxnOp::Range(range) => PbOp::RequestRange(range_to_pb(range)),
        TxnOp::Put(put) => PbOp::RequestPut(put_to_pb(put)),
        TxnOp::DeleteRange(delete) => PbOp::RequestDeleteRange(delete_range_to_pb(delete)),
        TxnOp::Txn(txn) => PbOp::RequestTxn(txn_to_pb(txn)),
    };
    pb::RequestOp {
        request: Some(request),
    }
}

/// Converts a transaction's `Compare` from protobuf.
///
/// The `target` field selects which property of the key is compared, such as its version or its value. The request
/// should supply an operand for that same property. If it does not, the operand is taken to be zero or empty. etcd does
/// the same in `applyCompare` in `server/etcdserver/txn/txn.go`.
fn compare_from_pb(compare: pb::Compare) -> Result<Compare, MalformedRequest> {
    let target = CompareTarget::try_from(compare.target)
        .map_err(|_| MalformedRequest::CompareTarget(compare.target))?;
    let relation = CompareResult::try_from(compare.result)
        .map_err(|_| MalformedRequest::CompareResult(compare.result))?;
    let operand = match (target, compare.target_union) {
        (CompareTarget::Version, Some(TargetUnion::Version(version))) => {
            CompareOperand::Version(version)
        }
        (CompareTarget::Version, _) => CompareOperand::Version(0),
        (CompareTarget::Create, Some(TargetUnion::CreateRevision(create))) => {
            CompareOperand::Create(create)
        }
        (CompareTarget::Create, _) => CompareOperand::Create(0),
        (CompareTarget::Mod, Some(TargetUnion::ModRevision(modified))) => {
            CompareOperand::Mod(modified)
        }
        (CompareTarget::Mod, _) => CompareOperand::Mod(0),
        (CompareTarget::Value, Some(TargetUnion::Value(value))) => CompareOperand::Value(value),
        (CompareTarget::Value, _) => CompareOperand::Value(Bytes::new()),
        (CompareTarget::Lease, Some(TargetUnion::Lease(lease))) => CompareOperand::Lease(lease),
        (CompareTarget::Lease, _) => CompareOperand::Lease(0),
    };
    Ok(Compare {
        range: KeyAndRangeEnd {
            key: compare.key,
            range_end: compare.range_end,
        },
        relation: match relation {
            CompareResult::Equal => CompareOperator::Equal,
            CompareResult::Greater => CompareOperator::Greater,
            CompareResult::Less => CompareOperator::Less,
            CompareResult::NotEqual => CompareOperator::NotEqual,
        },
        operand,
    })
}

fn compare_to_pb(compare: &Compare) -> pb::Compare {
    let result = match compare.relation {
        CompareOperator::Equal => CompareResult::Equal,
        CompareOperator::Greater => CompareResult::Greater,
        CompareOperator::Less => CompareResult::Less,
        CompareOperator::NotEqual => CompareResult::NotEqual,
    };
    let (target, operand) = match &compare.operand {
        CompareOperand::Version(version) => {
            (CompareTarget::Version, TargetUnion::Version(*version))
        }
        CompareOperand::Create(create) => {
            (CompareTarget::Create, TargetUnion::CreateRevision(*create))
        }
        CompareOperand::Mod(modified) => (CompareTarget::Mod, TargetUnion::ModRevision(*modified)),
        CompareOperand::Value(value) => (CompareTarget::Value, TargetUnion::Value(value.clone())),
        CompareOperand::Lease(lease) => (CompareTarget::Lease, TargetUnion::Lease(*lease)),
    };
    pb::Compare {
        result: result as i32,
        target: target as i32,
        key: compare.range.key.clone(),
        range_end: compare.range.range_end.clone(),
        target_union: Some(operand),
    }
}
