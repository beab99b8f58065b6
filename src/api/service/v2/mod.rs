//! The logic of etcd's v2 API, independent of HTTP. There are no sessions: each request carries its own password, if
//! any, and is authorised separately. There are two authorisation modes:
//!
//! - [`V2Auth::Apply`]: The password is verified here. When the log entry is applied, the state machine checks that the
//!   password has not changed and that the user has permission. A read is checked and answered from one state snapshot
//!   after a ReadIndex.
//! - [`V2Auth::Receiver`]: The receiving member makes all checks, each on its latest local state. Later auth changes do
//!   not affect the request. This is how etcd works.

mod authorise;
mod identify;
mod request;
pub(in crate::api) mod statistics;
pub(in crate::api) mod watch;

use super::Api;
use super::error::ApiError;
use crate::node::ReadView;
use crate::observer::ObservedEvent;
use crate::platform::rfc3339;
use crate::state::v2::Caller as V2Caller;
use crate::state::v2::V2Auth;
use crate::state::v2::{
    AuthChange, AuthChangeResponse, Command as V2Command, KeyWrite, NodeListing, Op as V2Op,
    V2KeyEvent, V2KeyScope, V2Rejection, V2Response, V2State,
};
use crate::state::{ApplyResponse, Caller, Command, MemberRecord, Op, PasswordHash};
use crate::window::{self, DelayWindow};
pub(in crate::api) use request::{V2Credentials, V2Error, V2RequestContext, V2ResponseIndexes};
use std::sync::Arc;
use tokio::time::Instant;

/// Maximum size of a v2 request body in bytes, unless `--max-request-bytes` is larger. etcd uses the same value, and
/// has no other size limit for v2 requests.
const BODY_BYTES_MAX: usize = 10 << 20;

/// Maximum number of attempts for one v2 request. A request is retried if the user's password changes after it was
/// verified and before the request is applied.
const ATTEMPTS_MAX: usize = 8;

impl Api {
    /// Creates the context of a v2 request that starts now.
    pub(in crate::api) fn v2_request_context(
        &self,
        auth: V2Auth,
        credentials: V2Credentials,
        id: String,
    ) -> V2RequestContext {
        V2RequestContext {
            auth,
            credentials,
            id,
            deadline: self.v2_deadline(),
        }
    }

    /// Returns the deadline of a v2 request that starts now.
    pub(in crate::api) fn v2_deadline(&self) -> Instant {
        Instant::now() + self.node.config().request_timeout()
    }

    /// Writes or deletes a v2 key. Returns the change event, whether the client may see the previous value, and the v2
    /// index, raft index and raft term for the response headers.
    pub(in crate::api) async fn v2_write(
        &self,
        context: &V2RequestContext,
        write: KeyWrite,
    ) -> Result<(V2KeyEvent, bool, V2ResponseIndexes), V2Error> {
        match self.v2_propose(context, V2Op::Write(write)).await? {
            (V2Response::Written(event, may_read_previous), indexes) => {
                Ok((event, may_read_previous, indexes))
            }
            (other, _) => unreachable!("unexpected result for a v2 key write: {other:?}"),
        }
    }

    /// Changes v2 users or roles, or enables or disables v2 auth.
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

    /// Reads a v2 key or directory. `quorum` requests a linearizable read. The flag matters only in the
    /// `V2Auth::Receiver` mode, because all reads are linearizable in the `V2Auth::Apply` mode.
    pub(in crate::api) async fn v2_read(
        &self,
        context: &V2RequestContext,
        scope: &V2KeyScope,
        quorum: bool,
    ) -> Result<(NodeListing, V2ResponseIndexes), V2Error> {
        let (caller, mut view) = self.v2_authorise_read(context, scope).await?;
        if context.auth == V2Auth::Receiver {
            view = match quorum {
                true => self.node.barrier(context.deadline).await?,
                false => self.node.view(),
            };
        }
        view.state.check_not_corrupt()?;
        self.v2_report_served(context, &view);
        let tree = view.state.v2().read(&caller, scope);
        self.node.metrics().entries.v2.reads.count(tree.is_ok());
        Ok((tree?, V2ResponseIndexes::of(&view)))
    }

    /// Identifies the caller and runs a read of v2 users or roles, which only administrators may see.
    pub(in crate::api) async fn v2_read_auth_state<T>(
        &self,
        context: &V2RequestContext,
        read: impl Fn(&V2State, &V2Caller) -> Result<T, V2Rejection>,
    ) -> Result<T, V2Error> {
        let view = self.v2_view(context).await?;
        let caller = self.v2_identify(context, &view).await?;
        self.v2_report_served(context, &view);
        Ok(read(view.state.v2(), &caller)?)
    }

    /// Returns the cluster id.
    pub(in crate::api) fn v2_cluster_id(&self) -> u64 {
        self.node.config().cluster_id
    }

    /// Returns the maximum size of a v2 request body, in bytes.
    pub(in crate::api) fn v2_body_bytes_max(&self) -> usize {
        BODY_BYTES_MAX.max(self.node.config().max_request_bytes)
    }

    /// Returns the counters of v2 operations since the member started, each under the name that etcd uses for it.
    pub(in crate::api) fn v2_store_stats(&self) -> Vec<(String, u64)> {
        self.node.metrics().entries.v2.named_values()
    }

    /// Returns all members with their ids.
    pub(in crate::api) fn v2_members(&self) -> Vec<(u64, MemberRecord)> {
        let view = self.node.view();
        let members = view.state.members();
        members.map(|(id, member)| (id, member.clone())).collect()
    }

    /// Returns the id of the leader (0 if unknown) and the id of this member.
    pub(in crate::api) fn v2_leader(&self) -> (u64, u64) {
        (self.node.status().leader, self.node.member_id())
    }

    /// Whether v2 auth is enabled.
    pub(in crate::api) async fn v2_auth_enabled(
        &self,
        context: &V2RequestContext,
    ) -> Result<bool, V2Error> {
        Ok(self.v2_view(context).await?.state.v2().auth_enabled())
    }

    /// Hashes a password for storage.
    pub(in crate::api) async fn v2_hash_password(
        &self,
        context: &V2RequestContext,
        password: String,
    ) -> Result<PasswordHash, V2Error> {
        let password = crate::credential::passwords::PlainPassword::new(password);
        Ok(self.passwords.hash(password, context.deadline).await?)
    }

    /// Returns the expiry time for a TTL that starts now, in nanoseconds since the Unix epoch.
    pub(in crate::api) fn v2_expiry_time(&self, ttl_secs: u64) -> i64 {
        let ttl = i64::try_from(ttl_secs).unwrap_or(i64::MAX);
        let now = self.clock.unix_nanos();
        now.saturating_add(ttl.saturating_mul(1_000_000_000))
    }

    /// Returns the seconds left until an expiry time, rounded up, and that time in RFC 3339 format.
    pub(in crate::api) fn v2_time_left(&self, expiry: i64) -> (i64, String) {
        let left = expiry.saturating_sub(self.clock.unix_nanos());
        (
            left.div_euclid(1_000_000_000) + i64::from(left % 1_000_000_000 != 0),
            rfc3339(expiry),
        )
    }

    /// Returns the state snapshot that a v2 request reads from. It is linearizable in the `V2Auth::Apply` mode, and is
    /// the member's current local state in the `V2Auth::Receiver` mode.
    async fn v2_view(&self, context: &V2RequestContext) -> Result<Arc<ReadView>, V2Error> {
        match context.auth {
            V2Auth::Apply => Ok(self.node.barrier(context.deadline).await?),
            V2Auth::Receiver => Ok(self.node.view()),
        }
    }

    async fn v2_propose(
        &self,
        context: &V2RequestContext,
        op: V2Op,
    ) -> Result<(V2Response, V2ResponseIndexes), V2Error> {
        for _ in 0..ATTEMPTS_MAX {
            match self.v2_propose_once(context, op.clone()).await {
                Err(V2Error::Refused(V2Rejection::Again)) => {}
                answer => return answer,
            }
        }
        Err(ApiError::LoginContended.into())
    }

    async fn v2_propose_once(
        &self,
        context: &V2RequestContext,
        op: V2Op,
    ) -> Result<(V2Response, V2ResponseIndexes), V2Error> {
        // Without a password there is nothing to verify here, so the local view is enough.
        let view = match context.credentials {
            V2Credentials::Anonymous | V2Credentials::Certificate(_) => self.node.view(),
            V2Credentials::Password(..) | V2Credentials::Malformed => self.v2_view(context).await?,
        };
        let caller = self.v2_identify(context, &view).await?;
        let (command, answer) = match context.auth {
            V2Auth::Apply => (V2Command { caller, op }, None),
            V2Auth::Receiver => {
                self.v2_authorise_on_receiver(context, &view, &caller, op)
                    .await?
            }
        };
        drop(view);
        window::pass(DelayWindow::TokenResolvedToProposed, self.node.member_id()).await;
        let request_id = self.node.next_request_id();
        self.node.observer().observe(ObservedEvent::Proposed {
            call: &context.id,
            request_id,
        });
        let command = Command {
            request_id,
            caller: Caller::ANONYMOUS,
            op: Op::V2(Box::new(command)),
        };
        let outcome = self.node.propose(command, context.deadline).await?;
        let done = match outcome.result? {
            ApplyResponse::V2(result) => result?,
            other => unreachable!("unexpected result for a v2 request: {other:?}"),
        };
        let index = match &done {
            V2Response::Written(event, _) => event.node.modified,
            V2Response::Changed(_) | V2Response::Done => 0,
        };
        let indexes = V2ResponseIndexes {
            index,
            raft_index: outcome.index,
            raft_term: outcome.term,
        };
        // If the receiving member planned an auth change, it also supplies the response.
        Ok((answer.map_or(done, V2Response::Changed), indexes))
    }

    fn v2_report_served(&self, context: &V2RequestContext, view: &ReadView) {
        self.node.observer().observe(ObservedEvent::Served {
            call: &context.id,
            index: view.applied_index(),
        });
    }
}
