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
mod health_probe;
pub(super) mod identity;
pub(super) mod keep_alive;
mod kv;
mod lease;
pub(super) mod limits;
mod maintenance;
mod metrics;
pub(super) mod owner;
mod queue;
mod range_stream;
pub(super) mod response_budget;
mod response_memory;
mod staleness;
pub(super) mod startup;
mod stream_access;
mod token_validity;
pub(super) mod v2;
mod validate;
pub(super) mod watch;

use crate::audit::{AuditLog, AuditedRequestResources};
use crate::credential::jwt::Jwt;
use crate::credential::passwords::PasswordHasher;
use crate::metrics::{HealthCheckMetrics, RpcMetrics};
use crate::node::{Node, NodeError, ProposalRejection, ReadView, WritePermits};
use crate::observer::ObservedEvent;
use crate::pb::etcdserverpb as pb;
use crate::planted::{Bug, planted};
use crate::platform::{
    BackgroundPool, Clock, TrafficCounters, WarningRateLimiter, WatchChannelReceiver,
};
use crate::state::{
    ApplyError, ApplyResponse, Caller, Command, MemberOp, Op, WriteReads, planted_checks_early,
};
use crate::window::{self, ServerDelayPoint};
use call::{CallContext, CallFailure, CallMetadata};
use error::ApiError;
use limits::ClientLimits;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The components that a member needs to verify credentials: a password hasher, the JWT keys and a clock.
pub(crate) struct CredentialVerifiers {
    pub(crate) passwords: PasswordHasher,
    pub(crate) jwt: Option<Jwt>,
    pub(crate) clock: Clock,
}

/// Settings and shared handles that the API needs to export metrics, to report its health, to audit calls, and to
/// notice a shutdown.
pub(super) struct MonitoringOptions {
    pub(super) record_call_durations: bool,
    /// Byte counters for the connections of gRPC clients.
    pub(super) traffic: Arc<TrafficCounters>,
    /// Whether the gRPC health service reports `NOT_SERVING` during defragmentation.
    pub(super) not_serving_during_defrag: bool,
    pub(super) verified: WatchChannelReceiver<bool>,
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
    limits: ClientLimits,
    /// Thread pool that reads the data for backups from the store in the background.
    background: Arc<BackgroundPool>,
    /// Start time of the member, in nanoseconds since the Unix epoch.
    started: i64,
    calls: Arc<RpcMetrics>,
    health_checks: HealthCheckMetrics,
    /// Whether membership changes are allowed even if they may cost the cluster its quorum
    /// (`--strict-reconfig-check=false`).
    skips_reconfig_check: bool,
    max_staleness: Option<Duration>,
    traffic: Arc<TrafficCounters>,
    not_serving_during_defrag: bool,
    /// Becomes true when the corruption check at startup has passed, or at once if it is disabled.
    verified: WatchChannelReceiver<bool>,
    /// Becomes true when the member begins to shut down. Long-lived calls, such as watches, then end.
    closing: WatchChannelReceiver<bool>,
    audit: AuditLog,
    denial_warnings: WarningRateLimiter,
    failed_resumptions: watch::FailedResumptions,
}

impl Api {
    pub(super) fn new(
        node: Node,
        credentials: CredentialVerifiers,
        monitoring: MonitoringOptions,
        response_memory_bytes: Option<usize>,
    ) -> Api {
        let api = Api {
            limits: ClientLimits::new(node.config().max_request_bytes, response_memory_bytes),
            node,
            passwords: credentials.passwords,
            jwt: credentials.jwt,
            calls: Arc::new(RpcMetrics::new(
                credentials.clock.clone(),
                monitoring.record_call_durations,
            )),
            started: credentials.clock.unix_nanos(),
            clock: credentials.clock,
            background: Arc::default(),
            health_checks: HealthCheckMetrics::default(),
            skips_reconfig_check: false,
            max_staleness: None,
            traffic: monitoring.traffic,
            not_serving_during_defrag: monitoring.not_serving_during_defrag,
            verified: monitoring.verified,
            closing: monitoring.closing,
            audit: monitoring.audit,
            denial_warnings: WarningRateLimiter::default(),
            failed_resumptions: watch::FailedResumptions::default(),
        };
        if cfg!(simulated) {
            api.node.observer().node_started(&api.node);
            let (calls, first_in_use) = (Arc::clone(&api.calls), api.limits.first_in_use());
            api.node.observer().api_started(Box::new(move || {
                let has_calls =
                    calls.started().sum::<u64>() != calls.handled().flatten().sum::<u64>();
                has_calls
                    .then_some("the calls in progress")
                    .or_else(&first_in_use)
            }));
        }
        api
    }

    pub(super) fn with_max_staleness(self, max_staleness: Option<Duration>) -> Api {
        Api {
            max_staleness,
            ..self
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

    pub(super) fn calls(&self) -> &Arc<RpcMetrics> {
        &self.calls
    }

    /// Creates the context for a new call of `rpc`. The call's request timeout starts now.
    pub(super) fn begin(&self, rpc: &'static str, metadata: CallMetadata) -> CallContext {
        let mut timeout = self.node.config().request_timeout();
        if metadata.is_redirectable && !self.has_leader() {
            timeout = Duration::ZERO;
        }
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
        let response = result.map_err(|error| self.fail(call, error))?;
        self.audit_end(call.audit(), None);
        call.log_success();
        Ok(response)
    }

    /// The part of [`Api::finish`] that is compiled only once, and not for each type of response.
    fn fail(&self, call: &CallContext, error: ApiError) -> CallFailure {
        self.warn_about_inactive_role(call, &error);
        self.warn_about_unknown_certificate(call, &error);
        self.audit_end(call.audit(), Some(&error));
        call.fail(error, || self.node.next_request_id())
    }

    /// Logs why a call of `user` was denied. A client can repeat the call at will, so the rate is limited.
    fn warn_about_denial(&self, rpc: &str, user: &str, reason: &str) {
        let key = format!("{user} {reason}");
        if let Some(suppressed) = self.denial_warnings.admit(key, Instant::now()) {
            tracing::warn!(rpc, user, suppressed, "call denied: {reason}");
        }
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
        if planted(Bug::CheckAtApiLayerA) && planted_checks_early(&op) {
            self.node.barrier(call.deadline()).await?;
        }
        let resolved = self.resolve(call, self.node.view()).await?;
        let (caller, view) = (resolved.caller, resolved.view);
        let op = match op {
            Op::Compact(revision) => Op::Compact(view.state.compaction_target(revision)),
            op => op,
        };
        if planted_checks_early(&op) {
            view.state.permit(&caller, &op)?;
        }
        // An invalid token is ignored while auth is disabled. This member may lag, however, and auth may be enabled by
        // the time the entry is applied.
        let token_was_ignored = caller == Caller::ANONYMOUS
            && call.token().is_some()
            && !adds_user_with_empty_name(&op);
        let is_denied = early_denial(&view, &caller, &op).is_some();
        let mut cost = call.request_bytes;
        if let Some(reads) = WriteReads::of(&op) {
            let loaded = self.reserve_write_response((call, &view), (&caller, &op), reads);
            cost = cost.saturating_add(Box::pin(loaded).await?);
        }
        drop(view);
        if self.exceeds_quota(&op) {
            // Boxed, so that it does not enlarge the future of every write.
            Box::pin(self.check_space(call, &caller, &op)).await?;
        }
        if is_denied {
            self.deny_early(call, &caller, &op).await?;
        }
        let permits = self.admit_op(call, &caller, &op, cost).await?;
        // The proposal releases its permits before the next grant can see its effect.
        let _room = permits.as_ref().map(|(room, _)| room.clone());
        window::pass_in_call(
            ServerDelayPoint::TokenResolvedToProposed,
            self.node.member_id(),
            call.id(),
        )
        .await;
        let request_id = self.node.next_request_id();
        self.report_proposed(call, request_id, &op);
        call.audit().proposing();
        let command = Command {
            request_id,
            caller,
            op,
        };
        let proposed = self
            .node
            .propose_holding(permits, &command, call.deadline());
        let outcome = match proposed.await {
            // Concurrent writes have taken the space. The check raises the alarm.
            Err(error @ NodeError::Hindered(ProposalRejection::NoSpace)) => {
                Box::pin(self.check_space(call, &command.caller, &command.op)).await?;
                return Err(error.into());
            }
            outcome => outcome?,
        };
        outcome.note_in(call.audit());
        call.applied_write.get_or_init(|| ());
        call.release_step_memory();
        let header = self.header(outcome.revision, outcome.term);
        match outcome.result {
            // Report that the token is invalid. Otherwise the client would never log in again.
            Err(ApplyError::UserEmpty) if token_was_ignored => {
                Err(ApplyError::InvalidAuthToken.into())
            }
            result => Ok((header, result?)),
        }
    }

    /// Waits until the limits on writes have room for `op`, which has the `cost` in bytes, and checks the size of users and roles.
    async fn admit_op(
        &self,
        call: &CallContext,
        caller: &Caller,
        op: &Op,
        cost: usize,
    ) -> Result<Option<WritePermits>, ApiError> {
        // Renewals have limits of their own. A rejection would end the stream, with all its leases.
        if let Op::LeaseRenew(_) = op {
            return Ok(None);
        }
        let is_grant = matches!(op, Op::RoleGrantPermission(..) | Op::UserGrantRole(..));
        let is_permitted_grant = is_grant && self.node.view().state.permit(caller, op).is_ok();
        let (owner, bytes) = (call.owner(), call.request_bytes);
        let permits = self
            .limits
            .admit_write(owner, (bytes, cost), is_permitted_grant, call.deadline())
            .await?;
        if is_grant || matches!(op, Op::UserAdd(_) | Op::RoleAdd(_)) {
            // This follows the wait for the permits, so that it sees the earlier grants.
            Box::pin(self.check_auth_size(call, caller, op)).await?;
        }
        Ok(Some(permits))
    }

    /// Rejects a write without a log entry if [`early_denial`] applies, so that such a client cannot load the log. The
    /// rejection is linearizable like a read. The write may go on if the caller is acceptable by then.
    async fn deny_early(
        &self,
        call: &CallContext,
        caller: &Caller,
        op: &Op,
    ) -> Result<(), ApiError> {
        let view = self.node.linearizable_view(call.deadline()).await?;
        let Some(error) = early_denial(&view, caller, op) else {
            return Ok(());
        };
        self.report_served(call, &view);
        Err(error.into())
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

/// Returns the error with which `view` denies `op`, if `caller` is anonymous, is no user, or has a revoked credential.
/// A membership change is checked for any caller: the log admits one at a time, so denied ones would delay those of `root`.
fn early_denial(view: &ReadView, caller: &Caller, op: &Op) -> Option<ApplyError> {
    let takes_turn = matches!(op, Op::Member(op) if !matches!(op, MemberOp::Alarm(_)));
    if view.state.has_valid_identity(caller) && !takes_turn {
        return None;
    }
    view.state.permit(caller, op).err()
}

/// Whether `op` adds a user with an empty name. Such an operation fails with `UserEmpty` for any caller.
fn adds_user_with_empty_name(op: &Op) -> bool {
    matches!(op, Op::UserAdd(user) if user.name.as_str().is_empty())
}
