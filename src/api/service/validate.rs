//! Stateless validation of KV requests, before any work is done for them. The checks and their order follow etcd's
//! `server/etcdserver/api/v3rpc/key.go`.

use super::error::RequestError;
use crate::pb::etcdserverpb as pb;
use crate::planted::{Bug, planted};
use bytes::Bytes;
use pb::request_op::Request;
use std::collections::{BTreeMap, BTreeSet};

pub(in crate::api) fn range(request: &pb::RangeRequest) -> Result<(), RequestError> {
    non_empty(&request.key)?;
    let order = pb::range_request::SortOrder::try_from(request.sort_order);
    let target = pb::range_request::SortTarget::try_from(request.sort_target);
    if order.is_err() || target.is_err() {
        return Err(RequestError::InvalidSortOption);
    }
    Ok(())
}

/// Validates a `RangeStream` request. As in etcd, it must have no revision filter, and its sort order must be either
/// unset or ascending by key.
///
/// A request with a sort target but no sort order is therefore valid. Gatehouse answers it by sorting the whole range,
/// as `Range` does. etcd sorts each chunk separately, and so returns inconsistent chunks (etcd issue 22612).
pub(in crate::api) fn range_stream(request: &pb::RangeRequest) -> Result<(), RequestError> {
    range(request)?;
    let is_by_key = request.sort_target() == pb::range_request::SortTarget::Key;
    let is_supported = match request.sort_order() {
        pb::range_request::SortOrder::None => true,
        pb::range_request::SortOrder::Ascend => is_by_key,
        pb::range_request::SortOrder::Descend => false,
    };
    if !is_supported {
        return Err(RequestError::StreamSorted);
    }
    let bounds = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    if bounds != [0; 4] {
        return Err(RequestError::StreamFiltered);
    }
    Ok(())
}

pub(in crate::api) fn put(request: &pb::PutRequest) -> Result<(), RequestError> {
    non_empty(&request.key)?;
    if request.ignore_value && !request.value.is_empty() {
        return Err(RequestError::ValueProvided);
    }
    if request.ignore_lease && request.lease != 0 {
        return Err(RequestError::LeaseProvided);
    }
    Ok(())
}

pub(in crate::api) fn delete_range(request: &pb::DeleteRangeRequest) -> Result<(), RequestError> {
    if planted(Bug::EmptyKeyDeleted) {
        return Ok(());
    }
    non_empty(&request.key)
}

/// Maximum depth to which transactions may be nested.
///
/// The limit ensures that every accepted request can be decoded again from the raft log. The protobuf decoder has a
/// recursion limit. Each nested transaction uses two levels of recursion, and the enclosing log entry uses a few more.
/// This depth keeps the total below the decoder's limit.
const NESTING_MAX: usize = 40;

/// Validates a transaction, including all transactions that are nested in it.
///
/// `ops_max` limits the size of a transaction. The size is the length of the longest of its three lists: `compare`,
/// `success` and `failure`. For a nested transaction, the sizes of all enclosing transactions are added to its own size
/// before the limit is checked.
pub(in crate::api) fn txn(request: &pb::TxnRequest, ops_max: usize) -> Result<(), RequestError> {
    txn_ops(request, ops_max, NESTING_MAX)?;
    branch_write_set(&request.success)?;
    branch_write_set(&request.failure)?;
    Ok(())
}

fn non_empty(key: &Bytes) -> Result<(), RequestError> {
    if key.is_empty() {
        Err(RequestError::EmptyKey)
    } else {
        Ok(())
    }
}

fn txn_ops(
    request: &pb::TxnRequest,
    ops_max: usize,
    nesting_max: usize,
) -> Result<(), RequestError> {
    let nesting_left = nesting_max.checked_sub(1).ok_or(RequestError::TooManyOps)?;
    let ops = request
        .compare
        .len()
        .max(request.success.len())
        .max(request.failure.len());
    let left = ops_max.checked_sub(ops).ok_or(RequestError::TooManyOps)?;
    request.compare.iter().try_for_each(compare)?;
    let mut ops = request.success.iter().chain(&request.failure);
    ops.try_for_each(|op| txn_op(op, left, nesting_left))
}

fn compare(compare: &pb::Compare) -> Result<(), RequestError> {
    non_empty(&compare.key)?;
    let result = pb::compare::CompareResult::try_from(compare.result);
    let target = pb::compare::CompareTarget::try_from(compare.target);
    if result.is_err() || target.is_err() {
        return Err(RequestError::InvalidCompareOption);
    }
    Ok(())
}

fn txn_op(op: &pb::RequestOp, ops_max: usize, nesting_max: usize) -> Result<(), RequestError> {
    match &op.request {
        Some(Request::RequestRange(request)) => range(request),
        Some(Request::RequestPut(request)) => put(request),
        Some(Request::RequestDeleteRange(request)) => delete_range(request),
        Some(Request::RequestTxn(request)) => txn_ops(request, ops_max, nesting_max),
        None => Err(RequestError::EmptyOp),
    }
}

/// The keys that one branch of a transaction may put or delete.
#[derive(Default)]
struct TxnBranchWriteSet {
    puts: BTreeSet<Bytes>,
    deletes: DeletedKeyRanges,
}

/// Collects the keys that `ops`, one branch of a transaction, writes. Fails if the branch puts the same key twice, or
/// if it both puts and deletes a key.
///
/// Nested transactions are treated as in etcd:
///
/// - The success and failure branches of a nested transaction may write the same key, because only one of them runs.
/// - A delete in a nested transaction conflicts with a put directly in `ops`, and with a put in a later nested
///   transaction.
/// - Such a delete does not conflict with a put in an earlier nested transaction.
fn branch_write_set(ops: &[pb::RequestOp]) -> Result<TxnBranchWriteSet, RequestError> {
    let mut write_set = TxnBranchWriteSet::default();
    for op in ops {
        if let Some(Request::RequestDeleteRange(request)) = &op.request {
            write_set.deletes.add(&request.key, &request.range_end);
        }
    }
    for op in ops {
        if let Some(Request::RequestTxn(request)) = &op.request {
            let success = branch_write_set(&request.success)?;
            let failure = branch_write_set(&request.failure)?;
            for key in &success.puts {
                write_set.put(key, None)?;
            }
            for key in &failure.puts {
                write_set.put(key, Some(&success.puts))?;
            }
            write_set.deletes.add_all(&success.deletes);
            write_set.deletes.add_all(&failure.deletes);
        }
    }
    for op in ops {
        if let Some(Request::RequestPut(request)) = &op.request {
            write_set.put(&request.key, None)?;
        }
    }
    Ok(write_set)
}

impl TxnBranchWriteSet {
    /// Adds a put of `key` to this set of writes. Fails if the set already contains a put or a delete of `key`.
    ///
    /// An earlier put of `key` is not a conflict if `key` is in `excluded`. This lets both branches of a nested
    /// transaction put the same key, since only one of them runs. For a put in the failure branch, `excluded` holds the
    /// keys that the success branch puts.
    fn put(&mut self, key: &Bytes, excluded: Option<&BTreeSet<Bytes>>) -> Result<(), RequestError> {
        let other_branch = excluded.is_some_and(|puts| puts.contains(key));
        if self.deletes.contains(key) || (self.puts.contains(key) && !other_branch) {
            return Err(RequestError::DuplicateKey);
        }
        self.puts.insert(key.clone());
        Ok(())
    }
}

/// The set of keys that a transaction deletes, stored as key ranges that do not overlap. Each map entry leads from the
/// first key of a range to the exclusive end of that range.
#[derive(Default)]
struct DeletedKeyRanges(BTreeMap<Bytes, Bytes>);

impl DeletedKeyRanges {
    /// Adds the key range of a delete operation to this set, so that puts can be checked for conflicts with it.
    ///
    /// A `range_end` of one zero byte normally means "all keys from `key` on". Here it is treated as an ordinary end
    /// key, as in etcd's check for duplicate keys. The range is then empty and conflicts with no put. A transaction may
    /// therefore delete all keys and then put new ones.
    fn add(&mut self, key: &Bytes, range_end: &Bytes) {
        let end = if range_end.is_empty() {
            successor(key)
        } else {
            range_end.clone()
        };
        self.insert(key.clone(), end);
    }

    fn add_all(&mut self, other: &DeletedKeyRanges) {
        for (start, end) in &other.0 {
            self.insert(start.clone(), end.clone());
        }
    }

    fn insert(&mut self, mut start: Bytes, mut end: Bytes) {
        if end <= start {
            return; // The range is empty.
        }
        // Every overlapping interval starts before the new one ends. The last such interval extends furthest.
        while let Some((known, known_end)) = self.0.range::<Bytes, _>(..&end).next_back() {
            if *known_end < start {
                break;
            }
            let known = known.clone();
            let known_end = self
                .0
                .remove(&known)
                .expect("the key range that was just found is still in the map");
            start = start.min(known);
            end = end.max(known_end);
        }
        self.0.insert(start, end);
    }

    fn contains(&self, key: &Bytes) -> bool {
        let before = self.0.range::<Bytes, _>(..=key).next_back();
        before.is_some_and(|(_, end)| key < end)
    }
}

/// Returns the smallest key that is greater than `key`.
fn successor(key: &Bytes) -> Bytes {
    let mut next = Vec::with_capacity(key.len() + 1);
    next.extend_from_slice(key);
    next.push(0);
    Bytes::from(next)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn op(request: Request) -> pb::RequestOp {
        pb::RequestOp {
            request: Some(request),
        }
    }

    fn put_op(key: &'static str) -> pb::RequestOp {
        op(Request::RequestPut(pb::PutRequest {
            key: key.into(),
            ..Default::default()
        }))
    }

    fn delete_op(key: &'static str, range_end: &'static str) -> pb::RequestOp {
        let request = pb::DeleteRangeRequest {
            key: key.into(),
            range_end: range_end.into(),
            ..Default::default()
        };
        op(Request::RequestDeleteRange(request))
    }

    fn nested(success: Vec<pb::RequestOp>, failure: Vec<pb::RequestOp>) -> pb::RequestOp {
        op(Request::RequestTxn(pb::TxnRequest {
            success,
            failure,
            ..Default::default()
        }))
    }

    fn check(success: Vec<pb::RequestOp>, expected: Result<(), RequestError>) {
        let shown = format!("{success:?}");
        let request = pb::TxnRequest {
            success: success.clone(),
            ..Default::default()
        };
        assert_eq!(txn(&request, 128), expected, "success: {shown}");
        let request = pb::TxnRequest {
            failure: success,
            ..Default::default()
        };
        assert_eq!(txn(&request, 128), expected, "failure: {shown}");
    }

    #[test]
    fn txn_branch_cannot_write_the_same_key_twice() {
        let duplicate = Err(RequestError::DuplicateKey);
        check(vec![put_op("a"), put_op("b")], Ok(()));
        check(vec![put_op("a"), put_op("a")], duplicate);
        check(vec![put_op("a"), delete_op("a", "")], duplicate);
        check(vec![delete_op("a", ""), put_op("a")], duplicate);
        check(vec![delete_op("a", "c"), put_op("b")], duplicate);
        check(vec![delete_op("a", "c"), put_op("c")], Ok(()));
        check(vec![delete_op("b", "\0"), put_op("zz")], Ok(()));
        check(vec![delete_op("b", "\0"), put_op("b")], Ok(()));
        check(vec![delete_op("b", "\0"), put_op("a")], Ok(()));
        check(vec![delete_op("\0", "\0"), put_op("\0")], Ok(()));
        check(vec![delete_op("c", "a"), put_op("b")], Ok(()));
        check(
            vec![delete_op("a", "c"), delete_op("b", "e"), delete_op("x", "")],
            Ok(()),
        );
        check(
            vec![delete_op("a", "c"), delete_op("b", "e"), put_op("d")],
            duplicate,
        );
        check(
            vec![delete_op("a", "z"), delete_op("b", "c"), put_op("d")],
            duplicate,
        );
        check(
            vec![
                delete_op("b", "c"),
                delete_op("f", "g"),
                delete_op("a", "\0"),
                delete_op("a", "i"),
                put_op("h"),
            ],
            duplicate,
        );
    }

    #[test]
    fn nested_txn_and_enclosing_txn_cannot_write_the_same_key() {
        let duplicate = Err(RequestError::DuplicateKey);
        check(
            vec![put_op("a"), nested(vec![put_op("a")], vec![])],
            duplicate,
        );
        check(
            vec![delete_op("a", "b"), nested(vec![], vec![put_op("a")])],
            duplicate,
        );
        check(
            vec![put_op("a"), nested(vec![delete_op("a", "")], vec![])],
            duplicate,
        );
        check(
            vec![
                nested(vec![put_op("a")], vec![]),
                nested(vec![put_op("a")], vec![]),
            ],
            duplicate,
        );
        check(vec![nested(vec![put_op("a")], vec![put_op("a")])], Ok(()));
        let (put, delete) = (|| vec![put_op("b")], || vec![delete_op("a", "c")]);
        check(vec![nested(delete(), put())], Ok(()));
        check(vec![nested(put(), delete())], Ok(()));
        check(
            vec![nested(delete(), vec![]), nested(put(), vec![])],
            duplicate,
        );
        check(
            vec![nested(vec![], delete()), nested(put(), vec![])],
            duplicate,
        );
        check(
            vec![nested(put(), vec![]), nested(delete(), vec![])],
            Ok(()),
        );
        check(vec![nested(vec![], delete()), put_op("b")], duplicate);
        check(
            vec![nested(vec![put_op("a"), put_op("a")], vec![])],
            duplicate,
        );
    }

    #[test]
    fn success_and_failure_branches_of_a_txn_may_write_the_same_key() {
        let request = pb::TxnRequest {
            success: vec![put_op("a")],
            failure: vec![put_op("a")],
            ..Default::default()
        };
        assert_eq!(txn(&request, 128), Ok(()));
    }

    #[test]
    fn nested_txn_operations_count_towards_the_operation_limit() {
        let two = || vec![put_op("a"), put_op("b")];
        let request = |success| pb::TxnRequest {
            success,
            ..Default::default()
        };
        assert_eq!(txn(&request(two()), 2), Ok(()));
        assert_eq!(txn(&request(two()), 1), Err(RequestError::TooManyOps));
        assert_eq!(txn(&request(vec![nested(two(), vec![])]), 3), Ok(()));
        assert_eq!(
            txn(&request(vec![nested(two(), vec![])]), 2),
            Err(RequestError::TooManyOps)
        );
        let compares = vec![
            pb::Compare {
                key: "a".into(),
                ..Default::default()
            };
            3
        ];
        let request = pb::TxnRequest {
            compare: compares,
            ..Default::default()
        };
        assert_eq!(txn(&request, 2), Err(RequestError::TooManyOps));
    }

    #[test]
    fn txn_at_maximum_nesting_depth_can_be_decoded_from_the_raft_log() {
        let deep = |levels: usize| {
            let inner = pb::TxnRequest {
                success: vec![put_op("a")],
                ..Default::default()
            };
            (1..levels).fold(inner, |inner, _| pb::TxnRequest {
                success: vec![pb::RequestOp {
                    request: Some(Request::RequestTxn(inner)),
                }],
                ..Default::default()
            })
        };
        assert_eq!(
            txn(&deep(NESTING_MAX + 1), 128),
            Err(RequestError::TooManyOps)
        );
        let deepest = deep(NESTING_MAX);
        assert_eq!(txn(&deepest, 128), Ok(()));
        let command = crate::state::Command {
            request_id: 1,
            caller: crate::state::Caller::ANONYMOUS,
            op: crate::state::Op::Txn(crate::wire::request::txn_from_pb(deepest).unwrap()),
        };
        let entry = crate::wire::entry::encode(&command);
        assert_eq!(crate::wire::entry::decode(&entry).unwrap(), command);
    }

    #[test]
    fn kv_requests_with_invalid_fields_are_rejected() {
        let ok = pb::PutRequest {
            key: "k".into(),
            ..Default::default()
        };
        assert_eq!(put(&ok), Ok(()));
        assert_eq!(put(&pb::PutRequest::default()), Err(RequestError::EmptyKey));
        let with_value = pb::PutRequest {
            ignore_value: true,
            value: "v".into(),
            ..ok.clone()
        };
        assert_eq!(put(&with_value), Err(RequestError::ValueProvided));
        let with_lease = pb::PutRequest {
            ignore_lease: true,
            lease: 1,
            ..ok
        };
        assert_eq!(put(&with_lease), Err(RequestError::LeaseProvided));
        assert_eq!(
            delete_range(&pb::DeleteRangeRequest::default()),
            Err(RequestError::EmptyKey)
        );
        assert_eq!(
            range(&pb::RangeRequest::default()),
            Err(RequestError::EmptyKey)
        );
        for (sort_order, sort_target) in [(3, 0), (0, 5), (-1, 0)] {
            let request = pb::RangeRequest {
                key: "k".into(),
                sort_order,
                sort_target,
                ..Default::default()
            };
            assert_eq!(range(&request), Err(RequestError::InvalidSortOption));
        }
    }

    #[test]
    fn txn_is_rejected_if_any_operation_or_comparison_is_invalid() {
        check(vec![put_op("")], Err(RequestError::EmptyKey));
        check(
            vec![pb::RequestOp { request: None }],
            Err(RequestError::EmptyOp),
        );
        check(
            vec![nested(vec![delete_op("", "")], vec![])],
            Err(RequestError::EmptyKey),
        );
        for (compare, expected) in [
            (pb::Compare::default(), RequestError::EmptyKey),
            (
                pb::Compare {
                    key: "k".into(),
                    result: 9,
                    ..Default::default()
                },
                RequestError::InvalidCompareOption,
            ),
            (
                pb::Compare {
                    key: "k".into(),
                    target: 9,
                    ..Default::default()
                },
                RequestError::InvalidCompareOption,
            ),
        ] {
            let request = pb::TxnRequest {
                compare: vec![compare],
                ..Default::default()
            };
            assert_eq!(txn(&request, 128), Err(expected));
        }
    }
}
