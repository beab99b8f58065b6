//! Checks that every response has a header with a possible revision (P1). The other checks compare the revision only if
//! there is one, because histories from other sources may leave it out.

use crate::facts::gatehouse::GatehouseFacts;
use crate::facts::gatehouse::describe::{self, ViolationKind};
use crate::property::Property;
use crate::record::{Op, Reply};
use crate::report::findings::{CheckFindings, PropertyViolation};

pub(crate) fn check(evidence: &GatehouseFacts<'_>, findings: &mut CheckFindings) {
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
        let Some(reply) = call.reply().filter(|_| is_recorded) else {
            continue;
        };
        let window = evidence.bounds.of_call(call.number);
        let revision_at = |index| evidence.log.entry(index).map(|it| it.applied.kv_revision);
        let possible =
            revision_at(window.floor).unwrap_or(1)..=revision_at(window.high).unwrap_or(i64::MAX);
        let problem = match reply.revision {
            0 => "without a header".to_owned(),
            revision if !possible.contains(&revision) => {
                format!("with the revision {revision}, which its member did not have then")
            }
            _ if call.op.is_data() && !has_inner_revisions(reply) => {
                "whose parts have a wrong revision".to_owned()
            }
            _ => continue,
        };
        let violation = PropertyViolation::new(
            call.ended,
            Property::P1,
            format!("{call} got a response {problem}"),
            vec![call.number],
        );
        findings.record(violation.with_headline(describe::headline(
            evidence.run,
            call,
            ViolationKind::WrongResponse,
        )));
    }
}

/// Whether the responses within a transaction have its revision, the one before it, or none.
pub(crate) fn has_inner_revisions(reply: &Reply) -> bool {
    let revisions = [reply.revision, reply.revision.saturating_sub(1), 0];
    let mut inner: Vec<&Reply> = reply.responses.iter().collect();
    while let Some(response) = inner.pop_if(|it| revisions.contains(&it.revision)) {
        inner.extend(&response.responses);
    }
    inner.is_empty()
}
