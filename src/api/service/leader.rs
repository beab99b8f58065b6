//! Calls that a member cannot serve, being what it is now. A learner has no say yet, and answers Status and reads of what it
//! knows. And there are clients that want nothing from a member without a leader (`clientv3.WithRequireLeader`), because what it knows gets old:
//! it refuses their calls, and ends their streams (`server/etcdserver/api/v3rpc/interceptor.go`).

use super::Api;
use super::call::Call;
use super::error::ApiError;
use crate::node::NodeError;
use crate::state::MemberRole;
use std::future::pending;
use tokio::time::sleep;

/// Looks in a row, an election apart, that must find no leader before streams end. To open them anew costs a client more than
/// to repeat a call, and most elections take less.
const LOOKS: u32 = 3;

impl Api {
    /// Holds a call while the member starts, and refuses one that it cannot serve now. Every v3 call passes here first.
    ///
    /// # Errors
    /// [`ApiError::Learner`], [`NodeError::NoLeader`], and those of [`Api::hold_until_caught_up`].
    pub(in crate::api) async fn admit(&self, call: &Call) -> Result<(), ApiError> {
        if call.needs_leader() && !self.has_leader() {
            return Err(NodeError::NoLeader.into());
        }
        self.hold_until_caught_up(call.deadline()).await?;
        if self.is_learner() && !matches!(call.rpc(), "Status" | "Range" | "RangeStream") {
            return Err(ApiError::Learner);
        }
        Ok(())
    }

    /// Resolves once this member cannot go on with a call that may last for ever, and says why: the member is about to stop, or
    /// the call `needs_leader` and there is none.
    pub(in crate::api) async fn interrupted(&self, needs_leader: bool) -> NodeError {
        let closing = async {
            if self.closing.wait_for(|closing| *closing).await.is_none() {
                pending::<()>().await;
            }
        };
        tokio::select! {
            biased;
            () = closing => NodeError::Stopped,
            () = self.without_leader(), if needs_leader => NodeError::NoLeader,
        }
    }

    /// Whether this member has no vote yet.
    pub(super) fn is_learner(&self) -> bool {
        let view = self.node.view();
        let own = view.state.member(self.node.member_id());
        own.is_some_and(|own| own.role == MemberRole::Learner)
    }

    /// Resolves once the member has been without a leader for so long that streams which need one end.
    async fn without_leader(&self) {
        let mut looks = 0;
        while looks < LOOKS {
            sleep(self.node.config().election).await;
            looks = if self.has_leader() { 0 } else { looks + 1 };
        }
    }

    /// Whether this member knows who leads.
    pub(in crate::api) fn has_leader(&self) -> bool {
        self.node.status().leader != 0
    }
}
