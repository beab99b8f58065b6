//! The default bound on staleness. A member that knows a user serves keys only from a recent state, so that a
//! revocation also holds at a member that has missed it. That includes `auth enable`, which needs a user.
//!
//! Status and MemberList have no such bound, because operators diagnose outages with them. Nor has a cluster without users,
//! whose liveness probes may be serializable reads. `--max-staleness` replaces this bound.

use super::Api;
use super::call::CallContext;
use super::error::ApiError;
use super::identity::ResolvedCaller;
use crate::config::{STALENESS_DEFAULT, STALENESS_OFF};
use crate::node::{NodeError, ReadView};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

impl Api {
    /// Returns the bound of `--max-staleness`, which applies to all calls.
    pub(super) fn explicit_staleness(&self) -> Option<Duration> {
        self.max_staleness.filter(|bound| *bound != STALENESS_OFF)
    }

    /// Like [`Api::resolve`], for a call that returns keys from the member's own state.
    pub(super) async fn resolve_for_keys(
        &self,
        call: &CallContext,
    ) -> Result<ResolvedCaller, ApiError> {
        loop {
            let view = self.view_for_keys(call.deadline()).await?;
            let had_users = view.state.has_users();
            let resolved = self.resolve(call, view).await?;
            // A member that waits for a token's login can learn of its first user, and still lag.
            if had_users || !resolved.view.state.has_users() {
                return Ok(resolved);
            }
        }
    }

    /// Returns a view that meets the default bound, if that applies.
    pub(super) async fn view_for_keys(
        &self,
        deadline: Instant,
    ) -> Result<Arc<ReadView>, NodeError> {
        let may_serve = self.max_staleness.is_some() || self.node.is_recent(STALENESS_DEFAULT);
        let view = self.node.view();
        if may_serve || !view.state.has_users() {
            return Ok(view);
        }
        drop(view);
        self.node.recent_view(STALENESS_DEFAULT, deadline).await
    }
}
