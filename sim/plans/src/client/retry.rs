//! The retry policy of a client that follows etcd's documentation:
//!
//! - A write that may have been executed is never retried.
//! - Reads and logins are retried on another member when a member is unavailable.
//! - Any call is retried after a new login when the server reports an invalid token or an old auth revision.

use gatehouse_judge::record::{Op, Outcome};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RetryDecision {
    /// Accept the outcome and do not retry.
    Accept,
    /// Retry the call. If the client uses several members, the retry can go to another one.
    Retry,
    /// Log in again, then retry the call.
    LoginFirst,
}

pub(crate) fn retry_decision(op: &Op, outcome: &Outcome) -> RetryDecision {
    match outcome {
        Outcome::Ok(_) => RetryDecision::Accept,
        Outcome::Refused { code, .. } if code == "Unavailable" => RetryDecision::Retry,
        Outcome::Refused { message, .. } if requires_new_token(message) => {
            RetryDecision::LoginFirst
        }
        Outcome::Refused { .. } => RetryDecision::Accept,
        Outcome::Unknown { .. } if is_idempotent(op) => RetryDecision::Retry,
        Outcome::Unknown { .. } => RetryDecision::Accept,
    }
}

/// Returns whether `message` is one of the errors on which etcd's client fetches a new token.
fn requires_new_token(message: &str) -> bool {
    [
        "etcdserver: invalid auth token",
        "etcdserver: revision of auth store is old",
    ]
    .contains(&message)
}

/// Returns whether executing `op` twice has the same effect as executing it once.
fn is_idempotent(op: &Op) -> bool {
    match op {
        Op::Login { .. }
        | Op::AuthStatus {}
        | Op::UserGet { .. }
        | Op::UserList {}
        | Op::RoleGet { .. }
        | Op::RoleList {}
        | Op::LeaseKeepAlive { .. }
        | Op::LeaseTimeToLive { .. }
        | Op::Leases {}
        | Op::Leader { .. }
        | Op::Observe { .. }
        | Op::Status {}
        | Op::Snapshot {}
        | Op::Health { .. }
        | Op::MemberList { .. }
        | Op::Alarms {}
        | Op::Defragment {}
        | Op::Downgrade {}
        | Op::Hash {}
        | Op::HashKv {}
        | Op::HashKvAt { .. } => true,
        Op::V2 { ask, .. } => ask.is_read(),

        _ => op.is_get() || op.is_watch(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_are_retried_only_when_a_retry_is_safe() {
        let put = Op::put("k", "v");
        let login = Op::Login {
            user: "u".into(),
            password: "p".into(),
        };
        let lost = Outcome::Unknown {
            code: "Unavailable".into(),
            message: "connection reset".into(),
        };
        let refused = |code: &str, message: &str| Outcome::Refused {
            code: code.into(),
            message: message.into(),
        };
        let rows = [
            (&put, lost.clone(), RetryDecision::Accept),
            (&login, lost, RetryDecision::Retry),
            (
                &put,
                refused("Unavailable", "not sent: connection refused"),
                RetryDecision::Retry,
            ),
            (
                &put,
                refused("Unauthenticated", "etcdserver: invalid auth token"),
                RetryDecision::LoginFirst,
            ),
            (
                &put,
                refused(
                    "InvalidArgument",
                    "etcdserver: revision of auth store is old",
                ),
                RetryDecision::LoginFirst,
            ),
            (
                &put,
                refused("PermissionDenied", "etcdserver: permission denied"),
                RetryDecision::Accept,
            ),
        ];
        for (op, outcome, decision) in rows {
            assert_eq!(retry_decision(op, &outcome), decision, "{outcome:?}");
        }
    }
}
