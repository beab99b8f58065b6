//! Detects whether a wrongly allowed serializable read disclosed data that was written after its caller lost access.

use crate::facts::gatehouse::ClientCall;
use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::model::Refusal;
use crate::record::{Op, Reply};
use crate::report::findings::PropertyViolation;

/// Returns `violation`, with an added remark if the serializable read `call` returned data that was written after the
/// caller had lost access.
pub(crate) fn annotate(
    pass: &RaftLogReplayState<'_>,
    call: &ClientCall<'_>,
    mut violation: PropertyViolation,
) -> PropertyViolation {
    let Some(reply) = call.reply() else {
        return violation;
    };
    let index = call.served.map_or(0, |served| served.index);
    let refused = pass.model.decide(call.caller(), call.op);
    if !matches!(refused, Err(Refusal::PermissionDenied | Refusal::UserEmpty)) {
        return violation;
    }
    let Some(revocation) = pass.last_permission_change(call, index) else {
        return violation;
    };
    let entry = pass.evidence.log.entry(revocation.index);
    let revoked_revision = entry.map_or(i64::MAX, |entry| entry.applied.kv_revision);
    let newest = newest_revision(reply);
    if newest <= revoked_revision {
        return violation;
    }
    let subject = match pass.evidence.run.user_of(call) {
        "" => "an anonymous caller",
        // Such a user had no grant to lose.
        _ if *pass.evidence.run.call(revocation.call).op == (Op::AuthEnable {}) => {
            return violation;
        }
        user => user,
    };
    violation.verdict.add_remark(&format!("it returned a value written at revision {newest}, after {subject} had lost access at index {}",
        revocation.index));
    violation
}

/// Returns the highest modification revision in a response, or 0 if it has no values.
fn newest_revision(reply: &Reply) -> i64 {
    let own = reply.kvs.iter().map(|pair| pair.mod_revision);
    let inner = reply.responses.iter().map(newest_revision);
    own.chain(inner).max().unwrap_or(0)
}
