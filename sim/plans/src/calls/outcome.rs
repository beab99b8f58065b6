//! Classifies an error as a definite rejection or an unknown outcome. A call counts as rejected only if it certainly
//! had no effect. If a call that took effect were recorded as rejected, the checker would report a false violation.

use gatehouse::platform::is_unsent;
use gatehouse_judge::Refusal;
use gatehouse_judge::record::Outcome;
use tonic::{Code, Status};

/// Prefix of the error messages that etcd itself produces. An error without this prefix comes from gRPC, for example
/// because a response is too large to decode. A gRPC error can occur after the call has taken effect.
const SERVER_PREFIX: &str = "etcdserver: ";

/// Error with which the leader rejects a membership change while some members are unreachable. The leader does not
/// propose the change, so the call certainly had no effect.
const UNHEALTHY: &str = "etcdserver: unhealthy cluster";

/// Returns the outcome for an error: `Refused` if the call certainly had no effect, otherwise `Unknown`.
pub(super) fn classify(status: &Status) -> Outcome {
    let (code, message) = (code_name(status).into(), status.message().into());
    if is_definite(status) {
        Outcome::Refused { code, message }
    } else {
        Outcome::Unknown { code, message }
    }
}

/// Returns the name of the status's gRPC code in its `Debug` form, such as `PermissionDenied`.
pub fn code_name(status: &Status) -> String {
    format!("{:?}", status.code())
}

/// Returns whether the error proves that the call had no effect and never will.
fn is_definite(status: &Status) -> bool {
    if is_unsent(status) {
        return true;
    }
    match status.code() {
        Code::Unknown => matches!(
            Refusal::from_message(status.message()),
            Some(
                Refusal::VerifyOnly
                    | Refusal::NobodyElected
                    | Refusal::NoPasswordUser
                    | Refusal::PasswordTooLong
            )
        ),
        Code::InvalidArgument
        | Code::NotFound
        | Code::AlreadyExists
        | Code::PermissionDenied
        | Code::FailedPrecondition
        | Code::Unimplemented
        | Code::Unauthenticated => true,
        Code::ResourceExhausted | Code::OutOfRange => status.message().starts_with(SERVER_PREFIX),
        Code::Unavailable => status.message() == UNHEALTHY,
        Code::Ok
        | Code::Cancelled
        | Code::DeadlineExceeded
        | Code::Aborted
        | Code::Internal
        | Code::DataLoss => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn call_is_classified_as_refused_only_if_it_certainly_had_no_effect() {
        let rows = [
            (
                Code::PermissionDenied,
                "etcdserver: permission denied",
                true,
            ),
            (
                Code::Unauthenticated,
                "etcdserver: invalid auth token",
                true,
            ),
            (
                Code::ResourceExhausted,
                "etcdserver: too many requests",
                true,
            ),
            (
                Code::OutOfRange,
                "etcdserver: mvcc: required revision is a future revision",
                true,
            ),
            (
                Code::OutOfRange,
                "Error, decoded message length too large",
                false,
            ),
            (Code::Unavailable, "etcdserver: request timed out", false),
            (Code::Unavailable, "connection reset", false),
            (Code::Unavailable, "etcdserver: unhealthy cluster", true),
            (Code::DeadlineExceeded, "the call's deadline passed", false),
            (Code::Unknown, "h2 protocol error", false),
            (
                Code::Unknown,
                "auth: token signing attempted with verify-only key",
                true,
            ),
            (Code::Internal, "internal", false),
        ];
        for (code, message, refused) in rows {
            let outcome = classify(&Status::new(code, message));
            assert_eq!(
                matches!(outcome, Outcome::Refused { .. }),
                refused,
                "{code:?} {message}"
            );
        }
        let Outcome::Refused { code, .. } =
            classify(&Status::permission_denied("etcdserver: permission denied"))
        else {
            panic!("PermissionDenied must be classified as Refused");
        };
        assert_eq!(code, "PermissionDenied");
    }
}
