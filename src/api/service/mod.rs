//! etcd's RPCs, independent of any transport. Each takes a [`call::CallContext`] and a request, and returns a response or an
//! [`error::ApiError`]. A request is validated and its caller is identified. The request is then either proposed to
//! raft or answered from a read view, which is the member's immutable state at one applied index.

mod admission;
mod audit;
mod auth;
pub(super) mod call;
mod cluster;
pub(super) mod error;
pub(super) mod health;
pub(super) mod identity;
pub(super) mod keep_alive;
mod kv;
mod lease;
mod maintenance;
mod metrics;
mod planted_bugs;
mod planted_identity_slot;
mod queue;
mod range_stream;
pub(super) mod startup;
mod token_validity;
pub(super) mod v2;
mod validate;
pub(super) mod watch;

use crate::audit::{AuditLog, AuditedRequestResources};
use crate::credential::jwt::Jwt;
use crate::credential::passwords::PasswordHasher;
use crate::metrics::{HealthCheckMetrics, RpcMetrics};
use crate::node::{Node, ReadView};
use crate::observer::ObservedEvent;
use crate::pb::etcdserverpb as pb;
use crate::platform::{BackgroundPool, Clock, TrafficCounters, WatchChannelReceiver};
use crate::state::{ApplyError, ApplyResponse, Caller, Command, Op};
use crate::window::{self, ServerDelayPoint};
use call::{CallContext, CallFailure, CallMetadata};
use error::ApiError;
use planted_identity_slot::SharedCallerForPlantedBugs;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// Maximum number of calls that may wait at the same time for this member to apply the login that issued their token.
///
/// A simple token contains the raft log index of its login. A client can forge a high index to make its calls wait, so
/// the number of waiting calls must be bounded. The limit is far above what a lagging member of a healthy cluster
/// needs.
pub(super) const TOKEN_WAITERS_MAX: usize = 1024;

/// Maximum number of backups (Snapshot RPCs) that a member sends at the same time. The limit exists because a backup
/// keeps old data alive: while it runs, the store cannot reuse the space of data that has changed since the backup
/// began.
const BACKUPS_MAX: usize = 3;

/// Maximum number of lease renewals in flight across all keep-alive streams. Further renewals wait, which leaves
/// capacity for the member's other proposals.
const RENEWALS_PER_MEMBER_MAX: usize = 4096;

/// The components that a member needs to verify credentials: a password hasher, the JWT keys and a clock.
pub(crate) struct CredentialVerifiers {
    pub(crate) passwords: PasswordHasher,
    pub(crate) jwt: Option<Jwt>,
    pub(crate) clock: Clock,
}

/// Settings and shared handles that the API needs to export metrics, to report its health, to audit calls, and to
/// notice a shutdown.
pub(super) struct MonitoringOptions {
    /// Whether the metrics include histograms of call durations.
    pub(super) record_call_durations: bool,
    /// Byte counters for the connections of gRPC clients.
    pub(super) traffic: Arc<TrafficCounters>,
    /// Whether the gRPC health service reports `NOT_SERVING` during defragmentation.
    pub(super) not_serving_during_defrag: bool,
    /// Becomes true when the member begins to shut down.
    pub(super) closing: WatchChannelReceiver<bool>,
    pub(super) audit: AuditLog,
}

/// A member's implementation of etcd's API, with the state that all calls share.
pub(super) struct Api {
    node: Node,
    passwords: PasswordHasher,
    /// JWT signer and verifier, if the member uses JWTs instead of simple tokens.
    jwt: Option<Jwt>,
    clock: Clock,
    /// Limits how many calls may wait for this member to apply the login that issued their auth token. Each waiting
    /// call holds one permit.
    token_waiters: Semaphore,
    /// Limits how many lease renewals are in flight across all keep-alive streams. Each renewal holds one permit.
    renewals: Semaphore,
    /// Limits how many backups (Snapshot RPCs) this member sends at the same time. Each backup holds one permit.
    backups: Arc<Semaphore>,
    /// Thread pool that reads the data for backups from the store in the background.
    background: Arc<BackgroundPool>,
    /// Start time of the member, in nanoseconds since the Unix epoch.
    started: i64,
    /// Whether auth was enabled when the member started. Used only by a planted bug.
    planted_auth_enabled_at_start: bool,
    /// Metrics of all gRPC calls.
    calls: Arc<RpcMetrics>,
    health_checks: HealthCheckMetrics,
    /// Whether membership changes are allowed even if they may cost the cluster its quorum
    /// (`--strict-reconfig-check=false`).
    skips_reconfig_check: bool,
    traffic: Arc<TrafficCounters>,
    not_serving_during_defrag: bool,
    /// Becomes true when the member begins to shut down. Long-lived calls, such as watches, then end.
    closing: WatchChannelReceiver<bool>,
    audit: AuditLog,
    /// Storage for one caller identity, shared by all calls. It is used only by the variants of the planted bug
    /// `shared-identity-slot`, which make a call run as the wrong user.
    planted_identity_slot: SharedCallerForPlantedBugs,
}

impl Api {
    pub(super) fn new(
        node: Node,
        credentials: CredentialVerifiers,
        monitoring: MonitoringOptions,
    ) -> Api {
        Api {
            planted_auth_enabled_at_start: node.view().state.auth_enabled(),
            node,
            passwords: credentials.passwords,
            jwt: credentials.jwt,
            calls: Arc::new(RpcMetrics::new(
                credentials.clock.clone(),
                monitoring.record_call_durations,
            )),
            started: credentials.clock.unix_nanos(),
            clock: credentials.clock,
            token_waiters: Semaphore::new(TOKEN_WAITERS_MAX),
            renewals: Semaphore::new(RENEWALS_PER_MEMBER_MAX),
            backups: Arc::new(Semaphore::new(BACKUPS_MAX)),
            background: Arc::default(),
            health_checks: HealthCheckMetrics::default(),
            skips_reconfig_check: false,
            traffic: monitoring.traffic,
            not_serving_during_defrag: monitoring.not_serving_during_defrag,
            closing: monitoring.closing,
            audit: monitoring.audit,
            planted_identity_slot: SharedCallerForPlantedBugs::default(),
        }
    }

    /// Whether the CN of a client certificate identifies the caller. This is the case if `--client-cert-auth` is set
    /// and auth is enabled.
    pub(super) fn uses_certificate_identity(&self) -> bool {
        self.node.config().certificate_names && self.node.view().state.auth_enabled()
    }

    /// Maximum size of a request, in bytes.
    pub(super) fn request_bytes_max(&self) -> usize {
        self.node.config().max_request_bytes
    }

    /// Returns the metrics of gRPC calls.
    pub(super) fn calls(&self) -> &Arc<RpcMetrics> {
        &self.calls
    }

    /// Creates the context for a new call of `rpc`. The call's request timeout starts now.
    pub(super) fn begin(&self, rpc: &'static str, metadata: CallMetadata) -> CallContext {
        let timeout = self.node.config().request_timeout();
        let call = CallContext::begin(rpc, metadata, timeout, &self.audit);
        self.report_received(call.id());
        call
    }

    /// Logs the outcome of a call. If the call failed, returns the error together with the call's request id.
    pub(super) fn finish<R>(
        &self,
        call: &CallContext,
        result: Result<R, ApiError>,
    ) -> Result<R, CallFailure> {
        if let Err(error) = &result {
            self.warn_about_inactive_role(call, error);
        }
        self.audit_end(call.audit(), result.as_ref().err());
        call.finish(result, || self.node.next_request_id())
    }

    /// Proposes `op` on behalf of the caller and waits until this member has applied it.
    async fn write(
        &self,
        call: &CallContext,
        op: Op,
    ) -> Result<(pb::ResponseHeader, ApplyResponse), ApiError> {
        // The record of a lock call names the lock, even if the call ends while the member grants a lease for it.
        if !(call.is_composite() && matches!(op, Op::LeaseGrant(_))) {
            call.audit().describe(|| AuditedRequestResources::of(&op));
        }
        // Without planted bugs, the two `planted_` steps just return the current view and `resolved.caller`.
        let view = self.planted_read_index_before_write(call, &op).await?;
        let resolved = self.resolve(call, view).await?;
        let view = Arc::clone(&resolved.view);
        let caller = self.planted_check_write_early(resolved, &op)?;
        // An invalid token is ignored while auth is disabled. This member may lag, however, and auth may be enabled by
        // the time the entry is applied.
        let token_was_ignored = caller == Caller::ANONYMOUS
            && call.token().is_some()
            && !adds_user_with_empty_name(&op);
        self.check_space(call, &view, &caller, &op).await?;
        let lacks_identity = lacks_identity(&view, &caller, &op);
        drop(view);
        if lacks_identity {
            self.reject_anonymous(call, &op).await?;
        }
        window::pass(
            ServerDelayPoint::TokenResolvedToProposed,
            self.node.member_id(),
        )
        .await;
        let request_id = self.node.next_request_id();
        self.report_proposed(call, request_id, &op);
        call.audit().proposing();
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
        outcome.note_in(call.audit());
        let header = self.header(outcome.revision, outcome.term);
        match outcome.result {
            // Report that the token is invalid. Otherwise the client would never log in again.
            Err(ApplyError::UserEmpty) if token_was_ignored => {
                Err(ApplyError::InvalidAuthToken.into())
            }
            result => Ok((header, result?)),
        }
    }

    /// Rejects an anonymous write without a log entry, so that a client without a user cannot load the log. The
    /// rejection is linearizable like a read. The write may go on if authentication has been disabled by then.
    async fn reject_anonymous(&self, call: &CallContext, op: &Op) -> Result<(), ApiError> {
        let view = self.node.linearizable_view(call.deadline()).await?;
        if lacks_identity(&view, &Caller::ANONYMOUS, op) {
            call.audit().decided_in(&view.state);
            return Err(ApplyError::UserEmpty.into());
        }
        Ok(())
    }

    /// Notifies the observer (the simulator's event hook) that a log entry is being proposed for `call`.
    fn report_proposed(&self, call: &CallContext, request_id: u64, op: &Op) {
        let call_id = call.id();
        self.node.observer().observe(if call.is_composite() {
            ObservedEvent::Step {
                call: call_id,
                request_id,
                op,
            }
        } else {
            ObservedEvent::Proposed {
                call: call_id,
                request_id,
            }
        });
    }

    fn view_header(&self, view: &ReadView) -> pb::ResponseHeader {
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

/// Whether `view` denies `op` because `caller` is anonymous.
fn lacks_identity(view: &ReadView, caller: &Caller, op: &Op) -> bool {
    *caller == Caller::ANONYMOUS
        && view.state.auth_enabled()
        && view.state.permit(caller, op) == Err(ApplyError::UserEmpty)
}

/// Whether `op` adds a user with an empty name. Such an operation fails with `UserEmpty` for any caller.
fn adds_user_with_empty_name(op: &Op) -> bool {
    matches!(op, Op::UserAdd(user) if user.name.as_str().is_empty())
}
