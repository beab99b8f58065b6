//! Checks the errors that no state of the keys, leases or users explains, and the gRPC codes of all errors.

use super::codes;
use crate::facts::calls::call_facts::CallFacts;
use crate::facts::etcd::{ClusterState, ReplayedLog, is_served_by_learner};
use crate::facts::requirements::CallAuthorisationCategory as Category;
use crate::model::call_outcomes::HistoryEventInterval;
use crate::model::inconclusive_errors::{
    LEARNER, NOT_LEADER, SESSION_EXPIRED, TRANSIENT_CODES, UNHEALTHY, is_inconclusive,
};
use crate::model::{Refusal, adds_data, may_have_defect};
use crate::record::calls::Call;
use crate::record::operations::{is_about_members, is_membership_change};
use crate::record::{Op, Outcome, place_key};
use crate::report::causes;
use crate::report::coverage::Rule;
use crate::report::findings::CheckFindings;
use crate::rules::keys::etcd_responses::{expected, is_denial};

/// Number of unapplied entries from which a member of etcd rejects proposals with `too many requests`.
const BACKLOG_MAX: usize = 5_000;

/// Length of a request as JSON up to which it is within every limit that a plan can set.
const SMALL_REQUEST_BYTES: usize = 512;

pub(crate) fn check(indexed: &CallFacts<'_>, log: &ReplayedLog<'_>, findings: &mut CheckFindings) {
    for call in indexed.calls.values() {
        let mut objection = None;
        if let Some(Outcome::Refused { code, message } | Outcome::Unknown { code, message }) =
            call.outcome.filter(|_| !is_failure(call))
        {
            findings.coverage.count(Rule::ErrorCode, true);
            objection = wrong_code(call, code, message);
            let is_possible = is_possible(indexed, log, call, message);
            if !is_about_members(call.op) {
                (findings.coverage).count(Rule::Rejection, is_possible.is_some());
            }
            if is_possible == Some(false) {
                let text = "neither the request nor the state of its member explains that error";
                objection = Some(text.to_owned());
            }
        }
        if let Some(objection) = objection {
            findings.add_call(causes::WRONG_ERROR.of_call(call), call, &objection, &[]);
        }
    }
}

/// Whether `call` has ended with an error that says only that it could not be served.
pub(super) fn is_failure(call: &Call<'_>) -> bool {
    call.error().is_none()
        && match call.outcome {
            Some(Outcome::Refused { code, message }) => {
                TRANSIENT_CODES.contains(&code.as_str())
                    && message != UNHEALTHY
                    && !message.ends_with(LEARNER)
            }
            // The errors of locks and elections, and of malformed requests, are answers.
            Some(Outcome::Unknown { code, message }) => {
                code != "Unknown"
                    || !is_inconclusive(call.op, code, message) && !is_denied_wait(call.op, message)
            }
            _ => false,
        }
}

/// Whether the member has denied the watch on which a Lock or Campaign call waits. It passes that error on with its code as
/// text.
fn is_denied_wait(op: &Op, message: &str) -> bool {
    let error = message
        .split_once(" desc = ")
        .and_then(|(_, text)| Refusal::from_message(text));
    matches!(op, Op::Lock { .. } | Op::Campaign { .. }) && error.is_some_and(is_denial)
}

/// Returns whether `call` can get its error, or `None` if the history does not tell. The errors that the model gives for
/// such a call are checked elsewhere.
fn is_possible(
    indexed: &CallFacts<'_>,
    log: &ReplayedLog<'_>,
    call: &Call<'_>,
    message: &str,
) -> Option<bool> {
    let local = log.local_interval(call, call.member);
    let from_local = HistoryEventInterval {
        to: call.ended,
        ..local
    };
    let mut states = log.states_during(local).iter();
    let is_queued = matches!(call.op, Op::Lock { .. } | Op::Campaign { .. });
    let if_stable = || (log.stability.had_to_serve(call.sent_us, call)).then_some(false);
    Some(match call.error() {
        None if message.ends_with(LEARNER) => {
            // A learner rejects every stream, and so a read in parts.
            let is_served =
                is_served_by_learner(call.op) && !matches!(call.op, Op::Get { in_parts: true, .. });
            !is_served && !states.all(|state| state.is_voter(call.member))
        }
        None if message == UNHEALTHY => is_membership_change(call.op),
        None if message == SESSION_EXPIRED => is_queued,
        None if message == NOT_LEADER => {
            let is_deposed = |it| expected(it, call).is_ok_and(|it| it.succeeded == Some(false));
            // A campaign whose key exists already proclaims its value.
            let has_key = |it: &ClusterState, key: &str| it.model.keys().pair(key).is_some();
            match call.op {
                Op::Campaign { name, lease, .. } => {
                    states.any(|it| has_key(it, &place_key(name, *lease)))
                }
                op => matches!(op, Op::Proclaim { .. }) && states.any(is_deposed),
            }
        }
        None if message.contains(" too ") => return is_small(indexed, call.op).then_some(false),
        None => true,
        Some(Refusal::TooManyTokens) => log.indices(local).count() >= BACKLOG_MAX,
        // Before 3.7, AuthStatus needs the role `root`.
        Some(Refusal::PermissionDenied | Refusal::UserEmpty) if *call.op == (Op::AuthStatus {}) => {
            let user = indexed.token(call).map_or("", |token| token.user);
            let mut accounts = states.map(|state| state.model.accounts());
            accounts.clone().any(|it| it.is_enabled())
                && accounts.any(|it| !it.is_enabled() || !it.is_admin(user))
        }
        Some(error) if is_denial(error) => true,
        Some(Refusal::UserNotFound) => {
            let may_lack_user = (indexed.token(call)).is_some_and(|it| {
                states.any(|state| state.model.accounts().user(it.user).is_none())
            });
            Category::of(call.op) == Category::Auth
                || may_lack_user && indexed.may_have_invalid_token(call)
        }
        // A member that exceeds its quota proposes the alarm before it answers.
        Some(Refusal::NoSpace) if adds_data(call.op.place().as_ref().unwrap_or(call.op)) => {
            match (log.states_during(from_local).iter()).any(ClusterState::has_alarm) {
                true => true,
                false if log.states.iter().any(ClusterState::has_alarm) => if_stable()?,
                false => false,
            }
        }
        Some(Refusal::NoSpace) => false,
        Some(error) if is_about_members(call.op) => error.is_about_members(),
        Some(error) if error.is_about_leadership() => if_stable()?,
        Some(error) if matches!(call.op, Op::HashKvAt { .. }) => {
            states.any(|state| state.check(call.op) == Err(error))
        }
        Some(error) if is_queued => matches!(error, Refusal::LeaseNotFound | Refusal::Compacted),
        Some(error) if let Some(watch) = call.op.as_watch() => {
            error == Refusal::Compacted && watch.start_revision < 0
        }
        // These calls report a missing lease in a response.
        Some(error) => {
            !error.is_about_members()
                && !matches!(
                    call.op,
                    Op::LeaseKeepAlive { .. }
                        | Op::LeaseTimeToLive { .. }
                        | Op::Leases {}
                        | Op::Status {}
                )
        }
    })
}

/// Whether `op` can be neither too large nor have too many operations.
fn is_small(indexed: &CallFacts<'_>, op: &Op) -> bool {
    let mut etcd = indexed.history.header.etcd.iter();
    !etcd.any(|it| it.has_flag("max-request-bytes") || it.has_flag("max-txn-ops"))
        && serde_json::to_vec(op).is_ok_and(|json| json.len() <= SMALL_REQUEST_BYTES)
}

/// Returns an objection unless an error is one of etcd's, with the gRPC code by which clients recognise it.
fn wrong_code(call: &Call<'_>, code: &str, message: &str) -> Option<String> {
    // The other services pass some of their errors on without a code.
    let has_codes = matches!(
        Category::of(call.op),
        Category::KeyValue | Category::Watch | Category::Lease | Category::Auth
    ) || matches!(call.op, Op::Login { .. });
    let expected = match call.error() {
        _ if code == "Unimplemented" || code == "Unknown" && !has_codes => return None,
        Some(Refusal::TooManyTokens) if code == "Unknown" => return None,
        Some(error) => codes::code_of(error),
        // Releases differ.
        None if message.ends_with(LEARNER) && code == "Unavailable" => return None,
        None if message.ends_with(LEARNER) => "FailedPrecondition",
        None if message == UNHEALTHY => "Unavailable",
        None if may_have_defect(call.op, message) == Some(true) => "InvalidArgument",
        None => {
            return Some("nothing about the request or the state explains that error".to_owned());
        }
    };
    codes::objection(expected, code)
}
