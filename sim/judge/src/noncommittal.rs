//! Refusals that say nothing of any state.

use crate::model::Refusal;
use crate::record::Op;

/// Codes of answers that refuse nothing in particular: the cluster could not, now.
const CANNOT_NOW: [&str; 5] = [
    "Unavailable",
    "ResourceExhausted",
    "DeadlineExceeded",
    "Cancelled",
    "Aborted",
];

/// Refusals for the form of the request, which no state can explain or contradict.
const BAD_FORM: [&str; 6] = [
    "lease is provided",
    "key is not provided",
    "value is provided",
    "duplicate key given in txn request",
    "too many operations in txn request",
    "request is too large",
];

/// Refusal of a learner. Whether the member was one is checked with its status.
pub(crate) const LEARNER: &str = "rpc not supported for learner";

/// What somebody is told whose key is gone from a queue. Whether that was right is asked where queues are looked at.
const OUT_OF_QUEUE: [&str; 2] = [SESSION_EXPIRED, NOT_LEADER];

/// Error of a waiter whose key has been deleted.
pub(crate) const SESSION_EXPIRED: &str = "mutex: session is expired";

/// Error of a client that proclaims a value and does not lead.
pub(crate) const NOT_LEADER: &str = "election: not leader";

/// Whether a refusal says nothing about any state: it is about the request's form, or the cluster could not, now.
pub(crate) fn tells_nothing(op: &Op, code: &str, message: &str) -> bool {
    let text = message.strip_prefix("etcdserver: ").unwrap_or(message);
    if text == Refusal::UserEmpty.text() {
        // The same text refuses an empty name in a request and a caller without one.
        return matches!(op, Op::UserAdd { user, .. } if user.is_empty());
    }
    BAD_FORM.contains(&text)
        || text == LEARNER
        || OUT_OF_QUEUE.contains(&text)
        // Who the members are is no state that other answers tell of.
        || Refusal::from_message(text).is_some_and(Refusal::is_about_members)
        // A full table refuses at an entry; without one, too much else was waiting.
        || text == Refusal::TooManyTokens.text()
        || (CANNOT_NOW.contains(&code) && Refusal::from_message(text).is_none())
}
