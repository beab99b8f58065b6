//! Converts key-value requests from protobuf back to operations.

pub use super::reply::{grant, text};

use gatehouse::pb::etcdserverpb as pb;
use gatehouse_judge::record::{
    Compare, CompareOperatorKind, CompareTargetValue, GetOptions, Op, PutOptions, SortBy,
};
use pb::compare::{CompareResult, TargetUnion};
use pb::range_request::{SortOrder, SortTarget};
use pb::request_op::Request;

/// Returns the operation that sends `request`.
pub fn put(request: &pb::PutRequest) -> Op {
    let options = PutOptions {
        ignore_value: request.ignore_value,
        ignore_lease: request.ignore_lease,
    };
    Op::Put {
        key: text(&request.key),
        value: text(&request.value),
        prev_kv: request.prev_kv,
        lease: request.lease,
        options,
    }
}

/// Returns the operation that sends `request`.
pub fn delete(request: &pb::DeleteRangeRequest) -> Op {
    Op::Delete {
        key: text(&request.key),
        range_end: text(&request.range_end),
        prev_kv: request.prev_kv,
    }
}

/// Returns the operation that sends `request`.
pub fn txn(request: &pb::TxnRequest) -> Op {
    let branch = |ops: &[pb::RequestOp]| {
        let requests = ops.iter().filter_map(|op| op.request.as_ref());
        let ops = requests.map(|request| match request {
            Request::RequestRange(request) => range(request),
            Request::RequestPut(request) => put(request),
            Request::RequestDeleteRange(request) => delete(request),
            Request::RequestTxn(request) => txn(request),
        });
        ops.collect()
    };
    Op::Txn {
        compare: request.compare.iter().filter_map(comparison).collect(),
        success: branch(&request.success),
        failure: branch(&request.failure),
    }
}

fn range(request: &pb::RangeRequest) -> Op {
    let options = GetOptions {
        sort_by: match request.sort_target() {
            SortTarget::Key => SortBy::Key,
            SortTarget::Version => SortBy::Version,
            SortTarget::Create => SortBy::CreateRevision,
            SortTarget::Mod => SortBy::ModRevision,
            SortTarget::Value => SortBy::Value,
        },
        descending: request.sort_order() == SortOrder::Descend,
        keys_only: request.keys_only,
        min_mod_revision: request.min_mod_revision,
        max_mod_revision: request.max_mod_revision,
        min_create_revision: request.min_create_revision,
        max_create_revision: request.max_create_revision,
    };
    Op::Get {
        key: text(&request.key),
        range_end: text(&request.range_end),
        serializable: request.serializable,
        limit: request.limit,
        revision: request.revision,
        count_only: request.count_only,
        in_parts: false,
        options: (options != GetOptions::default()).then(|| Box::new(options)),
    }
}

fn comparison(compare: &pb::Compare) -> Option<Compare> {
    let relation = match compare.result() {
        CompareResult::Equal => CompareOperatorKind::Equals,
        CompareResult::NotEqual => CompareOperatorKind::Differs,
        CompareResult::Greater => CompareOperatorKind::Greater,
        CompareResult::Less => CompareOperatorKind::Less,
    };
    let operand = match compare.target_union.as_ref()? {
        TargetUnion::Version(version) => CompareTargetValue::Version(*version),
        TargetUnion::CreateRevision(revision) => CompareTargetValue::CreateRevision(*revision),
        TargetUnion::ModRevision(revision) => CompareTargetValue::ModRevision(*revision),
        TargetUnion::Value(value) => CompareTargetValue::Value(text(value)),
        TargetUnion::Lease(lease) => CompareTargetValue::Lease(*lease),
    };
    let (key, range_end) = (text(&compare.key), text(&compare.range_end));
    Some(Compare {
        key,
        range_end,
        operator: relation,
        operand,
    })
}
