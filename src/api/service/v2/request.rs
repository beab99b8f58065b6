//! Types shared by all v2 requests: credentials, request context, errors and response indexes.

use crate::api::service::error::ApiError;
use crate::audit::CallAuditRecorder;
use crate::credential::passwords::PlainPassword;
use crate::node::ReadView;
use crate::platform::ConnectionId;
use crate::state::UserName;
use crate::state::v2::V2PermissionCheckMode;
use crate::state::v2::V2Rejection;
use tokio::time::Instant;

/// Credentials that a client sends with a v2 request. The type does not implement `Debug`, because it can hold a
/// password.
pub(in crate::api) enum V2Credentials {
    Anonymous,
    /// The client presented a TLS certificate. The field is the common name (CN) of that certificate.
    Certificate(String),
    /// The client sent a user name and a password.
    Password(UserName, PlainPassword),
    /// The client sent an `Authorization` header that cannot be parsed.
    Malformed,
}

/// Context of one v2 request: authorisation mode, credentials, request id and deadline.
pub(in crate::api) struct V2RequestContext {
    /// Selects when the permissions of the request are checked. They are checked either when the request's log entry is
    /// applied, or earlier, by the member that receives the request.
    pub(in crate::api) auth: V2PermissionCheckMode,
    pub(in crate::api) credentials: V2Credentials,
    /// Value of the request's `x-request-id` header, or an empty string if the client sent none.
    pub(in crate::api) id: String,
    pub(in crate::api) connection: ConnectionId,
    /// Time at which the request fails with a timeout.
    pub(in crate::api) deadline: Instant,
    pub(in crate::api) audit: CallAuditRecorder,
}

#[derive(Debug, thiserror::Error)]
pub(in crate::api) enum V2Error {
    /// The v2 state machine rejected the request.
    #[error(transparent)]
    Refused(#[from] V2Rejection),
    /// The request could not be completed, for example because it timed out or because the cluster has no leader.
    #[error(transparent)]
    Failed(ApiError),
    /// The member gave up on a v2 write without executing it. Each attempt was invalidated by a concurrent change to
    /// the user's password or to whether auth is enabled. The change came between verifying the credentials and
    /// applying the write.
    #[error(
        "the write was not executed because the user's password or the auth setting changed during every attempt; send it again"
    )]
    CredentialsKeptChanging,
}

impl<E: Into<ApiError>> From<E> for V2Error {
    fn from(error: E) -> V2Error {
        V2Error::Failed(error.into())
    }
}

/// The v2 index, raft index and raft term that a v2 response reports in its headers.
#[derive(Clone, Copy, Debug)]
pub(in crate::api) struct V2ResponseHeaderValues {
    /// The etcd index of the latest change that the response reflects. The etcd index is the v2 API's counter of
    /// changes.
    pub(in crate::api) index: u64,
    /// Raft log index at which the request was served. For a write, this is the index of its log entry. For a read, it
    /// is the member's applied index.
    pub(in crate::api) raft_index: u64,
    /// Raft term in which the request was served.
    pub(in crate::api) raft_term: u64,
}

impl V2ResponseHeaderValues {
    pub(super) fn of(view: &ReadView) -> V2ResponseHeaderValues {
        V2ResponseHeaderValues {
            index: view.state.v2().index(),
            raft_index: view.applied_index(),
            raft_term: view.term,
        }
    }
}
