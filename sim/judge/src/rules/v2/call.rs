//! Calls and responses of the v2 model.

use super::request::V2Request;
use crate::facts::gatehouse::deadlines::Deadlines;
use crate::facts::timeline::Timeline;
use crate::record::calls::{Call, notes::V2_NO_VALUE};
use crate::record::{Op, Outcome, V2Ask};
use crate::text::Text;
use std::collections::BTreeSet;

/// A v2 request with its credentials.
#[derive(PartialEq)]
pub(super) struct V2Call {
    pub(super) user: Text,
    pub(super) password: Text,
    /// The common name (CN) in the client's certificate, if it has one.
    pub(super) certificate: Option<Text>,
    pub(super) request: V2Request,
    /// Description of the request for a verdict.
    pub(super) description: String,
    /// The auth changes that had completed before this call was sent. This is set only while the checker looks for the
    /// cause of a violation.
    pub(super) context: Option<AuthChangesCompletedBeforeCall>,
}

/// The changes to the v2 API's users and roles that had already completed at the moment when one particular call was
/// sent.
#[derive(PartialEq)]
pub(super) struct AuthChangesCompletedBeforeCall {
    /// Number of the call that this struct describes. The listed auth changes had completed before it was sent.
    pub(super) call: u64,
    /// Call numbers of the auth changes that the member serving `call` must already have applied. That member had
    /// itself acknowledged these changes before `call` was sent.
    pub(super) on_member: BTreeSet<u64>,
    /// Call numbers of the auth changes that had completed when `call` was sent, regardless of which member
    /// acknowledged them.
    pub(super) anywhere: BTreeSet<u64>,
}

pub(super) struct V2DetailedResponse {
    pub(super) response: V2Response,
    /// The HTTP status and message of a refusal, or the sorted contents of a user, a role, a list or a directory. The
    /// list is empty if the history does not record them, and while the checker looks for the cause of a violation.
    pub(super) details: Vec<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum V2Response {
    /// The request succeeded without returning a value.
    Done,
    Value(Text),
    /// The request returns a value that no response of the history contains. Only the model gives this response.
    UnreturnedValue,
    Denied,
    /// The request was refused because it is invalid in the current state. For example, it creates a role that already
    /// exists, or deletes a user that does not exist.
    Refused,
}

pub(super) fn is_unsent(outcome: &Outcome) -> bool {
    matches!(outcome, Outcome::Refused { message, .. } if message.starts_with("not sent: "))
}

/// Returns the watches that an undisturbed member of a simulated Gatehouse has ended without a value. That is its denial,
/// because it has sent the response's status already.
pub(super) fn denied_watches(timeline: &Timeline<'_>, deadlines: &Deadlines) -> BTreeSet<u64> {
    let is_ended = |call: &&Call<'_>| match call.outcome {
        Some(Outcome::Unknown { message, .. }) => message == V2_NO_VALUE,
        _ => false,
    };
    if timeline.history.header.limits.is_none() {
        return BTreeSet::new();
    }
    let is_undisturbed = |watch: &&Call<'_>| {
        (deadlines.delivery_to(watch)).is_calm(watch.sent_us, watch.ended_us)
            && !timeline
                .calls
                .values()
                .any(|call| may_void_password(call, watch))
            && !timeline.has_snapshot_during(watch)
    };
    let denied = timeline
        .calls
        .values()
        .filter(is_ended)
        .filter(is_undisturbed);
    denied.map(|call| call.number).collect()
}

/// Whether `call` may have enabled authentication during `watch`, or set the password of its user again. Either ends the watch,
/// even if the same request would be allowed afterwards.
fn may_void_password(call: &Call<'_>, watch: &Call<'_>) -> bool {
    let Op::V2 { user, password, .. } = watch.op else {
        return false;
    };
    let is_voiding = matches!(call.op, Op::V2 { ask, .. } if match ask {
        V2Ask::User { name, password: new, .. } => (name, new) == (user, password),
        ask => *ask == V2Ask::Enable {},
    });
    let has_ended_before = call.ended < watch.sent && call.outcome.and_then(answer).is_some();
    is_voiding && !call.is_refused() && call.sent < watch.ended && !has_ended_before
}

/// Converts a call's outcome to a v2 response. Returns `None` if the outcome is unknown or the member was unavailable.
pub(super) fn answer(outcome: &Outcome) -> Option<V2Response> {
    match outcome {
        // The keys of a directory listing are details of the response.
        Outcome::Ok(reply) => match reply.kvs.first().filter(|_| reply.names.is_empty()) {
            Some(pair) => Some(V2Response::Value(pair.value.clone())),
            None => Some(V2Response::Done),
        },
        Outcome::Refused { code, .. } if code == "PermissionDenied" => Some(V2Response::Denied),
        Outcome::Refused { code, .. } if code == "Unavailable" => None,
        Outcome::Refused { .. } => Some(V2Response::Refused),
        Outcome::Unknown { .. } => None,
    }
}
