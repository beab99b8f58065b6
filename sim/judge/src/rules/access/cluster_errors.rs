//! Checks that only a caller with access learns why a change of the members or the leader cannot be made (P2).
//!
//! The leader rejects such a change without a log entry, and the model knows neither the members' health nor a learner's
//! progress. The error is therefore judged like a success: some state during the call must authorise the caller.

use crate::facts::gatehouse::pass::RaftLogReplayState;
use crate::facts::gatehouse::reason::remark_on_refusal;
use crate::facts::gatehouse::{ClientCall, GatehouseFacts, describe};
use crate::model::Refusal;
use crate::model::inconclusive_errors::UNHEALTHY;
use crate::property::Property;
use crate::record::Outcome;
use crate::record::operations::is_about_members;
use crate::report::findings::CheckFindings;
use crate::rules::replay_rule::ReplayRule;
use crate::subjects::Subjects;
use std::ops::RangeInclusive;

pub(crate) struct ClusterErrorChecker {
    /// The calls with such an error whose caller no state has authorised yet.
    unauthorised: Vec<u64>,
}

impl ClusterErrorChecker {
    pub(crate) fn of(evidence: &GatehouseFacts<'_>) -> ClusterErrorChecker {
        let calls = evidence.run.calls.values();
        let rejected = calls.filter(|call| cluster_error(call).is_some());
        ClusterErrorChecker {
            unauthorised: rejected.map(|call| call.number).collect(),
        }
    }
}

impl ReplayRule for ClusterErrorChecker {
    /// `indices` are the log indices that have the state in `pass.model`.
    fn visit_state(
        &mut self,
        pass: &RaftLogReplayState<'_>,
        indices: RangeInclusive<u64>,
        findings: &mut CheckFindings,
    ) {
        self.unauthorised.retain(|number| {
            let call = pass.evidence.run.call(*number);
            let window = pass.evidence.bounds.of_call(*number);
            if *indices.end() < window.low {
                return true;
            }
            let Err(denial) = pass.model.authorise(call.caller(), call.op) else {
                return false;
            };
            let is_last = *indices.end() >= window.high;
            if is_last && let Some(((end, _), error)) = call.returned().zip(cluster_error(call)) {
                let mut subjects = Subjects::from(vec![*number]);
                let reason = remark_on_refusal(pass, call, (*indices.end(), denial), &mut subjects);
                let sentence = format!(
                    "{} failed with `{error}`, which only a caller with access may get; expected `{}`{reason}",
                    describe::call(call),
                    denial.text()
                );
                findings.violation(end.event, Property::P2, &sentence, subjects);
            }
            !is_last
        });
    }
}

fn cluster_error<'c>(call: &'c ClientCall<'_>) -> Option<&'c str> {
    let (_, Outcome::Refused { message, .. } | Outcome::Unknown { message, .. }) =
        call.returned()?
    else {
        return None;
    };
    let is_about_cluster = message == UNHEALTHY
        || Refusal::from_message(message)
            .is_some_and(|it| it == Refusal::LearnerLags || it.is_about_leadership());
    (is_about_members(call.op) && is_about_cluster).then_some(message)
}
