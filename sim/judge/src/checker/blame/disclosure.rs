//! Detects data that a wrong serializable read disclosed.

use crate::checker::evidence::Call;
use crate::checker::findings::Accusation;
use crate::checker::pass::Pass;
use crate::model::Refusal;
use crate::record::{Outcome, Reply};

/// Extends the violation of a serializable read if the read returned data that was written after its caller had lost
/// access.
pub(crate) fn add(pass: &Pass<'_>, call: &Call<'_>, accusation: Accusation) -> Accusation {
    let Some((_, Outcome::Ok(reply))) = call.answer() else {
        return accusation;
    };
    let index = call.served.map_or(0, |served| served.index);
    let refused = pass.model.decide(call.caller(), call.op);
    if !matches!(refused, Err(Refusal::PermissionDenied | Refusal::UserEmpty)) {
        return accusation;
    }
    let Some(taken) = pass.turn(call, index) else {
        return accusation;
    };
    let entry = pass.evidence.log.entry(taken.index);
    let then = entry.map_or(i64::MAX, |entry| entry.applied.kv_revision);
    let newest = newest_revision(reply);
    if newest <= then {
        return accusation;
    }
    let who = match pass.evidence.run.user_of(call) {
        "" => "an anonymous caller",
        user => user,
    };
    let sentence = format!(
        "{}; it returned a value written at revision {newest}, after {who} had lost access at index {}",
        accusation.sentence, taken.index
    );
    Accusation {
        sentence,
        ..accusation
    }
}

/// Returns the highest modification revision in a response, or 0 if it has no values.
fn newest_revision(reply: &Reply) -> i64 {
    let own = reply.kvs.iter().map(|pair| pair.mod_revision);
    let inner = reply.responses.iter().map(newest_revision);
    own.chain(inner).max().unwrap_or(0)
}
