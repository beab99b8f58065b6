//! The context of one client call (credentials, request id and deadline) and its log line. Request messages are never
//! logged, because some contain passwords.

use super::error::ApiError;
use super::owner::Owner;
use super::response_budget::ResponseMemory;
use super::token_validity::TokenValidity;
use crate::audit::{AuditLog, CallAuditRecorder, ClientAddressAndProtocol};
use crate::platform::{CommonName, ConnectionId, Delivery};
use crate::state::UserName;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::time::Instant;
use tracing::{debug, error};

/// Maximum length of an `x-request-id`, in bytes. A longer id is ignored, because ids are copied into logs and into the
/// simulator's histories.
const REQUEST_ID_BYTES_MAX: usize = 64;

/// The kind of client that makes a call, as far as its metadata tells. It never affects an access decision.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::api) enum ClientLibrary {
    /// A client that uses grpc-go and, unlike etcd's Go client, reports no API version. etcd's gRPC proxy is one.
    PlainGo,
    /// A client that uses grpc-java, such as jetcd.
    Java,
    Other,
}

/// Credentials and options that a client sends with a call. The type does not implement `Debug`, so that the auth token
/// cannot be logged by accident.
#[derive(Clone)]
pub(in crate::api) struct CallMetadata {
    /// The client's `x-request-id`.
    pub(in crate::api) id: Option<String>,
    pub(in crate::api) token: Option<String>,
    /// The CN of the client's verified certificate.
    pub(in crate::api) certificate: Option<CommonName>,
    pub(in crate::api) has_nameless_certificate: bool,
    /// Whether the client wants the call rejected if this member has no leader.
    pub(in crate::api) needs_leader: bool,
    /// Whether the client reports the API version 3.4 or 3.5.
    pub(in crate::api) is_before_3_6: bool,
    pub(in crate::api) library: ClientLibrary,
    /// Whether the call is an [`ExtraCall`](crate::platform::ExtraCall).
    pub(in crate::api) is_extra: bool,
    /// Time at which the client stops waiting, if it has sent a timeout.
    pub(in crate::api) client_deadline: Option<Instant>,
    pub(in crate::api) origin: ClientAddressAndProtocol,
    pub(in crate::api) connection: ConnectionId,
    pub(in crate::api) delivery: Delivery,
    pub(in crate::api) is_json: bool,
    /// Whether the client can repeat the call at another member: see [`Redirectable`](crate::platform::Redirectable).
    pub(in crate::api) is_redirectable: bool,
    /// Size of the request's message.
    pub(in crate::api) request_bytes: usize,
    /// Keeps the memory of the request reserved.
    pub(in crate::api) memory: Option<Arc<dyn Send + Sync>>,
}

/// Context of one client call, including its RPC name, credentials and deadline. The type does not implement `Debug`,
/// so that the auth token cannot be logged by accident.
#[derive(Clone)]
pub(in crate::api) struct CallContext {
    /// Name of the RPC, such as `Range`.
    rpc: &'static str,
    /// The client's `x-request-id`, or an empty string if it is missing or too long.
    id: String,
    token: Option<String>,
    /// The CN of the client's verified certificate.
    certificate: Option<CommonName>,
    pub(super) has_nameless_certificate: bool,
    /// Whether the client wants the call rejected if this member has no leader.
    needs_leader: bool,
    /// Time at which the call fails with a timeout.
    deadline: Instant,
    pub(super) client_deadline: Option<Instant>,
    pub(in crate::api) is_before_3_6: bool,
    pub(super) library: ClientLibrary,
    pub(super) is_extra: bool,
    /// Name of the user who makes the call, once known. It is kept for the call's log line.
    user: OnceLock<UserName>,
    /// The conditions under which a long-running call may continue. They are set once its JWT has been verified.
    token_validity: OnceLock<TokenValidity>,
    audit: CallAuditRecorder,
    connection: ConnectionId,
    pub(super) request_bytes: usize,
    _memory: Option<Arc<dyn Send + Sync>>,
    pub(super) delivery: Delivery,
    pub(super) is_json: bool,
    /// The reservation of the response. A call with a small response has none.
    pub(in crate::api) response_memory: OnceLock<Arc<ResponseMemory>>,
    /// Set once a log entry of the call has been applied.
    pub(super) applied_write: OnceLock<()>,
}

impl CallContext {
    /// Returns the name of the RPC, such as `Range`.
    pub(super) fn rpc(&self) -> &'static str {
        self.rpc
    }

    /// Returns the client's request id, or an empty string if it sent none.
    pub(in crate::api) fn id(&self) -> &str {
        &self.id
    }

    /// Returns the client's auth token, if it sent one.
    pub(in crate::api) fn token(&self) -> Option<&str> {
        self.token.as_deref()
    }

    /// Returns the CN of the client's certificate, if the client has a verified one.
    pub(in crate::api) fn certificate(&self) -> Option<&str> {
        self.certificate.as_ref().map(|name| name.0.as_str())
    }

    /// Whether the client wants the call rejected if this member has no leader.
    pub(in crate::api) fn needs_leader(&self) -> bool {
        self.needs_leader
    }

    /// Whether this call is a Lock, Unlock, Campaign, Proclaim or Resign RPC. The member implements these RPCs by
    /// making KV and lease requests of its own.
    pub(super) fn is_composite(&self) -> bool {
        matches!(
            self.rpc,
            "Lock" | "Unlock" | "Campaign" | "Proclaim" | "Resign"
        )
    }

    /// Releases the memory for the response of a step of a composite call. The client never gets that response, and the
    /// call may wait for long afterwards.
    pub(super) fn release_step_memory(&self) {
        if let Some(memory) = self.response_memory.get().filter(|_| self.is_composite()) {
            memory.release();
        }
    }

    pub(super) fn set_token_validity(&self, validity: TokenValidity) {
        // A call that is resolved again has the same token.
        let _ = self.token_validity.set(validity);
    }

    /// Returns the conditions under which this call may keep running, or `None` if the call has no verified JWT.
    pub(super) fn token_validity(&self) -> Option<TokenValidity> {
        self.token_validity.get().cloned()
    }

    pub(in crate::api) fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Returns the caller's user name, if the caller has been identified.
    pub(super) fn user_name(&self) -> Option<&UserName> {
        self.user.get()
    }

    pub(super) fn connection(&self) -> ConnectionId {
        self.connection
    }

    /// Returns the client that the call's resources count against. Call it after the caller has been identified.
    pub(super) fn owner(&self) -> Owner {
        Owner::new(self.user.get().cloned(), self.connection)
    }

    pub(in crate::api) fn audit(&self) -> &CallAuditRecorder {
        &self.audit
    }

    /// Remembers the caller's user name, so that it appears in the line that is logged when the call ends.
    pub(in crate::api) fn set_user(&self, user: &UserName) {
        // A call is normally resolved once. If it is resolved again, the first name is good enough for the log.
        let _ = self.user.set(user.clone());
    }
}

/// The error of a failed call, with the request id under which it was logged.
pub(in crate::api) struct CallFailure {
    pub(in crate::api) error: ApiError,
    pub(in crate::api) request_id: String,
}

impl CallContext {
    /// Starts a call whose deadline is `timeout` from now.
    pub(super) fn begin(
        rpc: &'static str,
        metadata: CallMetadata,
        timeout: Duration,
        audit: &AuditLog,
    ) -> CallContext {
        let id = metadata.id.unwrap_or_default();
        CallContext {
            rpc,
            id: if id.len() <= REQUEST_ID_BYTES_MAX {
                id
            } else {
                String::new()
            },
            token: metadata.token,
            certificate: metadata.certificate,
            has_nameless_certificate: metadata.has_nameless_certificate,
            needs_leader: metadata.needs_leader,
            deadline: Instant::now() + timeout,
            client_deadline: metadata.client_deadline,
            is_before_3_6: metadata.is_before_3_6,
            library: metadata.library,
            is_extra: metadata.is_extra,
            connection: metadata.connection,
            request_bytes: metadata.request_bytes,
            _memory: metadata.memory,
            delivery: metadata.delivery,
            is_json: metadata.is_json,
            response_memory: Default::default(),
            applied_write: OnceLock::new(),
            user: OnceLock::new(),
            token_validity: OnceLock::new(),
            audit: audit.begin_call(rpc, metadata.origin),
        }
    }

    pub(super) fn log_success(&self) {
        let user = self.user.get().map(UserName::as_str).unwrap_or_default();
        debug!(rpc = self.rpc, user, request_id = self.id, "call succeeded");
    }

    /// Logs that the call has failed, and attaches the request id to the error.
    ///
    /// An internal error needs a request id so that an operator can find it in the log. If the client sent none,
    /// `generate_id` is called to create one.
    pub(super) fn fail(&self, error: ApiError, generate_id: impl FnOnce() -> u64) -> CallFailure {
        let user = self.user.get().map(UserName::as_str).unwrap_or_default();
        let mut request_id = self.id.clone();
        if error.is_internal() {
            if request_id.is_empty() {
                request_id = generate_id().to_string();
            }
            error!(rpc = self.rpc, user, request_id, %error, "call failed with an internal error");
        } else {
            debug!(rpc = self.rpc, user, request_id, %error, "call rejected");
        }
        CallFailure { error, request_id }
    }
}
