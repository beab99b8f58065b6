//! Compares a recorded response with the one that the model expects.

use crate::record::{Op, Reply};

/// Whether the recorded and the expected response to `op` are equivalent.
///
/// The header revision must match for every key-value call. For auth calls, the history may omit it.
pub(crate) fn is_same(op: &Op, told: &Reply, right: &Reply) -> bool {
    match op {
        Op::Put { .. }
        | Op::PutWith { .. }
        | Op::Get { .. }
        | Op::GetWith { .. }
        | Op::Delete { .. }
        | Op::Txn { .. } => told.revision == right.revision && has_same_content(told, right),
        // The watch check covers the events that follow the watch's creation.
        Op::WatchWith { .. } | Op::Status {} => told.revision == right.revision,
        // The observer check covers the leaders in the response.
        Op::Observe { .. } => true,
        // Histories from earlier releases list no members, and the client-only search does not know the membership.
        Op::MemberList { serializable }
            if right.names.is_empty() || told.names.is_empty() && !serializable =>
        {
            told.revision == 0 || told.revision == right.revision
        }
        _ => {
            let is_same_revision = told.revision == 0 || told.revision == right.revision;
            is_same_revision && has_same_content(told, right)
        }
    }
}

/// Whether two lease TTLs match. The minimum TTL depends on the members' configuration, so a member may grant more than
/// was requested.
fn is_same_ttl(told: Option<i64>, right: Option<i64>) -> bool {
    match (told, right) {
        (Some(told), Some(right)) if right > 0 => told >= right,
        _ => told == right,
    }
}

fn has_same_content(told: &Reply, right: &Reply) -> bool {
    // etcd's rules define which permissions a role lists, but not the order of those with equal keys.
    let sorted = |reply: &Reply| {
        let mut permissions = reply.permissions.clone();
        permissions.sort();
        permissions
    };
    told.kvs == right.kvs
        && told.count == right.count
        && told.succeeded == right.succeeded
        && told.names == right.names
        && told.auth == right.auth
        && is_same_ttl(told.ttl, right.ttl)
        && sorted(told) == sorted(right)
        && told.responses.len() == right.responses.len()
        && told
            .responses
            .iter()
            .zip(&right.responses)
            .all(|(told, right)| has_same_content(told, right))
}
