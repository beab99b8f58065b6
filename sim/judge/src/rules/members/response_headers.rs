//! Checks that every response has a header (P1). The other checks compare its revision only if there is one, because
//! histories from other sources may leave it out.

use crate::facts::evidence::IndexedHistory;
use crate::facts::evidence::describe::{ViolationKind, headline_with_call};
use crate::property::Property;
use crate::record::{Op, Outcome};
use crate::report::findings::CheckFindings;

pub(crate) fn check(evidence: &IndexedHistory<'_>, findings: &mut CheckFindings) {
    // The simulator, whose histories have this hash, records the revisions.
    if evidence.history.header.plan_hash.is_none() {
        return;
    }
    for call in evidence.run.calls.values() {
        // The simulator's sequences check the headers of these gRPC calls.
        let is_recorded = !matches!(
            call.op,
            Op::MoveLeader { .. } | Op::Defragment {} | Op::Health { .. } | Op::Observe { .. }
        );
        if let Some((end, Outcome::Ok(reply))) = call.returned()
            && is_recorded
            && reply.revision == 0
        {
            let subject = headline_with_call(evidence.run, call, ViolationKind::WrongResponse);
            let sentence = format!("{subject} got a response without a header");
            findings.violation(end.event, Property::P1, &sentence, vec![call.number]);
        }
    }
}
