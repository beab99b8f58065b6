//! Compares a recorded response with the one that the model expects.

use super::span::KeyRange;
use crate::record::{GetOptions, Op, Reply, ReturnedKeyValue, SortBy};
use std::collections::BTreeSet;

/// Largest number of keys that Go's `sort.Sort` sorts stably.
const STABLE_SORT_KEYS_MAX: i64 = 12;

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
        Op::Watch(_) if op.has_options() => actual.revision == expected.revision,
        Op::Status {} => actual.revision == expected.revision,
        // The checks of tokens and of the audit log cover the error that ended the stream.
        Op::Watch { .. } if actual.stream_error.is_some() => actual.revision == expected.revision,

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

/// Like [`replies_match`], for a server that may be etcd, whose sort is not stable.
pub(crate) fn replies_match_despite_ties(op: &Op, actual: &Reply, expected: &Reply) -> bool {
    replies_match(op, actual, expected)
        || matches!(op, Op::Get { .. } | Op::Txn { .. }) && {
            let mut expected = expected.clone();
            adopt_order_of_ties(op, actual, &mut expected);
            replies_match(op, actual, &expected)
        }
}

/// Gives each sorted read in `expected` the keys of `actual`, if they differ only in the order of equal sort values.
fn adopt_order_of_ties(op: &Op, actual: &Reply, expected: &mut Reply) {
    match op {
        Op::Txn {
            success, failure, ..
        } => {
            let branch = match expected.succeeded {
                Some(true) => success,
                _ => failure,
            };
            let replies = actual.responses.iter().zip(&mut expected.responses);
            for (op, (actual, expected)) in branch.iter().zip(replies) {
                adopt_order_of_ties(op, actual, expected);
            }
        }
        Op::Get {
            key,
            range_end,
            options: Some(options),
            ..
        } if expected.count > STABLE_SORT_KEYS_MAX
            && differs_in_ties(options, &KeyRange::new(key, range_end), actual, expected) =>
        {
            expected.kvs.clone_from(&actual.kvs);
            expected.leases.clone_from(&actual.leases);
        }
        _ => {}
    }
}

/// If the limit cuts through equal sort values, `actual` can have keys that `expected` lacks. Only their range and their
/// sort value are checked.
fn differs_in_ties(
    options: &GetOptions,
    range: &KeyRange,
    actual: &Reply,
    expected: &Reply,
) -> bool {
    let is_tie = |a: &ReturnedKeyValue, b: &ReturnedKeyValue| match options.sort_by {
        SortBy::Key => a.key == b.key,
        SortBy::Version => a.version == b.version,
        SortBy::CreateRevision => a.create_revision == b.create_revision,
        SortBy::ModRevision => a.mod_revision == b.mod_revision,
        SortBy::Value => a.value == b.value,
    };
    let is_right = |(at, pair): (usize, &ReturnedKeyValue)| {
        is_tie(pair, &expected.kvs[at])
            && match expected.kvs.iter().position(|it| it.key == pair.key) {
                Some(known) => {
                    expected.kvs[known] == *pair
                        && expected.leases.get(known) == actual.leases.get(at)
                }
                None => {
                    expected.more
                        && range.contains(&pair.key)
                        && expected.kvs.last().is_some_and(|last| is_tie(pair, last))
                }
            }
    };
    let shape = |reply: &Reply| (reply.kvs.len(), reply.leases.len(), reply.more);
    shape(actual) == shape(expected)
        && BTreeSet::from_iter(actual.kvs.iter().map(|it| &it.key)).len() == actual.kvs.len()
        && actual.kvs.iter().enumerate().all(is_right)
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
&& (&actual.leases, actual.more) == (&expected.leases, expected.more)
&& actual.healthy == expected.healthy
&& actual.progress() == expected.progress()
// The rules for leases cover the remaining time of a live lease.
&& (actual.remaining_ttl == 0 || expected.ttl > Some(0))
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
