//! Checks etcd's successful responses to HashKV.
//!
//! A member remembers the hashes that its compactions have computed. It may therefore answer for a revision that has been
//! compacted since, and name the compaction before that one.

use crate::facts::calls::call_facts::CallFacts;
use crate::facts::etcd::ReplayedLog;
use crate::record::Op;
use crate::report::causes;
use crate::report::findings::CheckFindings;
use std::collections::BTreeMap;

pub(crate) fn check(indexed: &CallFacts<'_>, log: &ReplayedLog<'_>, findings: &mut CheckFindings) {
    let mut first_hashes = BTreeMap::new();
    for (call, cluster) in &indexed.timeline.cluster_reports {
        if let Some(hash) = cluster.hash
            && let Some(call) = indexed.calls.get(call)
            && let Some(reply) = call.reply()
        {
            let revision = match *call.op {
                Op::HashKvAt { revision } if revision != 0 => revision,
                _ => reply.revision,
            };
            let compacted = hash.compact_revision;
            let states = &log.states[..=*log.indices(call.interval()).end()];
            let mut compactions = states.iter().map(|it| it.model.keys().compacted());
            let (first, expected) = *first_hashes
                .entry((revision, compacted))
                .or_insert((call, hash.value));
            let objection = if revision > reply.revision {
                format!("its member was only at revision {}", reply.revision)
            } else if (1..compacted).contains(&revision) || !compactions.any(|it| it == compacted) {
                format!(
                    "its hash of revision {revision} cannot start from a compaction at {compacted}"
                )
            } else if hash.value != expected {
                format!(
                    "its hash differs from that of {first}, for revision {revision} and compact revision {compacted}"
                )
            } else {
                continue;
            };
            let cause = causes::WRONG_CLUSTER_RESPONSE.with("hash");
            findings.add_call(cause, call, &objection, &[first.number]);
        }
    }
}
