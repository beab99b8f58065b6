//! etcd's RPCs, independent of any transport. Each takes a [`call::Call`] and a request, and returns a response or an
//! [`error::ApiError`]. A request is validated, its caller is resolved, and it is then either proposed to raft or
//! answered from a view.

mod auth;
pub(super) mod call;
mod cluster;
mod decided_early;
pub(super) mod error;
pub(super) mod health;
pub(super) mod identity;
mod identity_slot;
pub(super) mod keep_alive;
mod kv;
mod leader;
mod lease;
mod maintenance;
mod metrics;
mod queue;
mod range_parts;
pub(super) mod startup;
pub(super) mod v2;
mod validate;
pub(super) mod watch;

use crate::credential::jwt::Jwt;
use crate::credential::passwords::Passwords;
use crate::metrics::{Calls, HealthChecks};
use crate::node::{Node, View};
use crate::observer::Observed;
use crate::pb::etcdserverpb as pb;
use crate::platform::{Background, Clock, Traffic, Watched};
use crate::state::{ApplyError, Caller, Command, Op, Response};
use crate::window::{self, Window};
use call::{Call, Failure, Presented};
use error::ApiError;
use identity_slot::IdentitySlot;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Maximum number of calls that may wait at once for this member to apply their token's login. The client controls the
/// log index in a token, so waiting must be bounded. The limit is far above what a lagging member of a healthy cluster
/// needs.
pub(super) const TOKEN_WAITERS_MAX: usize = 1024;

/// Maximum number of concurrent backups. Each one prevents the store from reusing the space of data that changed after
/// the backup began.
const BACKUPS_MAX: usize = 3;

/// Maximum number of lease renewals in flight across all keep-alive streams. Further renewals wait, which leaves
/// capacity for the member's other proposals.
const RENEWALS_PER_MEMBER_MAX: usize = 4096;

/// The components that a member uses to verify credentials: password hashing, JWT keys and a clock.
pub(crate) struct Credentials {
    pub(crate) passwords: Passwords,
    pub(crate) jwt: Option<Jwt>,
    pub(crate) clock: Clock,
}

/// Settings and shared handles for metrics, health reporting and shutdown.
pub(super) struct Telling {
    /// Whether the metrics include histograms of call durations.
    pub(super) times_calls: bool,
    /// Byte counters for the connections of gRPC clients.
    pub(super) traffic: Arc<Traffic>,
    /// Whether the gRPC health service reports `NOT_SERVING` during defragmentation.
    pub(super) yields_to_defragment: bool,
    /// Becomes true when the member begins to shut down.
    pub(super) closing: Watched<bool>,
}

/// A member's implementation of etcd's API, with the state that all calls share.
pub(super) struct Api {
    node: Node,
    passwords: Passwords,
    /// JWT signer and verifier, if the member uses JWTs instead of simple tokens.
    jwt: Option<Jwt>,
    clock: Clock,
    /// Limits the calls that wait for this member to apply their token's login. Each holds one permit.
    token_waiters: Semaphore,
    /// Limits the lease renewals that keep-alive streams have in flight. Each holds one permit.
    renewals: Semaphore,
    /// Limits the backups that are being sent. Each holds one permit.
    backups: Arc<Semaphore>,
    /// Background worker that reads backups from the store.
    background: Arc<Background>,
    /// Start time of the member, in nanoseconds since the Unix epoch.
    started: i64,
    /// Whether auth was enabled when the member started. Used only by a planted bug.
    auth_at_start: bool,
    /// Metrics of all gRPC calls.
    calls: Arc<Calls>,
    health_checks: HealthChecks,
    traffic: Arc<Traffic>,
    yields_to_defragment: bool,
    /// Becomes true when the member begins to shut down. Long-lived calls, such as watches, then end.
    closing: Watched<bool>,
    /// Caller identity that is shared between calls. Used only by planted bugs.
    identity_slot: IdentitySlot,
}

impl Api {
    pub(super) fn new(node: Node, credentials: Credentials, telling: Telling) -> Api {
        Api {
            auth_at_start: node.view().state.auth_enabled(),
            node,
            passwords: credentials.passwords,
            jwt: credentials.jwt,
            calls: Arc::new(Calls::new(credentials.clock.clone(), telling.times_calls)),
            started: credentials.clock.unix_nanos(),
            clock: credentials.clock,
            token_waiters: Semaphore::new(TOKEN_WAITERS_MAX),
            renewals: Semaphore::new(RENEWALS_PER_MEMBER_MAX),
            backups: Arc::new(Semaphore::new(BACKUPS_MAX)),
            background: Arc::default(),
            health_checks: HealthChecks::default(),
            traffic: telling.traffic,
            yields_to_defragment: telling.yields_to_defragment,
            closing: telling.closing,
            identity_slot: IdentitySlot::default(),
        }
    }

    /// Whether the CN of a client certificate identifies the caller. This requires both `--client-cert-auth` and
    /// enabled auth.
    pub(super) fn takes_certificates(&self) -> bool {
        self.node.config().certificate_names && self.node.view().state.auth_enabled()
    }

    /// Maximum size of a request, in bytes.
    pub(super) fn request_bytes_max(&self) -> usize {
        self.node.config().max_request_bytes
    }

    /// Returns the metrics of gRPC calls.
    pub(super) fn calls(&self) -> &Arc<Calls> {
        &self.calls
    }

    /// Starts a call. Its request timeout runs from this moment.
    pub(super) fn begin(&self, rpc: &'static str, presented: Presented) -> Call {
        Call::begin(rpc, presented, self.node.config().request_timeout())
    }

    /// Logs the outcome of a call and attaches the request id to an error.
    pub(super) fn finish<R>(&self, call: &Call, answer: Result<R, ApiError>) -> Result<R, Failure> {
        call.finish(answer, || self.node.next_request_id())
    }

    /// Proposes `op` on behalf of the caller and waits until this member has applied it.
    async fn write(&self, call: &Call, op: Op) -> Result<(pb::ResponseHeader, Response), ApiError> {
        let view = self.view_for_write(call, &op).await?;
        let resolved = self.resolve(call, view).await?;
        let view = Arc::clone(&resolved.view);
        let caller = self.decide_write(resolved, &op)?;
        // An invalid token is ignored while auth is disabled. This member may lag, however, and auth may be enabled by
        // the time the entry is applied.
        let is_ignored =
            caller == Caller::ANONYMOUS && call.token().is_some() && !names_nobody(&op);
        self.check_space(call, &view, &op).await?;
        drop(view);
        window::pass(Window::TokenResolvedToProposed, self.node.member_id()).await;
        let request_id = self.node.next_request_id();
        self.tell_proposed(call, request_id, &op);
        let outcome = self
            .node
            .propose(
                Command {
                    request_id,
                    caller,
                    op,
                },
                call.deadline(),
            )
            .await?;
        let header = self.header(outcome.revision, outcome.term);
        match outcome.result {
            // Report that the token is invalid. Otherwise the client would never log in again.
            Err(ApplyError::UserEmpty) if is_ignored => Err(ApplyError::InvalidAuthToken.into()),
            result => Ok((header, result?)),
        }
    }

    /// Reports to the observer that an entry is being proposed for `call`.
    fn tell_proposed(&self, call: &Call, request_id: u64, op: &Op) {
        let call_id = call.id();
        self.node.observer().observe(if call.has_steps() {
            Observed::Step {
                call: call_id,
                request_id,
                op,
            }
        } else {
            Observed::Proposed {
                call: call_id,
                request_id,
            }
        });
    }

    fn view_header(&self, view: &View) -> pb::ResponseHeader {
        self.header(view.state.meta().kv_revision, view.term)
    }

    fn header(&self, revision: i64, raft_term: u64) -> pb::ResponseHeader {
        let config = self.node.config();
        pb::ResponseHeader {
            cluster_id: config.cluster_id,
            member_id: config.member_id,
            revision,
            raft_term,
        }
    }
}

/// Whether `op` adds a user with an empty name. Such an operation fails with `UserEmpty` for any caller.
fn names_nobody(op: &Op) -> bool {
    matches!(op, Op::UserAdd(user) if user.name.as_str().is_empty())
}
