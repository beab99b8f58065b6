//! Checks a member's responses about itself: its applied index, its health and whether it is a learner (P4). None of
//! them may come from a state that is older than the member is allowed to serve (see `facts/gatehouse/bounds.rs`).

use crate::facts::gatehouse::{ClientCall, GatehouseFacts, describe};
use crate::model::inconclusive_errors::LEARNER;
use crate::property::Property;
use crate::record::{HealthProbe, Op, Outcome};
use crate::report::findings::CheckFindings;

pub(crate) fn check(evidence: &GatehouseFacts<'_>, findings: &mut CheckFindings) {
    for call in evidence.run.calls.values() {
        let Some((end, outcome)) = call.known_outcome() else {
            continue;
        };
        let problem = match (call.op, outcome) {
            (Op::Status {}, Outcome::Ok(reply)) => {
                wrong_applied_index(evidence, call, reply.applied_index)
            }
            (Op::Health { probe }, Outcome::Ok(reply)) => {
                wrong_health(evidence, call, *probe, reply.healthy)
            }
            (_, Outcome::Refused { message, .. }) if message.ends_with(LEARNER) => {
                wrong_learner(evidence, call)
            }
            _ => None,
        };
        if let Some(problem) = problem {
            let sentence = format!("{} {problem}", describe::call(call));
            findings.violation(end.event, Property::P4, &sentence, vec![call.number]);
        }
    }
}

fn wrong_applied_index(
    evidence: &GatehouseFacts<'_>,
    call: &ClientCall<'_>,
    reported: i64,
) -> Option<String> {
    let view = call.served.map_or(0, |served| served.index);
    let least = evidence.bounds.of_call(call.number).floor.max(view);
    let most = evidence.applied_indices.max_during(call);
    let is_right = u64::try_from(reported).is_ok_and(|index| (least..=most).contains(&index));
    (!is_right).then(|| {
        let member = call.member;
        let limit = match u64::try_from(reported).is_ok_and(|index| index < least) {
            true => format!("must not answer before it has reached index {least}"),
            false => format!("had applied only up to index {most}"),
        };
        format!("reported the applied index {reported}, but n{member} {limit}")
    })
}

fn wrong_health(
    evidence: &GatehouseFacts<'_>,
    call: &ClientCall<'_>,
    probe: HealthProbe,
    is_healthy: bool,
) -> Option<String> {
    if probe == HealthProbe::Livez {
        // A supervisor would restart the member, and a restart does not help one that waits for a quorum.
        return (!is_healthy).then(|| "reported a running member as not live".to_owned());
    }
    let floor = evidence.bounds.of_call(call.number).floor;
    let applied = evidence.applied_indices.max_during(call);
    (is_healthy && applied < floor).then(|| {
        format!(
            "reported n{} as ready at applied index {applied}, but the member must not serve requests until it has \
             applied index {floor}",
            call.member
        )
    })
}

fn wrong_learner(evidence: &GatehouseFacts<'_>, call: &ClientCall<'_>) -> Option<String> {
    let window = evidence.bounds.of_call(call.number);
    let mut is_learner = false;
    for entry in evidence.log.entries().filter(|entry| entry.is_ok()) {
        let index = entry.applied.index;
        match entry.call.map(|number| evidence.run.call(number).op) {
            Some(Op::MemberAdd { new, learner }) if *new == call.member && index <= window.high => {
                is_learner |= learner
            }
            Some(Op::MemberPromote { new }) if *new == call.member && index <= window.floor => {
                is_learner = false
            }
            _ => {}
        }
    }
    (!is_learner).then(|| {
        format!(
            "was refused with the error that only a learner may return, but n{} was a voting member",
            call.member
        )
    })
}
