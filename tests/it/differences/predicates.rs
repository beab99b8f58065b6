//! Predicates on requests, used to decide which row of `docs/differences.md` explains a difference.

use crate::differential::request::Request;
use bytes::Bytes;
use gatehouse::pb::etcdserverpb as pb;
use pb::request_op::Request as Op;

/// Whether the request contains an empty key range, that is, one in which no key can exist.
pub(super) fn has_empty_range(request: &Request) -> bool {
    match request {
        Request::Range(range) => is_empty_range(&range.key, &range.range_end),
        Request::DeleteRange(delete) => is_empty_range(&delete.key, &delete.range_end),
        Request::Txn(txn) => any_empty_range(txn),
        _ => false,
    }
}

/// Whether the request is a transaction that contains a nested transaction.
pub(super) fn has_nested_txn(request: &Request) -> bool {
    let Request::Txn(txn) = request else {
        return false;
    };
    ops(txn).any(|op| matches!(op, Op::RequestTxn(_)))
}

/// Whether the request is a transaction that contains a put with `prev_kv`, at any depth.
pub(super) fn has_put_with_prev_kv(request: &Request) -> bool {
    matches!(request, Request::Txn(txn) if any_put_with_prev_kv(txn))
}

/// Whether the request is an empty transaction. An empty transaction has no compares, and has no operations except
/// nested empty transactions.
pub(super) fn is_empty_txn(request: &Request) -> bool {
    matches!(request, Request::Txn(txn) if has_no_compares_or_ops(txn))
}

/// Whether the key range from `key` to `range_end` is empty, so that no key can exist in it.
pub(super) fn is_empty_range(key: &Bytes, range_end: &Bytes) -> bool {
    !range_end.is_empty() && range_end[..] != [0] && range_end <= key
}

fn any_empty_range(txn: &pb::TxnRequest) -> bool {
    let compared = |compare: &pb::Compare| is_empty_range(&compare.key, &compare.range_end);
    txn.compare.iter().any(compared)
        || ops(txn).any(|op| match op {
            Op::RequestRange(range) => is_empty_range(&range.key, &range.range_end),
            Op::RequestPut(_) => false,
            Op::RequestDeleteRange(delete) => is_empty_range(&delete.key, &delete.range_end),
            Op::RequestTxn(txn) => any_empty_range(txn),
        })
}

fn any_put_with_prev_kv(txn: &pb::TxnRequest) -> bool {
    ops(txn).any(|op| match op {
        Op::RequestPut(put) => put.prev_kv,
        Op::RequestTxn(txn) => any_put_with_prev_kv(txn),
        Op::RequestRange(_) | Op::RequestDeleteRange(_) => false,
    })
}

fn has_no_compares_or_ops(txn: &pb::TxnRequest) -> bool {
    let mut ops = ops(txn);
    txn.compare.is_empty()
        && ops.all(|op| matches!(op, Op::RequestTxn(txn) if has_no_compares_or_ops(txn)))
}

fn ops(txn: &pb::TxnRequest) -> impl Iterator<Item = &Op> {
    let both = txn.success.iter().chain(&txn.failure);
    both.filter_map(|op| op.request.as_ref())
}
