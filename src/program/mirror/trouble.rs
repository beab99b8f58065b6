//! Errors of a mirror attempt, classified by whether a retry can help.

use tonic::Code;

/// Error that ends a mirror attempt.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Trouble {
    /// A temporary failure. The mirror retries.
    Passing(String),
    /// A failure that a retry cannot fix. The mirror stops.
    Lasting(String),
    /// The source has compacted revisions that the mirror still needs.
    Compacted,
}

impl Trouble {
    /// Classifies a gRPC error. `says` prefixes a message with the URL of the member that returned the error.
    pub(super) fn of(code: Code, text: &str, says: impl Fn(&str) -> String) -> Trouble {
        if text.contains("has been compacted") {
            return Trouble::Compacted;
        }
        if text.contains("too many operations in txn request") {
            let hint = "it allows fewer operations in a transaction; give a lower --max-txn-ops";
            return Trouble::Lasting(says(hint));
        }
        // Servers other than etcd, and etcd's peer ports, reject calls without a message.
        let silent = format!("no server for clients answers there ({code:?})");
        let text = if text.is_empty() { &silent } else { text };
        let lasting = match code {
            // A token becomes stale when users or roles change. The next login provides a new one.
            Code::InvalidArgument => !text.contains("revision of auth store is old"),
            Code::PermissionDenied | Code::Unimplemented => true,
            _ => false,
        };
        match lasting {
            true => Trouble::Lasting(says(text)),
            false => Trouble::Passing(says(text)),
        }
    }
}

/// Replaces control characters in a server's message with spaces, so that it stays on one line and cannot control the
/// terminal.
pub(super) fn readable(text: &str) -> String {
    text.chars()
        .map(|c| if c.is_control() { ' ' } else { c })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_next_attempt_may_change_is_tried_again() {
        let of = |code, text| Trouble::of(code, text, str::to_owned);
        let passing = |text: &str| Trouble::Passing(text.to_owned());
        let lasting = |text: &str| Trouble::Lasting(text.to_owned());
        for (code, text) in [
            (Code::Unavailable, "connect to h:1: refused"),
            (Code::Unauthenticated, "etcdserver: invalid auth token"),
            (
                Code::InvalidArgument,
                "etcdserver: revision of auth store is old",
            ),
            (Code::NotFound, "etcdserver: requested lease not found"),
        ] {
            assert_eq!(of(code, text), passing(text));
        }
        let denied = "etcdserver: permission denied";
        assert_eq!(of(Code::PermissionDenied, denied), lasting(denied));
        let unknown = "etcdserver: authentication failed, invalid user ID or password";
        assert_eq!(of(Code::InvalidArgument, unknown), lasting(unknown));
        let gone = "etcdserver: mvcc: required revision has been compacted";
        assert_eq!(of(Code::OutOfRange, gone), Trouble::Compacted);
        let many = of(
            Code::InvalidArgument,
            "etcdserver: too many operations in txn request",
        );
        assert!(matches!(many, Trouble::Lasting(text) if text.contains("--max-txn-ops")));
        let silent = of(Code::Unimplemented, "");
        assert!(matches!(silent, Trouble::Lasting(text) if text.contains("no server for clients")));
    }

    #[test]
    fn a_terminal_obeys_nobody() {
        assert_eq!(readable("a\u{1b}[2J\nb"), "a [2J b");
    }
}
