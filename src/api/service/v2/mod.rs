//! The logic of etcd's v2 API, independent of HTTP. There are no sessions: each request carries its own password, if
//! any, and is authorised separately. There are two authorisation modes:
//!
//! - [`V2PermissionCheckMode::Apply`]: The password is verified here. When the log entry is applied, the state machine checks that the
//!   password has not changed and that the user has permission. A read is checked and answered from one state snapshot
//!   after a ReadIndex.
//! - [`V2PermissionCheckMode::Receiver`]: The receiving member makes all checks, each on its latest local state. Later auth changes do
//!   not affect the request. This is how etcd works.

mod audit;
mod authorise;
mod identify;
mod request;
mod size;
pub(in crate::api) mod statistics;
pub(in crate::api) mod watch;

use super::Api;
use super::error::ApiError;
use super::owner::Owner;
use crate::audit::{
    AuditedRequestResources, CallOutcome, CallProtocol, ClientAddressAndProtocol, v2_call_name,
};
use crate::node::{NodeError, ReadView};
use crate::observer::ObservedEvent;
use crate::platform::{ClientAddress, ConnectionId, rfc3339};
use crate::state::v2::Caller as V2Caller;
use crate::state::v2::V2PermissionCheckMode;
use crate::state::v2::{
    AuthChange, AuthChangeResponse, Command as V2Command, KeyWrite, Op as V2Op, V2KeyEvent,
    V2KeyOrDirectoryListing, V2KeyOrSubtree, V2Rejection, V2Response, V2State,
};
use crate::state::{
    ApplyResponse, Caller, Command, MemberRecord, Op, PasswordHash, PermissionKind,
};
use crate::window::{self, ServerDelayPoint};
use crate::wire::entry;
pub(in crate::api) use request::{
    V2Credentials, V2Error, V2RequestContext, V2ResponseHeaderValues,
};
use std::sync::Arc;
use tokio::time::Instant;

/// Default limit on the size of a v2 request body, in bytes. `--max-request-bytes` can raise the limit, but cannot
/// lower it. That is because etcd accepts v2 requests of up to 10 MiB, regardless of that flag.
const BODY_BYTES_MAX: usize = 10 << 20;

/// Maximum number of attempts for one v2 request. A request needs another attempt if the user's password is changed at
/// a particular moment: after the member has verified the password, but before the request is applied.
const ATTEMPTS_MAX: usize = 8;

impl Api {
    /// Creates the context of a v2 request that starts now.
    pub(in crate::api) fn v2_request_context(
        &self,
        auth: V2PermissionCheckMode,
        credentials: V2Credentials,
        id: String,
        (client, connection): (Option<ClientAddress>, ConnectionId),
    ) -> V2RequestContext {
        self.report_received(&id);
        let protocol = CallProtocol::V2;
        V2RequestContext {
            auth,
            credentials,
            id,
            connection,
            deadline: self.v2_deadline(),
            // Requests other than queries of users and roles rename their record.
            audit: self
                .audit
                .begin_call("V2AuthGet", ClientAddressAndProtocol { client, protocol }),
        }
    }

    /// Waits until the member's state is recent enough for a request, which may be one `for_keys`.
    pub(in crate::api) async fn v2_bound_staleness(
        &self,
        for_keys: bool,
        deadline: Instant,
    ) -> Result<(), NodeError> {
        match self.explicit_staleness() {
            Some(bound) => self.node.recent_view(bound, deadline).await.map(drop),
            None if for_keys => self.view_for_keys(deadline).await.map(drop),
            None => Ok(()),
        }
    }

    /// Returns the deadline of a v2 request that starts now.
    pub(in crate::api) fn v2_deadline(&self) -> Instant {
        Instant::now() + self.node.config().request_timeout()
    }

    /// Writes or deletes a key through the v2 API. Returns three values:
    ///
    /// - the event that describes the change,
    /// - whether the client is allowed to see the key's previous value,
    /// - the v2 index, the raft index and the raft term, which go into the response headers.
    pub(in crate::api) async fn v2_write(
        &self,
        context: &V2RequestContext,
        write: KeyWrite,
    ) -> Result<(V2KeyEvent, bool, V2ResponseHeaderValues), V2Error> {
        match self.v2_propose(context, V2Op::Write(write)).await? {
            (V2Response::Written(event, may_read_previous), indexes) => {
                Ok((event, may_read_previous, indexes))
            }
            (other, _) => unreachable!("unexpected result for a v2 key write: {other:?}"),
        }
    }

    /// Changes the auth state of the v2 API. `change` either modifies a user or a role, or enables or disables auth.
    pub(in crate::api) async fn v2_change_auth(
        &self,
        context: &V2RequestContext,
        change: AuthChange,
    ) -> Result<AuthChangeResponse, V2Error> {
        match self.v2_propose(context, V2Op::Change(change)).await? {
            (V2Response::Changed(answer), _) => Ok(answer),
            (other, _) => unreachable!("unexpected result for a v2 auth change: {other:?}"),
        }
    }

    /// Reads a key or a directory through the v2 API. Whether the read is linearizable depends on `--v2-auth`:
    ///
    /// - With `apply`, every read is linearizable, and `quorum` is ignored.
    /// - With `receiver`, the read is linearizable only if `quorum` is true.
    pub(in crate::api) async fn v2_read(
        &self,
        context: &V2RequestContext,
        scope: &V2KeyOrSubtree,
        quorum: bool,
    ) -> Result<(V2KeyOrDirectoryListing, V2ResponseHeaderValues), V2Error> {
        context.audit.rename("V2Get");
        context
            .audit
            .describe(|| AuditedRequestResources::v2_keys(PermissionKind::Read, scope));
        self.audit_v2(context, self.v2_read_keys(context, scope, quorum))
            .await
    }

    async fn v2_read_keys(
        &self,
        context: &V2RequestContext,
        scope: &V2KeyOrSubtree,
        quorum: bool,
    ) -> Result<(V2KeyOrDirectoryListing, V2ResponseHeaderValues), V2Error> {
        let read = self.v2_authorise_read(context, scope).await?;
        let view = match context.auth {
            V2PermissionCheckMode::Apply => Arc::clone(&read.view),
            V2PermissionCheckMode::Receiver if quorum => {
                self.node.barrier(context.deadline).await?
            }
            V2PermissionCheckMode::Receiver => self.node.view(),
        };
        if read.only_directory && view.state.v2().is_plain_key(&scope.path) {
            context.audit.decided_in(&view.state);
            return Err(V2Rejection::Denied.into());
        }
        view.state.check_not_corrupt()?;
        self.v2_report_served(context, &view);
        let tree = view.state.v2().read(&read.caller, scope);
        self.node.metrics().entries.v2.reads.count(tree.is_ok());
        Ok((tree?, V2ResponseHeaderValues::of(&view)))
    }

    /// Reads users or roles of the v2 API, which only administrators may see. The method first identifies the client.
    /// It then calls the closure `read` with the v2 state and the client's identity.
    pub(in crate::api) async fn v2_read_auth_state<T>(
        &self,
        context: &V2RequestContext,
        read: impl Fn(&V2State, &V2Caller) -> Result<T, V2Rejection>,
    ) -> Result<T, V2Error> {
        let request = async move {
            let view = self.v2_view(context).await?;
            let caller = self.v2_identify(context, &view).await?;
            self.v2_report_served(context, &view);
            Ok(read(view.state.v2(), &caller)?)
        };
        self.audit_v2(context, request).await
    }

    /// Checks that an administrator sent a change of a user or role whose body is invalid. Only an administrator may
    /// learn `reason`.
    pub(in crate::api) async fn v2_check_sender_of_invalid_body(
        &self,
        context: &V2RequestContext,
        reason: &str,
    ) -> Result<(), V2Error> {
        let check = |v2: &V2State, caller: &V2Caller| {
            v2.check_admin(caller)?;
            self.audit_outcome(&context.audit, || CallOutcome::Failed(reason.to_owned()));
            Ok(())
        };
        self.v2_read_auth_state(context, check).await
    }

    pub(in crate::api) fn v2_cluster_id(&self) -> u64 {
        self.node.config().cluster_id
    }

    /// Returns the maximum size of a v2 request body, in bytes.
    pub(in crate::api) fn v2_body_bytes_max(&self) -> usize {
        BODY_BYTES_MAX.max(self.node.config().max_request_bytes)
    }

    /// Returns how many v2 operations of each kind have happened since the member started. Each count is paired with
    /// the name that etcd uses for it, such as `setsSuccess`.
    pub(in crate::api) fn v2_store_stats(&self) -> Vec<(String, u64)> {
        self.node.metrics().entries.v2.named_values()
    }

    pub(in crate::api) fn v2_members(&self) -> Vec<(u64, MemberRecord)> {
        let view = self.node.view();
        let members = view.state.members();
        members.map(|(id, member)| (id, member.clone())).collect()
    }

    /// Returns two member ids: first the id of the leader, then the id of this member. The leader's id is 0 if no
    /// leader is known.
    pub(in crate::api) fn v2_leader(&self) -> (u64, u64) {
        (self.node.status().leader, self.node.member_id())
    }

    pub(in crate::api) async fn v2_auth_enabled(
        &self,
        context: &V2RequestContext,
    ) -> Result<bool, V2Error> {
        let request = async {
            let view = self.v2_view(context).await?;
            context.audit.decided_in(&view.state);
            Ok(view.state.v2().auth_enabled())
        };
        self.audit_v2(context, request).await
    }

    /// Computes the hash under which the password of a v2 user is stored. If that fails, the request ends.
    pub(in crate::api) async fn v2_hash_password(
        &self,
        context: &V2RequestContext,
        password: String,
    ) -> Result<PasswordHash, V2Error> {
        let password = crate::credential::passwords::PlainPassword::new(password);
        let passwords = self.passwords.for_client(context.connection, None);
        let hash = passwords.hash(password, context.deadline).await;
        let failed = |error: &ApiError| self.audit_end(&context.audit, Some(error));
        Ok(hash.map_err(ApiError::from).inspect_err(failed)?)
    }

    /// Returns the time at which a key expires if its TTL of `ttl_secs` seconds starts now. The result is in
    /// nanoseconds since the Unix epoch.
    pub(in crate::api) fn v2_expiry_time(&self, ttl_secs: u64) -> i64 {
        let ttl = i64::try_from(ttl_secs).unwrap_or(i64::MAX);
        let now = self.clock.unix_nanos();
        now.saturating_add(ttl.saturating_mul(1_000_000_000))
    }

    /// Converts the expiry time of a v2 key to the two forms that responses use. The first result is the number of
    /// seconds until `expiry`, rounded up. The second result is `expiry` in RFC 3339 format.
    pub(in crate::api) fn v2_time_left(&self, expiry: i64) -> (i64, String) {
        let left = expiry.saturating_sub(self.clock.unix_nanos());
        (
            left.div_euclid(1_000_000_000) + i64::from(left % 1_000_000_000 != 0),
            rfc3339(expiry),
        )
    }

    /// Returns the state that a v2 request reads from. The state depends on `--v2-auth`:
    ///
    /// - With `apply`, the method first waits for a ReadIndex, so the read is linearizable.
    /// - With `receiver`, it returns the member's local state, which may be stale.
    async fn v2_view(&self, context: &V2RequestContext) -> Result<Arc<ReadView>, V2Error> {
        match context.auth {
            V2PermissionCheckMode::Apply => Ok(self.node.barrier(context.deadline).await?),
            V2PermissionCheckMode::Receiver => Ok(self.node.view()),
        }
    }

    async fn v2_propose(
        &self,
        context: &V2RequestContext,
        op: V2Op,
    ) -> Result<(V2Response, V2ResponseHeaderValues), V2Error> {
        context.audit.rename(v2_call_name(&op));
        context
            .audit
            .describe(|| AuditedRequestResources::of_v2(&op));
        self.audit_v2(context, self.v2_propose_with_retries(context, op))
            .await
    }

    async fn v2_propose_with_retries(
        &self,
        context: &V2RequestContext,
        op: V2Op,
    ) -> Result<(V2Response, V2ResponseHeaderValues), V2Error> {
        for _ in 0..ATTEMPTS_MAX {
            match self.v2_propose_once(context, op.clone()).await {
                Err(V2Error::Refused(V2Rejection::Again)) => {}
                answer => return answer,
            }
        }
        Err(V2Error::CredentialsKeptChanging)
    }

    async fn v2_propose_once(
        &self,
        context: &V2RequestContext,
        op: V2Op,
    ) -> Result<(V2Response, V2ResponseHeaderValues), V2Error> {
        // Without a password there is nothing to verify here, so the local view is enough.
        let view = match context.credentials {
            V2Credentials::Anonymous | V2Credentials::Certificate(_) => self.node.view(),
            V2Credentials::Password(..) | V2Credentials::Malformed => self.v2_view(context).await?,
        };
        let caller = self.v2_identify(context, &view).await?;
        let user = match &caller {
            V2Caller::User(name, _) | V2Caller::Certificate(name) => Some(name.clone()),
            _ => None,
        };
        let (command, answer) = match context.auth {
            V2PermissionCheckMode::Apply => (V2Command { caller, op }, None),
            V2PermissionCheckMode::Receiver => {
                self.v2_authorise_on_receiver(context, &view, &caller, op)
                    .await?
            }
        };
        let lacks_identity = is_denied_to_guest(&view, &command);
        drop(view);
        // As in the v3 API, a client without a user must not load the log.
        if lacks_identity {
            let view = self.node.linearizable_view(context.deadline).await?;
            if is_denied_to_guest(&view, &command) {
                self.v2_report_served(context, &view);
                return Err(V2Rejection::Denied.into());
            }
        }
        let is_grant = self.v2_is_permitted_change(&command);
        let mut proposal = Command {
            request_id: 0,
            caller: Caller::ANONYMOUS,
            op: Op::V2(Box::new(command)),
        };
        // Not the size of the request: with `--v2-auth=receiver`, the entry of a small grant holds the whole role.
        let bytes = entry::encode(&proposal).len();
        let owner = Owner::new(user, context.connection);
        let permits = self
            .limits
            .admit_write(owner, (bytes, bytes), is_grant, context.deadline)
            .await?;
        // The proposal releases its permits before the next grant can see its effect.
        let _room = permits.0.clone();
        if let Op::V2(command) = &proposal.op {
            self.v2_check_grant_size(context, command).await?;
        }
        window::pass_in_call(
            ServerDelayPoint::TokenResolvedToProposed,
            self.node.member_id(),
            &context.id,
        )
        .await;
        proposal.request_id = self.node.next_request_id();
        self.node.observer().observe(ObservedEvent::Proposed {
            call: &context.id,
            request_id: proposal.request_id,
        });
        context.audit.proposing();
        let outcome = self
            .node
            .propose_holding(Some(permits), &proposal, context.deadline)
            .await?;
        outcome.note_in(&context.audit);
        let done = match outcome.result? {
            ApplyResponse::V2(result) => result?,
            other => unreachable!("unexpected result for a v2 request: {other:?}"),
        };
        let index = match &done {
            V2Response::Written(event, _) => event.node.modified,
            V2Response::Changed(_) | V2Response::Done => 0,
        };
        let indexes = V2ResponseHeaderValues {
            index,
            raft_index: outcome.index,
            raft_term: outcome.term,
        };
        // If the receiving member planned an auth change, it also supplies the response.
        Ok((answer.map_or(done, V2Response::Changed), indexes))
    }

    fn v2_report_served(&self, context: &V2RequestContext, view: &ReadView) {
        context.audit.decided_in(&view.state);
        self.node.observer().observe(ObservedEvent::Served {
            call: &context.id,
            index: view.applied_index(),
        });
    }
}

/// Whether `command` comes from a client without credentials, and `view` denies it.
fn is_denied_to_guest(view: &ReadView, V2Command { caller, op }: &V2Command) -> bool {
    let v2 = view.state.v2();
    if *caller != V2Caller::Guest || !v2.auth_enabled() || view.state.check_not_corrupt().is_err() {
        return false;
    }
    match op {
        V2Op::Write(write) => !v2
            .caller_roles(caller)
            .is_ok_and(|roles| v2.lets_write(&roles, write)),
        V2Op::Change(_) => v2.check_admin(caller).is_err(),
        V2Op::Expire(_) | V2Op::Store(_) => false,
    }
}
