//! Checks the errors that no state of the keys, leases or users explains, and the gRPC codes of denials.

use super::codes;
use crate::facts::calls::call_facts::CallFacts;
use crate::facts::etcd::{ClusterState, ReplayedLog};
use crate::facts::requirements::CallAuthorisationCategory as Category;
use crate::model::inconclusive_errors::{LEARNER, is_inconclusive};
use crate::model::{Refusal, adds_data, may_have_defect};
use crate::record::calls::Call;
use crate::record::operations::is_membership_change;
use crate::record::{Op, Outcome};
use crate::report::causes;
use crate::report::findings::CheckFindings;
use crate::rules::keys::etcd_responses::is_denial;

/// Number of unapplied entries from which a member of etcd rejects proposals with `too many requests`.
const BACKLOG_MAX: usize = 5_000;

pub(crate) fn check(indexed: &CallFacts<'_>, log: &ReplayedLog<'_>, findings: &mut CheckFindings) {
    for call in indexed.calls.values() {
        check_code(call, findings);
        if !is_possible(indexed, log, call) {
            let objection = "neither the request nor the state of its member explains that error";
            findings.add_call(causes::WRONG_ERROR.of_call(call), call, objection, &[]);
        }
    }
}

/// Whether `call` can get its error. The errors that the model gives for such a call are checked elsewhere.
fn is_possible(indexed: &CallFacts<'_>, log: &ReplayedLog<'_>, call: &Call<'_>) -> bool {
    let Some(Outcome::Refused { message, .. }) = call.outcome else {
        return true;
    };
    let local = log.local_interval(call, call.member);
    if message.ends_with(LEARNER) {
        let mut states = log.states_during(local).iter();
        return !states.all(|state| state.is_voter(call.member));
    }
    let is_about_members =
        is_membership_change(call.op) || matches!(call.op, Op::MoveLeader { .. });
    let is_queued = matches!(call.op, Op::Lock { .. } | Op::Campaign { .. });
    match call.error() {
        _ if message.ends_with(Refusal::TooManyTokens.text()) => {
            log.indices(local).count() >= BACKLOG_MAX
        }
        None => true,
        Some(_) if may_have_defect(call.op, message) == Some(true) => true,
        Some(error) if is_denial(error) || is_about_members => true,
        Some(Refusal::UserNotFound) => {
            let may_lack_user = indexed.token(call).is_some_and(|token| {
                let mut states = log.states_during(local).iter();
                states.any(|state| state.model.accounts().user(token.user).is_none())
            });
            Category::of(call.op) == Category::Auth
                || may_lack_user && indexed.may_have_invalid_token(call)
        }
        Some(error) if error.is_about_leadership() => {
            !log.stability.had_to_serve(call.sent_us, call)
        }
        Some(error) if matches!(call.op, Op::HashKvAt { .. }) => {
            let mut states = log.states_during(local).iter();
            states.any(|state| state.check(call.op) == Err(error))
        }
        Some(Refusal::NoSpace) if is_queued => log.states.iter().any(ClusterState::has_alarm),
        Some(Refusal::NoSpace) => adds_data(call.op.place().as_ref().unwrap_or(call.op)),
        Some(error) if is_queued => matches!(error, Refusal::LeaseNotFound | Refusal::Compacted),
        // These calls report a missing lease or a compaction in a response.
        Some(_) => {
            !call.op.is_watch()
                && !matches!(
                    call.op,
                    Op::LeaseKeepAlive { .. }
                        | Op::LeaseTimeToLive { .. }
                        | Op::Leases {}
                        | Op::Status {}
                )
        }
    }
}

/// Checks that an error is one of etcd's, with the gRPC code by which clients recognise it.
fn check_code(call: &Call<'_>, findings: &mut CheckFindings) {
    let Some(Outcome::Refused { code, message } | Outcome::Unknown { code, message }) =
        call.outcome
    else {
        return;
    };
    let objection = match call.error() {
        // The codes of the other errors differ between releases.
        Some(Refusal::TooManyTokens) => return,
        Some(error) if is_denial(error) || error == Refusal::AuthFailed => {
            codes::objection(codes::code_of(error), code)
        }
        None if call.is_refused() && !is_inconclusive(call.op, code, message) => {
            Some("nothing about the request or the state explains that error".to_owned())
        }
        _ => return,
    };
    // The other services send their errors with the code `Unknown`, and have errors that the model does not know.
    let is_checked = matches!(
        Category::of(call.op),
        Category::KeyValue | Category::Watch | Category::Lease | Category::Auth
    ) || matches!(call.op, Op::Login { .. });
    if let Some(objection) = objection.filter(|_| is_checked && code != "Unimplemented") {
        findings.add_call(causes::WRONG_ERROR.of_call(call), call, &objection, &[]);
    }
}
