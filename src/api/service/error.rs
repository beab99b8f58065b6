//! Errors of API calls. Errors from lower layers are wrapped unchanged, and `grpc/status.rs` converts them to what the
//! client sees.

use crate::credential::login::LoginError;
use crate::credential::passwords::PasswordHashingError;
use crate::node::NodeError;
use crate::state::{ApplyError, KvReadRejectionOrFailure, KvValueReadError};
use crate::wire::request::MalformedRequest;

/// Reason why a request is malformed. These errors depend only on the request's contents, so every member rejects such
/// a request from any caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RequestError {
    #[error("key is not provided")]
    EmptyKey,
    /// A put sets `ignore_value` and also has a value.
    #[error("value is provided")]
    ValueProvided,
    /// A put sets `ignore_lease` and also has a lease.
    #[error("lease is provided")]
    LeaseProvided,
    /// The sort order or sort target is unknown.
    #[error("invalid sort option")]
    InvalidSortOption,
    /// A compare condition of a transaction has an unknown `result` or `target`. etcd treats such a condition as true.
    /// Gatehouse rejects it, so that a typo cannot trigger the transaction's success branch.
    #[error("invalid compare option")]
    InvalidCompareOption,
    /// A transaction has more operations than `--max-txn-ops` allows, or is nested too deeply.
    #[error("too many operations in txn request")]
    TooManyOps,
    /// One branch of a transaction changes the same key twice.
    #[error("duplicate key given in txn request")]
    DuplicateKey,
    /// The list of peer URLs is empty or contains an invalid URL.
    #[error("given member URLs are invalid")]
    BadMemberUrls,
    /// A transaction contains an empty operation. etcd reports this as "key not found".
    #[error("key not found")]
    EmptyOp,
    /// The target of a leadership transfer is not a voting member.
    #[error("bad leader transferee")]
    BadTransferee,
    /// The target of a downgrade is not a valid version string.
    #[error("wrong downgrade target version format")]
    NotAVersion,
    /// The request asks for a downgrade to a well-formed version, but Gatehouse does not support downgrades.
    #[error("invalid downgrade target version")]
    NoLowerVersion,
    /// The request cancels a downgrade, but none is in progress.
    #[error("no inflight downgrade job")]
    NoDowngrade,
    /// A Downgrade request has an unknown `action`.
    #[error("unknown method")]
    UnknownMethod,
    /// A `RangeStream` request asks for an order other than ascending by key.
    #[error("RangeStream does not support custom sort orders")]
    StreamSorted,
    /// A `RangeStream` request has a revision filter.
    #[error("RangeStream does not support revision filters")]
    StreamFiltered,
    /// An election request lacks the `leader` field.
    #[error("\"leader\" field must be provided")]
    NoLeaderKey,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum LockOrElectionError {
    /// The client has lost its position in the queue for a lock or an election, because its key in that queue was
    /// deleted. Either the key was deleted directly, or its lease ended.
    #[error("session is expired")]
    SessionExpired,
    /// The caller is not the current leader of an election of etcd's Election service. This has nothing to do with raft
    /// leadership.
    #[error("not leader")]
    NotLeader,
    /// An election of etcd's Election service currently has no leader. This has nothing to do with raft leadership.
    #[error("no leader")]
    NoLeader,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ApiError {
    #[error(transparent)]
    Request(#[from] RequestError),
    /// The state machine rejected the request.
    #[error(transparent)]
    Refused(#[from] ApplyError),
    /// A call to etcd's Lock service or Election service failed.
    #[error(transparent)]
    Queue(#[from] LockOrElectionError),
    /// The raft node could not complete the request, for example because of a timeout or a missing leader.
    #[error(transparent)]
    Node(#[from] NodeError),
    /// Hashing or verifying a password failed.
    #[error(transparent)]
    Password(#[from] PasswordHashingError),
    /// The keys and values of the response would exceed the limit for one response, or the memory for all.
    #[error(
        "the response would exceed 2 GiB or the memory for responses (--response-memory-bytes)"
    )]
    ResponseTooLarge,
    /// Other responses have the memory that this one needs.
    #[error("the memory for responses (--response-memory-bytes) is in use")]
    NoResponseMemory,
    /// The write was applied, but its response has grown beyond a limit since it was measured.
    #[error("the response of an applied write is too large")]
    AppliedResponseTooLarge,
    /// The users and roles have reached their limit.
    #[error("the users and roles have reached their limit")]
    NoAuthSpace,
    /// The member cannot tell whether a backup would have every acknowledged write.
    #[error("a backup needs a quorum")]
    BackupWithoutQuorum,
    /// This member is a learner, and learners do not serve this RPC.
    #[error("rpc not supported for learner")]
    Learner,
    /// The watch was interrupted because the member installed a raft snapshot that contains auth changes. The member
    /// did not see those changes one by one, so it cannot tell whether the client lost its permission in between. The
    /// client is expected to open a new watch, for which the permission is checked again.
    #[error("watch interrupted by a snapshot with auth changes; open it again")]
    WatchInterrupted,
    /// Like [`ApiError::WatchInterrupted`], for a RangeStream or a backup.
    #[error("stream interrupted by a snapshot with auth changes; repeat the call")]
    StreamInterrupted,
    /// Auth was enabled while an anonymous watch stream was open. The client is expected to log in and to open the
    /// watch again.
    #[error("authentication was enabled; log in and open the watch again")]
    WatchNeedsLogin,
    /// A password change, or switching auth off and on, has invalidated the token of a watch stream. The client is
    /// expected to log in and to open the watch again.
    #[error("the watch's token is no longer valid; open it again with a new token")]
    WatchTokenInvalidated,
    /// The member no longer trusts the key that signed the JWT of a watch stream. The client is expected to open the
    /// watch again with a new token.
    #[error("the key that signed the watch's token was removed; open it again with a new token")]
    WatchKeyRemoved,
    /// The identity provider's token with which a watch stream was opened has expired. The client is expected to open
    /// the watch again with a new token.
    #[error("the watch's token has expired; open it again with a new token")]
    WatchTokenExpired,
    /// A login reached a member that can verify JWTs but has no key to sign them.
    #[error("token signing attempted with verify-only key")]
    VerifyOnly,
    /// A login failed because the user's password kept changing. The member verified the password several times, and
    /// each time the password was changed concurrently.
    #[error("login gave up because the user's password changed during every attempt to verify it")]
    LoginContended,
    /// Reading a value from the store failed.
    #[error(transparent)]
    Value(#[from] KvValueReadError),
}

impl ApiError {
    /// Whether the member could not catch up with the cluster.
    pub(in crate::api) fn is_unavailable(&self) -> bool {
        use NodeError::{NoLeader, Stopped, Timeout, WaitTimeout};
        matches!(
            self,
            ApiError::Node(NoLeader | Stopped | Timeout | WaitTimeout)
        )
    }

    /// Whether this is an internal server error. The client cannot act on such an error, so it is logged with its
    /// cause.
    pub(in crate::api) fn is_internal(&self) -> bool {
        matches!(
            self,
            ApiError::Password(PasswordHashingError::Worker(_)) | ApiError::Value(_)
        )
    }
}

impl From<KvReadRejectionOrFailure> for ApiError {
    fn from(error: KvReadRejectionOrFailure) -> ApiError {
        match error {
            KvReadRejectionOrFailure::Refused(refused) => ApiError::Refused(refused),
            KvReadRejectionOrFailure::Value(error) => ApiError::Value(error),
        }
    }
}

impl From<LoginError> for ApiError {
    fn from(error: LoginError) -> ApiError {
        match error {
            LoginError::Refused(refused) => ApiError::Refused(refused),
            LoginError::Node(error) => ApiError::Node(error),
            LoginError::Password(error) => ApiError::Password(error),
            LoginError::PasswordKeptChanging => ApiError::LoginContended,
            LoginError::VerifyOnly => ApiError::VerifyOnly,
        }
    }
}

/// Converts a `MalformedRequest` to the error that request validation returns for the same defect. Validation normally
/// rejects such a request first, so this is only a fallback.
impl From<MalformedRequest> for ApiError {
    fn from(error: MalformedRequest) -> ApiError {
        ApiError::Request(match error {
            MalformedRequest::SortOption => RequestError::InvalidSortOption,
            MalformedRequest::CompareResult(_) | MalformedRequest::CompareTarget(_) => {
                RequestError::InvalidCompareOption
            }
        })
    }
}
