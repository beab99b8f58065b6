//! Why a call was not answered as asked. Every reason of the layers below arrives here as it is; `grpc/status.rs`
//! turns it into what the client sees.

use crate::credential::login::LoginError;
use crate::credential::passwords::PasswordError;
use crate::node::NodeError;
use crate::state::{ApplyError, ReadError, ValueError};
use crate::wire::request::Malformed;

/// A request that no member would accept, whoever sends it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum RequestError {
    /// An empty key.
    #[error("key is not provided")]
    EmptyKey,
    /// `ignore_value` together with a value.
    #[error("value is provided")]
    ValueProvided,
    /// `ignore_lease` together with a lease.
    #[error("lease is provided")]
    LeaseProvided,
    /// An unknown sort order or target.
    #[error("invalid sort option")]
    InvalidSortOption,
    /// An unknown comparison. Etcd lets it succeed whatever is stored; a typing error must not open a transaction.
    #[error("invalid compare option")]
    InvalidCompareOption,
    /// More operations in one transaction than `--max-txn-ops`.
    #[error("too many operations in txn request")]
    TooManyOps,
    /// A key that one branch of a transaction changes twice.
    #[error("duplicate key given in txn request")]
    DuplicateKey,
    /// No peer URL, or one that is none.
    #[error("given member URLs are invalid")]
    BadMemberUrls,
    /// An operation of a transaction without content. Etcd calls that a key not found.
    #[error("key not found")]
    EmptyOp,
    /// Leadership for somebody who cannot lead.
    #[error("bad leader transferee")]
    BadTransferee,
    /// A downgrade to what is no version.
    #[error("wrong downgrade target version format")]
    NotAVersion,
    /// A downgrade, which no version allows.
    #[error("invalid downgrade target version")]
    NoLowerVersion,
    /// The end of a downgrade that nobody began.
    #[error("no inflight downgrade job")]
    NoDowngrade,
    /// Something to do that has no meaning.
    #[error("unknown method")]
    UnknownMethod,
    /// An answer in parts that is to be sorted.
    #[error("an answer in parts cannot be sorted")]
    StreamSorted,
    /// An answer in parts that is to be filtered.
    #[error("an answer in parts cannot be filtered")]
    StreamFiltered,
    /// A leader who does not say of what.
    #[error("\"leader\" field must be provided")]
    NoLeaderKey,
}

/// Why there was no turn in a lock or an election.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum QueueError {
    /// The key of whoever waited is gone, with its lease or without.
    #[error("session is expired")]
    SessionExpired,
    /// Somebody else leads, or nobody.
    #[error("not leader")]
    NotLeader,
    /// Nobody leads.
    #[error("no leader")]
    NoLeader,
}

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ApiError {
    /// The request makes no sense.
    #[error(transparent)]
    Request(#[from] RequestError),
    /// The request was refused.
    #[error(transparent)]
    Refused(#[from] ApplyError),
    /// There was no turn.
    #[error(transparent)]
    Queue(#[from] QueueError),
    /// The cluster did not answer.
    #[error(transparent)]
    Node(#[from] NodeError),
    /// A password was neither hashed nor compared.
    #[error(transparent)]
    Password(#[from] PasswordError),
    /// A call that no learner answers.
    #[error("rpc not supported for learner")]
    Learner,
    /// The member installed a snapshot with auth changes under an open watch. Clients resume it, which checks the permission again.
    #[error("watch interrupted by a snapshot with auth changes; open it again")]
    WatchInterrupted,
    /// A login at a member that verifies signed tokens and cannot sign one.
    #[error("token signing attempted with verify-only key")]
    VerifyOnly,
    /// A login found its user changed each time it looked.
    #[error("the password changed during every comparison")]
    LoginContended,
    /// The store failed.
    #[error(transparent)]
    Value(#[from] ValueError),
}

impl ApiError {
    /// Whether the error is ours, and so belongs into the log with its cause: the client can do nothing about it.
    pub(in crate::api) fn is_fault(&self) -> bool {
        matches!(
            self,
            ApiError::Password(PasswordError::Worker(_)) | ApiError::Value(_)
        )
    }
}

impl From<ReadError> for ApiError {
    fn from(error: ReadError) -> ApiError {
        match error {
            ReadError::Refused(refused) => ApiError::Refused(refused),
            ReadError::Value(error) => ApiError::Value(error),
        }
    }
}

impl From<LoginError> for ApiError {
    fn from(error: LoginError) -> ApiError {
        match error {
            LoginError::Refused(refused) => ApiError::Refused(refused),
            LoginError::Node(error) => ApiError::Node(error),
            LoginError::Password(error) => ApiError::Password(error),
            LoginError::Contended => ApiError::LoginContended,
            LoginError::VerifyOnly => ApiError::VerifyOnly,
        }
    }
}

/// Validation refuses these first; should it miss one, the client still gets the right answer.
impl From<Malformed> for ApiError {
    fn from(error: Malformed) -> ApiError {
        ApiError::Request(match error {
            Malformed::SortOption => RequestError::InvalidSortOption,
            Malformed::CompareResult(_) | Malformed::CompareTarget(_) => {
                RequestError::InvalidCompareOption
            }
        })
    }
}
