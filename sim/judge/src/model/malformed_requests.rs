//! The errors with which a server rejects a malformed request, whatever its state.

use super::KeyRange;
use crate::record::Op;
use crate::record::operations::{key_accesses, leaf_ops};

/// Returns whether `op` may have the defect that the error `message` names, or `None` if `message` is not an error for a
/// malformed request.
pub(crate) fn may_have_defect(op: &Op, message: &str) -> Option<bool> {
    let text = message.strip_prefix("etcdserver: ").unwrap_or(message);
    let mut puts = leaf_ops(op).filter_map(|op| match op {
        Op::Put {
            value,
            lease,
            options,
            ..
        } => Some((value, *lease, options)),
        _ => None,
    });
    Some(match text {
        "key is not provided" => key_accesses(op).iter().any(|it| it.key.is_empty()),
        "value is provided" => {
            puts.any(|(value, _, options)| options.ignore_value && !value.is_empty())
        }
        "lease is provided" => puts.any(|(_, lease, options)| options.ignore_lease && lease != 0),
        "duplicate key given in txn request" => has_duplicate_key(op),
        "mvcc: required revision has been compacted" => op.as_watch()?.start_revision < 0,
        // Flags set these two limits, and a history does not record them.
        "too many operations in txn request" => matches!(op, Op::Txn { .. }),
        "request is too large" => true,
        _ => return None,
    })
}

/// Says why the reference model cannot explain the error `message`, as the end of a sentence.
pub(crate) fn why_unexplained(op: &Op, message: &str) -> &'static str {
    match may_have_defect(op, message) {
        Some(false) => "but the request does not have that defect",
        _ => "an error that the checker's model does not know",
    }
}

/// Whether two operations of one branch write the same key, and one of them is a put. A server accepts some of these
/// transactions, depending on their nesting and order.
pub fn has_duplicate_key(op: &Op) -> bool {
    let Op::Txn {
        success, failure, ..
    } = op
    else {
        return false;
    };
    [success, failure].into_iter().any(|branch| {
        branch.iter().enumerate().any(|(at, op)| {
            let conflicts = |earlier| puts_key_of(op, earlier) || puts_key_of(earlier, op);
            has_duplicate_key(op) || branch[..at].iter().any(conflicts)
        })
    })
}

/// Whether `op` may put a key that `other` may put or delete.
fn puts_key_of(op: &Op, other: &Op) -> bool {
    leaf_ops(op).filter_map(put_key).any(|put| {
        leaf_ops(other).any(|other| match other {
            Op::Delete { key, range_end, .. } => {
                key.as_str() == put || KeyRange::new(key, range_end).contains(put)
            }
            _ => put_key(other) == Some(put),
        })
    })
}

fn put_key(op: &Op) -> Option<&str> {
    match op {
        Op::Put { key, .. } => Some(key),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    #[test]
    fn error_is_accepted_only_for_a_request_with_that_defect() {
        let put = |key| json!({"do": "put", "key": key, "value": "1"});
        let delete = |key, end| json!({"do": "delete", "key": key, "range_end": end});
        let keep = |option: &str, value, lease| json!({"do": "put", "key": "a", "value": value, "lease": lease, "options": {option: true}});
        let txn = |success: &[Value], failure: &[Value]| json!({"do": "txn", "success": success, "failure": failure});
        let watch =
            |start| json!({"do": "watch", "key": "a", "start_revision": start, "for_ms": 1});
        let either = txn(&[put("a")], &[put("a")]);
        let duplicate = "duplicate key given in txn request";
        // Each row has the error, a request with its defect, and a similar request without it.
        let rows = [
            ("key is not provided", put(""), put("a")),
            (
                "value is provided",
                keep("ignore_value", "1", 0),
                keep("ignore_value", "", 1),
            ),
            (
                "lease is provided",
                txn(&[], &[keep("ignore_lease", "", 1)]),
                txn(&[], &[keep("ignore_value", "", 1)]),
            ),
            (
                "mvcc: required revision has been compacted",
                watch(-1),
                watch(1),
            ),
            (duplicate, txn(&[either.clone(), put("a")], &[]), either),
            (
                duplicate,
                txn(&[txn(&[], &[put("b"), delete("a", "c")])], &[]),
                txn(&[put("c"), delete("a", "c"), delete("b", "")], &[]),
            ),
            (
                "too many operations in txn request",
                txn(&[put("a")], &[]),
                put("a"),
            ),
        ];
        for (error, malformed, valid) in rows {
            for (request, expected) in [(malformed, true), (valid, false)] {
                let op = serde_json::from_value(request).unwrap();
                assert_eq!(
                    may_have_defect(&op, error),
                    Some(expected),
                    "{error}: {op:?}"
                );
            }
        }
    }
}
