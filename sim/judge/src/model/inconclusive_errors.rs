//! Error responses that reveal nothing about the replicated state.

use crate::model::{Refusal, may_have_defect, sets_too_long_password};
use crate::record::Op;

/// gRPC codes of transient failures: the cluster could not serve the request at that moment.
pub(crate) const TRANSIENT_CODES: [&str; 5] = [
    "Unavailable",
    "ResourceExhausted",
    "DeadlineExceeded",
    "Cancelled",
    "Aborted",
];

/// Error that a learner returns for a request that it does not serve. The checker verifies separately that the member
/// was a learner.
pub(crate) const LEARNER: &str = "rpc not supported for learner";

/// Error of a member that has not been connected to enough voters to change the membership.
pub(crate) const UNHEALTHY: &str = "etcdserver: unhealthy cluster";

/// Errors that etcd's Lock and Election services return if the caller's key is missing from the queue of the lock or
/// election. The checker verifies these errors in a separate check.
const QUEUE_ERRORS: [&str; 2] = [SESSION_EXPIRED, NOT_LEADER];

/// Error that a client gets if its key is deleted while the client waits for a lock or for leadership of an election.
pub(crate) const SESSION_EXPIRED: &str = "mutex: session is expired";

/// Error that etcd's Election service returns for a Proclaim call if the caller is not the leader of the election.
pub(crate) const NOT_LEADER: &str = "election: not leader";

/// Returns whether an error response reveals nothing about the cluster's state. Examples are the error for a malformed
/// request and the error for a transient failure.
pub(crate) fn is_inconclusive(op: &Op, code: &str, message: &str) -> bool {
    let text = message.strip_prefix("etcdserver: ").unwrap_or(message);
    if text == Refusal::UserEmpty.text() {
        // etcd uses this text both for an empty name in UserAdd and for an anonymous caller.
        return matches!(op, Op::UserAdd { user, .. } if user.is_empty());
    }
    may_have_defect(op, text) == Some(true)
        || (text == Refusal::PasswordTooLong.text() && sets_too_long_password(op))
        || text == LEARNER
        || QUEUE_ERRORS.contains(&text)
        // The other responses in a history do not reveal the cluster's membership, so they cannot contradict an error
        // about the members.
        || Refusal::from_message(text).is_some_and(Refusal::is_about_members)
        // If the token limit causes this error, the login has a log entry and is checked there. Without a log entry,
        // this error only means that the member was overloaded.
        || text == Refusal::TooManyTokens.text()
        || (TRANSIENT_CODES.contains(&code) && Refusal::from_message(text).is_none())
}

/// The error that ends a stream with a watch from before authentication was enabled.
pub(crate) const AUTH_WAS_ENABLED: &str =
    "etcdserver: authentication was enabled; log in and open the watch again";
