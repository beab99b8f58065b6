//! Rejects calls that the member cannot serve in its current state.
//!
//! A learner serves only Status, Snapshot and serializable reads. A client can require that the member has a leader
//! (`clientv3.WithRequireLeader`), because a member without a leader becomes stale. While the member has no leader, it
//! rejects that client's calls and ends its streams (see etcd's `server/etcdserver/api/v3rpc/interceptor.go`).

use super::Api;
use super::call::CallContext;
use super::error::ApiError;
use super::limits::acquire;
use super::owner::Owner;
use crate::credential::simple_token;
use crate::node::{NodeError, ReadView};
use crate::platform::{CommonName, ConnectionId, Share};
use crate::state::{ApplyError, MemberRole};
use std::future::pending;
use tokio::time::sleep;

/// Number of consecutive checks that must find no raft leader before the member closes the streams that have the
/// require-leader flag. The checks are one election timeout apart.
///
/// The member waits this long because most elections finish in that time, and because reopening a stream costs a client
/// more than retrying a call.
const LEADERLESS_CHECKS_MAX: u32 = 3;

impl Api {
    /// Admits a call: waits while the member is still starting, then rejects the call if the member cannot serve it.
    /// Every v3 call passes through here first.
    ///
    /// # Errors
    /// Returns [`ApiError::Learner`] if a learner cannot serve the RPC, [`NodeError::NoLeader`] if the call requires a
    /// leader and there is none, or an error from [`Api::hold_until_caught_up`].
    pub(in crate::api) async fn admit(&self, call: &CallContext) -> Result<(), ApiError> {
        // A client that keeps trying during an outage keeps its token, although its calls fail before the token is read.
        if let Some(token) = call.token()
            && !self.has_leader()
            && let Some(key) = simple_token::parse(token)
        {
            self.node.use_recent_token(key);
        }
        if call.needs_leader() && !self.has_leader() {
            return Err(NodeError::NoLeader.into());
        }
        match self.hold_until_caught_up(call.deadline()).await {
            Err(NodeError::NoLeader | NodeError::Timeout)
                if call.rpc() == "Snapshot" && !self.has_leader() =>
            {
                return Err(ApiError::BackupWithoutQuorum);
            }
            caught_up => caught_up?,
        }
        if self.is_learner()
            && !matches!(call.rpc(), "Status" | "Snapshot" | "Range" | "RangeStream")
        {
            return Err(ApiError::Learner);
        }
        Ok(())
    }

    /// Reserves memory for a request of `bytes`.
    ///
    /// The credentials only select the limit and the owner. They are looked up on the local state and authorise nothing.
    pub(in crate::api) fn reserve_request(
        &self,
        (token, certificate): (Option<&str>, Option<&CommonName>),
        connection: ConnectionId,
        bytes: usize,
    ) -> Result<Share<Owner>, ApiError> {
        let state = &self.node.view().state;
        let mut may_be_new = token.is_none();
        let user = match (token, &self.jwt) {
            (Some(token), Some(jwt)) => {
                let verified = jwt.verify(token, self.clock.unix_seconds());
                may_be_new = verified.is_ok();
                verified.ok().map(|(claims, _)| claims.user)
            }
            (Some(token), None) => simple_token::parse(token).and_then(|id| {
                may_be_new = id.index > state.meta().applied_index;
                Some(state.token(&id)?.user.clone())
            }),
            (None, _) => certificate
                .filter(|_| self.node.config().certificate_names)
                .map(|name| name.0.as_str().into()),
        };
        let user = user.filter(|user| state.login_record(user).is_some());
        let is_anonymous = user.is_none() && state.auth_enabled();
        let limit = match is_anonymous {
            true => &self.limits.anonymous_request_bytes,
            false => &self.limits.request_bytes,
        };
        match acquire(limit, Owner::new(user, connection), bytes) {
            // This error makes a client whose token has expired log in again.
            Err(_) if is_anonymous && !may_be_new => Err(ApplyError::InvalidAuthToken.into()),
            share => Ok(share?),
        }
    }

    /// Waits until a long-lived call must be interrupted, and returns the reason. That happens when the member shuts
    /// down, or when `needs_leader` is set and the member has had no leader for several election timeouts.
    pub(in crate::api) async fn interrupted(&self, needs_leader: bool) -> NodeError {
        let closing = async {
            if self.closing.wait_for(|closing| *closing).await.is_none() {
                pending::<()>().await;
            }
        };
        tokio::select! {
            biased;
            () = closing => NodeError::Stopped,
            () = self.wait_for_leader_loss(), if needs_leader => NodeError::NoLeader,
        }
    }

    pub(super) fn is_learner(&self) -> bool {
        self.is_learner_in(&self.node.view())
    }

    pub(super) fn is_learner_in(&self, view: &ReadView) -> bool {
        let own = view.state.member(self.node.member_id());
        own.is_some_and(|own| own.role == MemberRole::Learner)
    }

    /// Waits until the member has had no leader for several election timeouts. Streams that require a leader are then
    /// closed.
    async fn wait_for_leader_loss(&self) {
        let mut leaderless_checks = 0;
        while leaderless_checks < LEADERLESS_CHECKS_MAX {
            sleep(self.node.config().election).await;
            leaderless_checks = if self.has_leader() {
                0
            } else {
                leaderless_checks + 1
            };
        }
    }

    pub(in crate::api) fn has_leader(&self) -> bool {
        self.node.status().leader != 0
    }
}
