//! Compares a recorded response with the one that the model expects.

use crate::record::{Op, Reply};

/// Returns whether the recorded response `actual` to `op` is equivalent to the response `expected`.
///
/// For a key-value call, the revisions in the two response headers must be equal. For an auth call, the recorded
/// response may lack a revision.
pub(crate) fn replies_match(op: &Op, actual: &Reply, expected: &Reply) -> bool {
    match op {
        _ if op.is_data() => {
            actual.revision == expected.revision && has_same_content(actual, expected)
        }
        // The watch check covers the events that follow the watch's creation.
        Op::WatchWith { .. } | Op::Status {} => actual.revision == expected.revision,
        // The checks of tokens and of the audit log cover the error that ended the stream.
        Op::Watch { .. } if !actual.names.is_empty() => actual.revision == expected.revision,
        // The rules for leases cover the remaining time.
        Op::LeaseTimeToLive { .. } if actual.count != 0 && expected.ttl > Some(0) => replies_match(
            op,
            &Reply {
                count: 0,
                ..actual.clone()
            },
            expected,
        ),
        // The observer check covers the leaders in the response.
        Op::Observe { .. } => true,
        // Skip the member names if either side lacks them. Histories from earlier releases list no members, and the
        // model does not know the members if a history has only client events.
        Op::MemberList { serializable }
            if expected.names.is_empty() || actual.names.is_empty() && !serializable =>
        {
            actual.revision == 0 || actual.revision == expected.revision
        }
        _ => {
            let is_same_revision = actual.revision == 0 || actual.revision == expected.revision;
            is_same_revision && has_same_content(actual, expected)
        }
    }
}

/// Whether the granted lease TTL `actual` is consistent with `expected`. A member may grant more than was requested,
/// because its configuration sets a minimum TTL. The rules for leases check the exact value.
fn is_same_ttl(actual: Option<i64>, expected: Option<i64>) -> bool {
    match (actual, expected) {
        (Some(actual), Some(expected)) if expected > 0 => actual >= expected,
        _ => actual == expected,
    }
}

fn has_same_content(actual: &Reply, expected: &Reply) -> bool {
    // etcd does not define the order of a role's permissions that have the same key, so sort both lists.
    let sorted = |reply: &Reply| {
        let mut permissions = reply.permissions.clone();
        permissions.sort();
        permissions
    };
    actual.kvs == expected.kvs
        && actual.count == expected.count
        && actual.succeeded == expected.succeeded
        && actual.names == expected.names
        && actual.auth == expected.auth
        && is_same_ttl(actual.ttl, expected.ttl)
        && sorted(actual) == sorted(expected)
        && actual.responses.len() == expected.responses.len()
        && actual
            .responses
            .iter()
            .zip(&expected.responses)
            .all(|(actual, expected)| has_same_content(actual, expected))
}
