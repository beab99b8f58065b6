//! Checks the holders of locks and elections against the other calls.

use crate::facts::calls::call_facts::CallFacts;
use crate::model::call_outcomes::HistoryEventInterval;
use crate::record::calls::Call;
use crate::record::{Op, ReturnedKeyValue, place_key, words};
use crate::report::causes;
use crate::report::findings::CheckFindings;
use crate::text::Text;

pub(crate) fn check(indexed: &CallFacts<'_>, findings: &mut CheckFindings) {
    for call in indexed.calls.values() {
        let Some(reply) = call.reply() else { continue };
        match call.op {
            Op::Lock { .. } | Op::Campaign { .. } => check_sole_holder(indexed, call, findings),
            Op::Leader { .. } | Op::Observe { .. } => {
                let is_unwritten = |pair: &&ReturnedKeyValue| {
                    indexed
                        .writes
                        .sources(&pair.key, Some(&pair.value))
                        .is_empty()
                };
                if let Some(pair) = reply.kvs.iter().find(is_unwritten) {
                    let objection = format!(
                        "it reported the leader {}, which no call wrote",
                        words::pair(pair)
                    );
                    findings.add_call(causes::QUEUE_WRONG_HOLDER, call, &objection, &[]);
                }
            }
            _ => {}
        }
    }
}

/// Checks mutual exclusion for the successful Lock or Campaign call `call`. It is a violation if, when the call
/// returned, an earlier caller still held the same lock or led the same election.
fn check_sole_holder(indexed: &CallFacts<'_>, call: &Call<'_>, findings: &mut CheckFindings) {
    // Returns the name and the lease of a successful Lock or Campaign whose key still existed when `call` returned.
    let held = |holder: &Call<'_>| -> Option<(Text, i64)> {
        let (Op::Lock { name, lease } | Op::Campaign { name, lease, .. }) = holder.op else {
            return None;
        };
        let interval = HistoryEventInterval {
            from: holder.sent,
            to: call.ended,
        };
        let may_be_released =
            indexed
                .writes
                .may_detach(&place_key(name, *lease), *lease, interval, holder.number);
        (holder.reply().is_some() && !may_be_released).then(|| (name.clone(), *lease))
    };
    let Some((name, lease)) = held(call) else {
        return;
    };
    let mut earlier = indexed
        .calls
        .values()
        .filter(|other| other.ended < call.ended);
    if let Some(other) =
        earlier.find(|other| held(other).is_some_and(|held| held.0 == name && held.1 != lease))
    {
        let objection = format!("{other} had succeeded too, and nothing had released its key");
        findings.add_call(
            causes::QUEUE_WRONG_HOLDER,
            call,
            &objection,
            &[other.number],
        );
    }
}
