//! Sends random malformed requests, and checks that each gets etcd's error for its defect (P28).

use super::session::{RawRequest, RootSession};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_plans::rng::Rng;
use pb::request_op::Request as TxnOp;

const REQUESTS: usize = 16;

/// The default of `--max-txn-ops`.
const TXN_OPS_MAX: u64 = 128;

/// The deepest nesting of transactions that a member accepts.
const TXN_DEPTH_MAX: u64 = 40;

/// A number that no enum of etcd's API uses.
const UNKNOWN_OPTION: i32 = 99;

const EMPTY_KEY: &str = "key is not provided";
const TOO_MANY_OPS: &str = "too many operations in txn request";

/// Sends malformed requests to `member`.
///
/// # Errors
/// Returns a description of the first wrong response.
pub(super) async fn check(
    session: &mut RootSession,
    member: u64,
    rng: &mut Rng,
) -> Result<(), String> {
    for _ in 0..REQUESTS {
        let (request, error) = invalid_request(rng);
        let response = match session.send(member, &request).await {
            Err(status) if status.message().trim_start_matches("etcdserver: ") == error => continue,
            Err(status) => format!("the error \"{}\"", status.message()),
            Ok(_) => "no error".to_owned(),
        };
        return Err(format!(
            "n{member} returned {response} for a request that needs the error \"{error}\""
        ));
    }
    Ok(())
}

/// Returns a request with one defect, and the text of its error.
fn invalid_request(rng: &mut Rng) -> (RawRequest, &'static str) {
    match rng.between(1, 10) {
        1 => unsupported_range_stream(rng),
        2 => {
            let urls: [&[&str]; 4] = [
                &[],
                &[""],
                &["10.0.9.1"],
                &["http://10.0.9.1:2380", "ftp://10.0.9.1:2380"],
            ];
            let peer_ur_ls = rng.one_of(&urls).iter().map(ToString::to_string).collect();
            let request = match rng.chance(0.5) {
                true => RawRequest::MemberUpdate(pb::MemberUpdateRequest { id: 1, peer_ur_ls }),
                false => RawRequest::MemberAdd(pb::MemberAddRequest {
                    peer_ur_ls,
                    is_learner: true,
                }),
            };
            (request, "given member URLs are invalid")
        }
        kind => {
            let (mut op, error) = match kind {
                3..=5 => invalid_operation(rng),
                6 | 7 => invalid_transaction(rng),
                _ => (
                    conflicting_writes(rng),
                    "duplicate key given in txn request",
                ),
            };
            for _ in 0..rng.one_of(&[0, 0, 1, 2]) {
                op = transaction(vec![op], rng);
            }
            (RawRequest::KeyValue(op), error)
        }
    }
}

fn unsupported_range_stream(rng: &mut Rng) -> (RawRequest, &'static str) {
    let mut range = range("a");
    let error = match rng.between(1, 3) {
        1 => {
            range.key = Vec::new().into();
            EMPTY_KEY
        }
        2 => {
            // Descending by key, or ascending by value.
            (range.sort_order, range.sort_target) = rng.one_of(&[(2, 0), (1, 4)]);
            "RangeStream does not support custom sort orders"
        }
        _ => {
            match rng.between(1, 4) {
                1 => range.min_mod_revision = 1,
                2 => range.max_mod_revision = 1,
                3 => range.min_create_revision = 1,
                _ => range.max_create_revision = 1,
            }
            "RangeStream does not support revision filters"
        }
    };
    (RawRequest::RangeStream(range), error)
}

fn invalid_operation(rng: &mut Rng) -> (TxnOp, &'static str) {
    match rng.between(1, 6) {
        1 => (TxnOp::RequestRange(range("")), EMPTY_KEY),
        2 => (TxnOp::RequestPut(put("")), EMPTY_KEY),
        3 => (delete("", ""), EMPTY_KEY),
        4 => {
            let (sort_order, sort_target) = rng.one_of(&[(UNKNOWN_OPTION, 0), (0, UNKNOWN_OPTION)]);
            let range = pb::RangeRequest {
                sort_order,
                sort_target,
                ..range("a")
            };
            (TxnOp::RequestRange(range), "invalid sort option")
        }
        5 => (
            TxnOp::RequestPut(pb::PutRequest {
                ignore_value: true,
                ..put("a")
            }),
            "value is provided",
        ),
        _ => (
            TxnOp::RequestPut(pb::PutRequest {
                ignore_lease: true,
                lease: 1,
                ..put("a")
            }),
            "lease is provided",
        ),
    }
}

fn invalid_transaction(rng: &mut Rng) -> (TxnOp, &'static str) {
    let reads = |count: u64| {
        (0..count)
            .map(|_| TxnOp::RequestRange(range("a")))
            .collect::<Vec<_>>()
    };
    let comparing = |key: &'static str, (result, target)| {
        let compare = vec![pb::Compare {
            key: key.into(),
            result,
            target,
            ..Default::default()
        }];
        TxnOp::RequestTxn(pb::TxnRequest {
            compare,
            ..Default::default()
        })
    };
    match rng.between(1, 6) {
        1 => (comparing("", (0, 0)), EMPTY_KEY),
        2 => (
            comparing("a", rng.one_of(&[(UNKNOWN_OPTION, 0), (0, UNKNOWN_OPTION)])),
            "invalid compare option",
        ),
        3 => {
            let success = vec![pb::RequestOp { request: None }];
            (
                TxnOp::RequestTxn(pb::TxnRequest {
                    success,
                    ..Default::default()
                }),
                "key not found",
            )
        }
        4 => (transaction(reads(TXN_OPS_MAX + 1), rng), TOO_MANY_OPS),
        5 => {
            // The limit applies to the sum over all levels.
            let inner_count = rng.between(1, TXN_OPS_MAX);
            let mut outer = reads(TXN_OPS_MAX - inner_count);
            outer.push(transaction(reads(inner_count), rng));
            (transaction(outer, rng), TOO_MANY_OPS)
        }
        _ => {
            let nested = (0..=TXN_DEPTH_MAX).fold(TxnOp::RequestRange(range("a")), |op, _| {
                transaction(vec![op], rng)
            });
            (nested, TOO_MANY_OPS)
        }
    }
}

/// Returns a transaction that puts a key which it also puts or deletes elsewhere, among other deletions.
fn conflicting_writes(rng: &mut Rng) -> TxnOp {
    const KEYS: [&str; 7] = ["a", "b", "c", "d", "e", "f", "g"];
    let mut key_between = |low: usize, high: usize| {
        let at = usize::try_from(rng.between(low as u64, high as u64)).unwrap_or(low);
        (at, KEYS[at])
    };
    let (at, key) = key_between(0, KEYS.len() - 2);
    let covering = delete(key_between(0, at).1, key_between(at + 1, KEYS.len() - 1).1);
    let mut others: Vec<TxnOp> = (0..2)
        .map(|_| {
            let (start, first) = key_between(0, KEYS.len() - 1);
            delete(first, key_between(start, KEYS.len() - 1).1)
        })
        .collect();
    others.retain(|_| rng.chance(0.6));
    let conflict = match rng.between(1, 4) {
        1 => TxnOp::RequestPut(put(key)),
        2 => delete(key, ""),
        _ => covering,
    };
    // The put comes last, because a nested deletion does not conflict with a put in an earlier nested transaction.
    let mut ops = vec![conflict];
    ops.extend(others);
    if rng.chance(0.5) {
        ops.reverse();
    }
    ops.push(TxnOp::RequestPut(put(key)));
    let ops = ops.into_iter().map(|op| match rng.chance(0.3) {
        true => transaction(vec![op], rng),
        false => op,
    });
    let ops = ops.collect();
    transaction(ops, rng)
}

/// Returns a transaction with `ops` in a random one of its two branches.
fn transaction(ops: Vec<TxnOp>, rng: &mut Rng) -> TxnOp {
    let mut request = pb::TxnRequest::default();
    let branch = if rng.chance(0.5) {
        &mut request.success
    } else {
        &mut request.failure
    };
    branch.extend(
        ops.into_iter()
            .map(|op| pb::RequestOp { request: Some(op) }),
    );
    TxnOp::RequestTxn(request)
}

fn range(key: &'static str) -> pb::RangeRequest {
    pb::RangeRequest {
        key: key.into(),
        ..Default::default()
    }
}

fn put(key: &'static str) -> pb::PutRequest {
    pb::PutRequest {
        key: key.into(),
        value: "invalid".into(),
        ..Default::default()
    }
}

fn delete(key: &'static str, range_end: &'static str) -> TxnOp {
    TxnOp::RequestDeleteRange(pb::DeleteRangeRequest {
        key: key.into(),
        range_end: range_end.into(),
        prev_kv: false,
    })
}
