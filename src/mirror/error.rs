//! Errors that interrupt the mirror, classified by whether a retry can help.

use tonic::Code;

/// The message for a token that has become stale, because users or roles have changed.
const STALE_TOKEN: &str = "revision of auth store is old";

/// An error that interrupts the mirror, classified by whether a retry can help.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum MirrorError {
    /// A temporary failure. The mirror retries.
    Transient(String),
    /// A failure that a retry cannot fix. The mirror stops.
    Permanent(String),
    /// The source has compacted revisions that the mirror still needs.
    Compacted,
}

impl MirrorError {
    /// Converts a gRPC error into a `MirrorError`, according to whether a retry can help. The callback `with_endpoint`
    /// takes an error message and puts the URL of the member that returned the error in front of it.
    pub(super) fn from_status(
        code: Code,
        text: &str,
        with_endpoint: impl Fn(&str) -> String,
    ) -> MirrorError {
        if text.contains("has been compacted") {
            return MirrorError::Compacted;
        }
        if text.contains("too many operations in txn request") {
            let hint = "the transaction has more operations than the cluster allows; use a lower --max-txn-ops";
            return MirrorError::Permanent(with_endpoint(hint));
        }
        // Servers other than etcd, and etcd's peer ports, reject calls without a message.
        let fallback_text = format!("this is not an etcd client endpoint ({code:?})");
        let text = if text.is_empty() {
            &fallback_text
        } else {
            text
        };
        let permanent = match code {
            Code::InvalidArgument => !text.contains(STALE_TOKEN),
            Code::PermissionDenied | Code::Unimplemented => true,
            // The messages of etcd and of Gatehouse for a request that exceeds the limit of gRPC.
            Code::ResourceExhausted => text.contains("received message larger than max"),
            Code::OutOfRange => text.contains("message length too large"),
            _ => false,
        };
        match permanent {
            true => MirrorError::Permanent(with_endpoint(text)),
            false => MirrorError::Transient(with_endpoint(text)),
        }
    }
}

/// Whether a new login may cure the error `text`. Some releases of etcd report an expired token as a missing permission.
pub(super) fn is_auth_error(text: &str) -> bool {
    let causes = [
        "invalid auth token",
        "token is no longer valid",
        STALE_TOKEN,
        "user name is empty",
        "permission denied",
    ];
    causes.iter().any(|cause| text.contains(cause))
}

/// Turns the error of a read at a compacted revision into `None`.
pub(super) fn unless_compacted<T>(read: Result<T, MirrorError>) -> Result<Option<T>, MirrorError> {
    match read {
        Err(MirrorError::Compacted) => Ok(None),
        read => read.map(Some),
    }
}

/// Replaces control characters in a server's message with spaces, so that it stays on one line and cannot control the
/// terminal.
pub(super) fn strip_control_chars(text: &str) -> String {
    text.chars()
        .map(|c| if c.is_control() { ' ' } else { c })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mirror_classifies_grpc_errors_by_whether_a_retry_can_help() {
        let of = |code, text| MirrorError::from_status(code, text, str::to_owned);
        let transient = |text: &str| MirrorError::Transient(text.to_owned());
        let permanent = |text: &str| MirrorError::Permanent(text.to_owned());
        for (code, text) in [
            (Code::Unavailable, "connect to h:1: refused"),
            (Code::Unauthenticated, "etcdserver: invalid auth token"),
            (
                Code::InvalidArgument,
                "etcdserver: revision of auth store is old",
            ),
            (Code::NotFound, "etcdserver: requested lease not found"),
        ] {
            assert_eq!(of(code, text), transient(text));
        }
        let denied = "etcdserver: permission denied";
        assert_eq!(of(Code::PermissionDenied, denied), permanent(denied));
        let unknown = "etcdserver: authentication failed, invalid user ID or password";
        assert_eq!(of(Code::InvalidArgument, unknown), permanent(unknown));
        let gone = "etcdserver: mvcc: required revision has been compacted";
        assert_eq!(of(Code::OutOfRange, gone), MirrorError::Compacted);
        let many = of(
            Code::InvalidArgument,
            "etcdserver: too many operations in txn request",
        );
        assert!(matches!(many, MirrorError::Permanent(text) if text.contains("--max-txn-ops")));
        let fallback_text = of(Code::Unimplemented, "");
        assert!(
            matches!(fallback_text, MirrorError::Permanent(text) if text.contains("not an etcd client endpoint"))
        );
    }

    #[test]
    fn control_characters_in_server_messages_are_replaced() {
        assert_eq!(strip_control_chars("a\u{1b}[2J\nb"), "a [2J b");
    }
}
