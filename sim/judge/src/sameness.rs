//! Whether two answers say the same.

use crate::record::{Op, Reply};

/// Whether two answers to `op` say the same. The header's revision is part of every data call's answer; an auth call's
/// history need not hold it.
pub(crate) fn is_same(op: &Op, told: &Reply, right: &Reply) -> bool {
    match op {
        Op::Put { .. }
        | Op::PutWith { .. }
        | Op::Get { .. }
        | Op::GetWith { .. }
        | Op::Delete { .. }
        | Op::Txn { .. } => told.revision == right.revision && has_same_content(told, right),
        // What it was told after its creation is judged with the open watches.
        Op::WatchWith { .. } | Op::Status {} => told.revision == right.revision,
        // Its leaders are judged with the other observers.
        Op::Observe { .. } => true,
        // Histories of earlier releases name no members, and the search from clients' calls alone knows none.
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

/// How long a lease lives at least depends on how the members are set up, so one may be granted more than it asked for.
fn is_same_ttl(told: Option<i64>, right: Option<i64>) -> bool {
    match (told, right) {
        (Some(told), Some(right)) if right > 0 => told >= right,
        _ => told == right,
    }
}

fn has_same_content(told: &Reply, right: &Reply) -> bool {
    // The rules fix which permissions a role lists, but for equal keys not their order.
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
