//! Maps errors to gRPC statuses. This is the only file that names gRPC codes.
//!
//! etcd's clients recognise errors by their text, so the texts are part of the protocol (see etcd's
//! `api/v3rpc/rpctypes/error.go`). Errors that etcd does not list in that file are sent with code `Unknown` and their
//! plain error text.

use crate::api::service::error::{ApiError, LockOrElectionError, RequestError};
use crate::credential::passwords::PasswordHashingError;
use crate::node::{NodeError, ProposalRejection};
use crate::state::ApplyError;
use http::StatusCode;
use tonic::{Code, Status};

/// The gRPC code and message that a client receives for an error.
type GrpcCodeAndText = (Code, &'static str);

/// Returns the gRPC status for a failed call. For an internal error, the status contains only `request_id`, with which
/// an operator can find the cause in the log.
pub(super) fn status(error: &ApiError, request_id: &str) -> Status {
    match code_and_text(error) {
        Some((code, text)) => Status::new(code, text),
        None => Status::new(
            Code::Internal,
            format!("etcdserver: internal error, request {request_id}"),
        ),
    }
}

/// Returns a learner's rejection as etcd 3.4 and 3.5 send it. A Go client tries another endpoint only if the gRPC code
/// is that of its own release. The other errors on which clients 3.4 to 3.7 retry need no such case: they match the text of
/// a token's error, and otherwise only the code `Unavailable`.
pub(super) fn learner_before_3_6() -> Status {
    Status::new(Code::Unavailable, status(&ApiError::Learner, "").message())
}

/// Whether a call has failed without an effect, because the member knew no leader.
pub(super) fn is_no_leader(status: &Status) -> bool {
    (status.code(), status.message()) == map_node_error(&NodeError::NoLeader)
}

/// Returns the status with which the gRPC health service rejects an unknown service name.
pub(super) fn unknown_service() -> Status {
    Status::new(Code::NotFound, "unknown service")
}

pub(in crate::api) fn http_status(status: &Status) -> StatusCode {
    match status.code() {
        Code::Ok => StatusCode::OK,
        Code::InvalidArgument | Code::FailedPrecondition | Code::OutOfRange => {
            StatusCode::BAD_REQUEST
        }
        Code::Unauthenticated => StatusCode::UNAUTHORIZED,
        Code::PermissionDenied => StatusCode::FORBIDDEN,
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::AlreadyExists | Code::Aborted => StatusCode::CONFLICT,
        Code::ResourceExhausted => StatusCode::TOO_MANY_REQUESTS,
        Code::Cancelled => StatusCode::from_u16(499).expect("499 is a valid HTTP status code"),
        Code::Unimplemented => StatusCode::NOT_IMPLEMENTED,
        Code::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Code::DeadlineExceeded => StatusCode::GATEWAY_TIMEOUT,
        Code::Unknown | Code::Internal | Code::DataLoss => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

/// Returns the gRPC code and message for an error, or `None` for an internal error.
fn code_and_text(error: &ApiError) -> Option<GrpcCodeAndText> {
    match error {
        ApiError::Request(error) => Some(map_request_error(*error)),
        ApiError::Refused(error) => Some(map_apply_error(error)),
        ApiError::Queue(error) => Some(map_lock_or_election_error(*error)),
        ApiError::Node(error) => Some(map_node_error(error)),
        ApiError::Password(PasswordHashingError::TooLong) => {
            Some((Code::Unknown, "bcrypt: password length exceeds 72 bytes"))
        }
        // Clients resume a watch after `Unavailable`, so a watch that is older than a key rotation loses nothing.
        ApiError::WatchKeyRemoved => Some((
            Code::Unavailable,
            "etcdserver: the key that signed the watch's token was removed; open it again with a new token",
        )),
        ApiError::WatchTokenExpired => Some((
            Code::Unavailable,
            "etcdserver: the watch's token has expired; open it again with a new token",
        )),
        ApiError::WatchTokenInvalidated => Some((
            Code::Unavailable,
            "etcdserver: the watch's token is no longer valid; open it again with a new token",
        )),
        ApiError::StreamInterrupted => Some((
            Code::Unavailable,
            "etcdserver: stream interrupted by a snapshot with auth changes; repeat the call",
        )),
        ApiError::WatchInterrupted => Some((
            Code::Unavailable,
            "etcdserver: watch interrupted by a snapshot with auth changes; open it again",
        )),
        ApiError::WatchNeedsLogin => Some((
            Code::Unavailable,
            "etcdserver: authentication was enabled; log in and open the watch again",
        )),
        ApiError::ResponseTooLarge => Some((
            Code::ResourceExhausted,
            "etcdserver: the response would exceed 2 GiB or the memory for responses (--response-memory-bytes); read fewer keys",
        )),
        ApiError::NoResponseMemory => Some((
            Code::ResourceExhausted,
            "etcdserver: the memory for responses (--response-memory-bytes) is in use; try again later, or read fewer keys",
        )),
        ApiError::AppliedResponseTooLarge => Some((
            Code::Unknown,
            "etcdserver: the write was applied, but its response exceeds 2 GiB or the free memory for responses",
        )),
        ApiError::NoAuthSpace => Some((
            Code::ResourceExhausted,
            "etcdserver: the users and roles would exceed an eighth of --quota-backend-bytes; delete some, or raise the quota",
        )),
        // `etcdctl snapshot save` repeats the call for ever after `Unavailable`.
        ApiError::BackupWithoutQuorum => Some((
            Code::Aborted,
            "etcdserver: this member has no quorum, so its backup could lack acknowledged writes; if the other members \
             are lost, stop it and run `gatehouse snapshot save FILE --data-dir DIR`",
        )),
        ApiError::Learner => Some((
            Code::FailedPrecondition,
            "etcdserver: rpc not supported for learner",
        )),
        ApiError::VerifyOnly => Some((
            Code::Unknown,
            "auth: token signing attempted with verify-only key",
        )),
        ApiError::Password(PasswordHashingError::TooManyRequests) => Some(TOO_MANY_REQUESTS),
        // etcd's clients retry on this error. It is also accurate: the login was not decided in the time available.
        ApiError::LoginContended | ApiError::Password(PasswordHashingError::Timeout) => {
            Some((Code::Unavailable, "etcdserver: request timed out"))
        }
        ApiError::Password(PasswordHashingError::Worker(_)) | ApiError::Value(_) => None,
    }
}

/// gRPC code and text with which an overloaded member rejects a call.
///
/// The code is `Unknown`, because that is what etcd sends. etcd defines a more specific code, but never finds it: its
/// table of codes lists the client library's version of this error, not the server's.
const TOO_MANY_REQUESTS: GrpcCodeAndText = (Code::Unknown, "etcdserver: too many requests");

const TXN_TOO_COSTLY: &str =
    "etcdserver: the transaction would compare, read or copy more than 256 MiB; split it";

fn map_request_error(error: RequestError) -> GrpcCodeAndText {
    let text = match error {
        RequestError::EmptyKey => "etcdserver: key is not provided",
        RequestError::ValueProvided => "etcdserver: value is provided",
        RequestError::LeaseProvided => "etcdserver: lease is provided",
        RequestError::InvalidSortOption => "etcdserver: invalid sort option",
        RequestError::InvalidCompareOption => "etcdserver: invalid compare option",
        RequestError::TooManyOps => "etcdserver: too many operations in txn request",
        RequestError::DuplicateKey => "etcdserver: duplicate key given in txn request",
        RequestError::BadMemberUrls => "etcdserver: given member URLs are invalid",
        RequestError::EmptyOp => "etcdserver: key not found",
        RequestError::NotAVersion => "etcdserver: wrong downgrade target version format",
        RequestError::NoLowerVersion => "etcdserver: invalid downgrade target version",
        RequestError::BadTransferee => {
            let text = "etcdserver: bad leader transferee";
            return (Code::FailedPrecondition, text);
        }
        RequestError::NoDowngrade => {
            let text = "etcdserver: no inflight downgrade job";
            return (Code::FailedPrecondition, text);
        }
        RequestError::UnknownMethod => return (Code::Unknown, "etcdserver: unknown method"),
        RequestError::NoLeaderKey => {
            return (Code::Unknown, "\"leader\" field must be provided");
        }
        RequestError::StreamSorted => {
            let text = "RangeStream does not support custom sort orders";
            return (Code::Unimplemented, text);
        }
        RequestError::StreamFiltered => {
            let text = "RangeStream does not support revision filters";
            return (Code::Unimplemented, text);
        }
    };
    (Code::InvalidArgument, text)
}

/// Returns the gRPC code and text for a lock or election error. etcd defines texts for these errors but no gRPC codes.
fn map_lock_or_election_error(error: LockOrElectionError) -> GrpcCodeAndText {
    let text = match error {
        LockOrElectionError::SessionExpired => "mutex: session is expired",
        LockOrElectionError::NotLeader => "election: not leader",
        LockOrElectionError::NoLeader => "election: no leader",
    };
    (Code::Unknown, text)
}

fn map_node_error(error: &NodeError) -> GrpcCodeAndText {
    match error {
        NodeError::NoLeader => (Code::Unavailable, "etcdserver: no leader"),
        NodeError::Timeout => (Code::Unavailable, "etcdserver: request timed out"),
        NodeError::WaitTimeout => (
            Code::Unavailable,
            "etcdserver: request timed out, waiting for the applied index took too long",
        ),
        NodeError::Stopped => (Code::Unavailable, "etcdserver: server stopped"),
        NodeError::TooManyRequests => TOO_MANY_REQUESTS,
        NodeError::Hindered(ProposalRejection::Unhealthy) => {
            (Code::Unavailable, "etcdserver: unhealthy cluster")
        }
        NodeError::Hindered(ProposalRejection::LearnerLags) => (
            Code::FailedPrecondition,
            "etcdserver: can only promote a learner member which is in sync with leader",
        ),
        NodeError::Hindered(ProposalRejection::OlderMembers) => {
            (Code::Unavailable, "etcdserver: not capable")
        }
        NodeError::Hindered(ProposalRejection::NoSpace) => map_alarm_error(&ApplyError::NoSpace),
        NodeError::TooLarge => (Code::InvalidArgument, "etcdserver: request is too large"),
        NodeError::NotLeader => (Code::FailedPrecondition, "etcdserver: not leader"),
        NodeError::NotDefragmented => (
            Code::Unknown,
            "etcdserver: the store could not be defragmented, the member's log says why",
        ),
        NodeError::TransferTimeout => (
            Code::Unknown,
            "etcdserver: request timed out, leader transfer took too long",
        ),
    }
}

/// Returns the gRPC code and text for a rejected membership change.
fn map_membership_error(error: &ApplyError) -> GrpcCodeAndText {
    let text = match error {
        ApplyError::MemberNotFound => return (Code::NotFound, "etcdserver: member not found"),
        ApplyError::MemberExists => "etcdserver: member ID already exist",
        ApplyError::PeerUrlExists => "etcdserver: Peer URLs already exists",
        ApplyError::NotALearner => "etcdserver: can only promote a learner member",
        ApplyError::TooManyLearners => "etcdserver: too many learner members in cluster",
        _ => "etcdserver: re-configuration failed due to not enough started members",
    };
    (Code::FailedPrecondition, text)
}

/// Returns the gRPC code and text for a request that was rejected because an alarm is active.
fn map_alarm_error(error: &ApplyError) -> GrpcCodeAndText {
    match error {
        ApplyError::NoSpace => (
            Code::ResourceExhausted,
            "etcdserver: mvcc: database space exceeded",
        ),
        _ => (Code::DataLoss, "etcdserver: corrupt cluster"),
    }
}

fn map_apply_error(error: &ApplyError) -> GrpcCodeAndText {
    use Code::{
        FailedPrecondition, InvalidArgument, NotFound, OutOfRange, PermissionDenied,
        ResourceExhausted, Unauthenticated, Unknown,
    };
    match error {
        ApplyError::UserEmpty => (InvalidArgument, "etcdserver: user name is empty"),
        ApplyError::InvalidAuthToken => (Unauthenticated, "etcdserver: invalid auth token"),
        ApplyError::AuthOldRevision => {
            (InvalidArgument, "etcdserver: revision of auth store is old")
        }
        ApplyError::PermissionDenied => (PermissionDenied, "etcdserver: permission denied"),
        ApplyError::RootUserNotExist => {
            (FailedPrecondition, "etcdserver: root user does not exist")
        }
        ApplyError::RootRoleNotExist => (
            FailedPrecondition,
            "etcdserver: root user does not have root role",
        ),
        ApplyError::UserAlreadyExist => {
            (FailedPrecondition, "etcdserver: user name already exists")
        }
        ApplyError::UserNotFound => (FailedPrecondition, "etcdserver: user name not found"),
        ApplyError::RoleAlreadyExist => {
            (FailedPrecondition, "etcdserver: role name already exists")
        }
        ApplyError::RoleNotFound => (FailedPrecondition, "etcdserver: role name not found"),
        ApplyError::RoleEmpty => (InvalidArgument, "etcdserver: role name is empty"),
        ApplyError::AuthFailed => (
            InvalidArgument,
            "etcdserver: authentication failed, invalid user ID or password",
        ),
        ApplyError::NoPasswordUser => (
            Unknown,
            "auth: authentication failed, password was given for no password user",
        ),
        ApplyError::AuthNotEnabled => (
            FailedPrecondition,
            "etcdserver: authentication is not enabled",
        ),
        // etcd has no token limit. This is etcd's text for an overloaded server, with the code from its error table.
        // That code lets a client distinguish a definite rejection from an unknown outcome.
        ApplyError::TooManyTokens => (ResourceExhausted, "etcdserver: too many requests"),
        ApplyError::InvalidAuthMgmt => (InvalidArgument, "etcdserver: invalid auth management"),
        ApplyError::PermissionNotGiven => (InvalidArgument, "etcdserver: permission not given"),
        ApplyError::RoleNotGranted => (
            FailedPrecondition,
            "etcdserver: role is not granted to the user",
        ),
        ApplyError::PermissionNotGranted => (
            FailedPrecondition,
            "etcdserver: permission is not granted to the role",
        ),
        ApplyError::KeyNotFound => (InvalidArgument, "etcdserver: key not found"),
        ApplyError::LeaseNotFound => (NotFound, "etcdserver: requested lease not found"),
        ApplyError::LeaseExists => (FailedPrecondition, "etcdserver: lease already exists"),
        ApplyError::LeaseTtlTooLarge => (OutOfRange, "etcdserver: too large lease TTL"),
        ApplyError::MemberNotFound
        | ApplyError::MemberExists
        | ApplyError::PeerUrlExists
        | ApplyError::NotALearner
        | ApplyError::TooManyLearners
        | ApplyError::NotEnoughStarted => map_membership_error(error),
        ApplyError::NoSpace | ApplyError::Corrupt => map_alarm_error(error),
        ApplyError::TxnTooCostly => (ResourceExhausted, TXN_TOO_COSTLY),
        ApplyError::Compacted => (
            OutOfRange,
            "etcdserver: mvcc: required revision has been compacted",
        ),
        ApplyError::FutureRevision => (
            OutOfRange,
            "etcdserver: mvcc: required revision is a future revision",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::{KvRevision, KvValueReadError};

    /// Table of the expected gRPC code and text for each error that a client can see. When you add an error variant,
    /// add it to this table as well as to the functions that map errors to gRPC statuses.
    const GOLDEN: &str = "
Request(EmptyKey) → 3 etcdserver: key is not provided
Request(ValueProvided) → 3 etcdserver: value is provided
Request(LeaseProvided) → 3 etcdserver: lease is provided
Request(InvalidSortOption) → 3 etcdserver: invalid sort option
Request(InvalidCompareOption) → 3 etcdserver: invalid compare option
Request(TooManyOps) → 3 etcdserver: too many operations in txn request
Request(DuplicateKey) → 3 etcdserver: duplicate key given in txn request
Request(EmptyOp) → 3 etcdserver: key not found
Request(BadTransferee) → 9 etcdserver: bad leader transferee
Request(NotAVersion) → 3 etcdserver: wrong downgrade target version format
Request(NoLowerVersion) → 3 etcdserver: invalid downgrade target version
Request(NoDowngrade) → 9 etcdserver: no inflight downgrade job
Request(UnknownMethod) → 2 etcdserver: unknown method
Request(StreamSorted) → 12 RangeStream does not support custom sort orders
Request(StreamFiltered) → 12 RangeStream does not support revision filters
Request(NoLeaderKey) → 2 \"leader\" field must be provided
Refused(UserEmpty) → 3 etcdserver: user name is empty
Refused(InvalidAuthToken) → 16 etcdserver: invalid auth token
Refused(AuthOldRevision) → 3 etcdserver: revision of auth store is old
Refused(PermissionDenied) → 7 etcdserver: permission denied
Refused(RootUserNotExist) → 9 etcdserver: root user does not exist
Refused(RootRoleNotExist) → 9 etcdserver: root user does not have root role
Refused(UserAlreadyExist) → 9 etcdserver: user name already exists
Refused(UserNotFound) → 9 etcdserver: user name not found
Refused(RoleAlreadyExist) → 9 etcdserver: role name already exists
Refused(RoleNotFound) → 9 etcdserver: role name not found
Refused(RoleEmpty) → 3 etcdserver: role name is empty
Refused(AuthFailed) → 3 etcdserver: authentication failed, invalid user ID or password
Refused(NoPasswordUser) → 2 auth: authentication failed, password was given for no password user
Refused(AuthNotEnabled) → 9 etcdserver: authentication is not enabled
Refused(TooManyTokens) → 8 etcdserver: too many requests
Refused(InvalidAuthMgmt) → 3 etcdserver: invalid auth management
Refused(PermissionNotGiven) → 3 etcdserver: permission not given
Refused(RoleNotGranted) → 9 etcdserver: role is not granted to the user
Refused(PermissionNotGranted) → 9 etcdserver: permission is not granted to the role
Refused(KeyNotFound) → 3 etcdserver: key not found
Refused(LeaseNotFound) → 5 etcdserver: requested lease not found
Refused(LeaseExists) → 9 etcdserver: lease already exists
Refused(LeaseTtlTooLarge) → 11 etcdserver: too large lease TTL
Refused(Compacted) → 11 etcdserver: mvcc: required revision has been compacted
Refused(FutureRevision) → 11 etcdserver: mvcc: required revision is a future revision
Node(NoLeader) → 14 etcdserver: no leader
Node(Timeout) → 14 etcdserver: request timed out
Node(WaitTimeout) → 14 etcdserver: request timed out, waiting for the applied index took too long
Node(Stopped) → 14 etcdserver: server stopped
Node(TooManyRequests) → 2 etcdserver: too many requests
Node(TooLarge) → 3 etcdserver: request is too large
Node(NotLeader) → 9 etcdserver: not leader
Node(NotDefragmented) → 2 etcdserver: the store could not be defragmented, the member's log says why
Node(TransferTimeout) → 2 etcdserver: request timed out, leader transfer took too long
Node(Hindered(OlderMembers)) → 14 etcdserver: not capable
Password(TooLong) → 2 bcrypt: password length exceeds 72 bytes
Password(TooManyRequests) → 2 etcdserver: too many requests
Password(Timeout) → 14 etcdserver: request timed out
Queue(SessionExpired) → 2 mutex: session is expired
Queue(NotLeader) → 2 election: not leader
Queue(NoLeader) → 2 election: no leader
LoginContended → 14 etcdserver: request timed out
VerifyOnly → 2 auth: token signing attempted with verify-only key
";

    fn client_visible_errors() -> Vec<ApiError> {
        use ApplyError as A;
        use LockOrElectionError as Q;
        use NodeError as N;
        use PasswordHashingError as P;
        use RequestError as R;
        let requests = [
            R::EmptyKey,
            R::ValueProvided,
            R::LeaseProvided,
            R::InvalidSortOption,
            R::InvalidCompareOption,
            R::TooManyOps,
            R::DuplicateKey,
            R::EmptyOp,
            R::BadTransferee,
            R::NotAVersion,
            R::NoLowerVersion,
            R::NoDowngrade,
            R::UnknownMethod,
            R::StreamSorted,
            R::StreamFiltered,
            R::NoLeaderKey,
        ];
        let refused = [
            A::UserEmpty,
            A::InvalidAuthToken,
            A::AuthOldRevision,
            A::PermissionDenied,
            A::RootUserNotExist,
            A::RootRoleNotExist,
            A::UserAlreadyExist,
            A::UserNotFound,
            A::RoleAlreadyExist,
            A::RoleNotFound,
            A::RoleEmpty,
            A::AuthFailed,
            A::NoPasswordUser,
            A::AuthNotEnabled,
            A::TooManyTokens,
            A::InvalidAuthMgmt,
            A::PermissionNotGiven,
            A::RoleNotGranted,
            A::PermissionNotGranted,
            A::KeyNotFound,
            A::LeaseNotFound,
            A::LeaseExists,
            A::LeaseTtlTooLarge,
            A::Compacted,
            A::FutureRevision,
        ];
        let node = [
            N::NoLeader,
            N::Timeout,
            N::WaitTimeout,
            N::Stopped,
            N::TooManyRequests,
            N::TooLarge,
            N::NotLeader,
            N::NotDefragmented,
            N::TransferTimeout,
            N::Hindered(ProposalRejection::OlderMembers),
        ];
        let password = [P::TooLong, P::TooManyRequests, P::Timeout];
        let queue = [Q::SessionExpired, Q::NotLeader, Q::NoLeader];
        let mut all: Vec<ApiError> = requests.map(ApiError::from).into();
        all.extend(refused.map(ApiError::from));
        all.extend(node.map(ApiError::from));
        all.extend(password.map(ApiError::from));
        all.extend(queue.map(ApiError::from));
        all.extend([ApiError::LoginContended, ApiError::VerifyOnly]);
        all
    }

    #[test]
    fn client_visible_errors_have_etcd_codes_and_texts() {
        let mut table = String::from("\n");
        for error in client_visible_errors() {
            assert!(!error.is_internal(), "{error:?}");
            let status = status(&error, "r1");
            let code = i32::from(status.code());
            table += &format!("{error:?} → {code} {}\n", status.message());
        }
        assert_eq!(table, GOLDEN);
    }

    #[test]
    fn internal_error_hides_its_cause_from_the_client() {
        let at = KvRevision { main: 7, sub: 0 };
        let faults: [ApiError; 2] = [
            KvValueReadError {
                at,
                cause: "torn page".to_owned(),
            }
            .into(),
            PasswordHashingError::Worker("no entropy".to_owned()).into(),
        ];
        for error in faults {
            let status = status(&error, "r1");
            assert_eq!(
                (status.code() as i32, status.message()),
                (13, "etcdserver: internal error, request r1")
            );
            assert!(error.is_internal());
        }
    }
}
