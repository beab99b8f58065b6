//! The rule that ends a response in chunks: a RangeStream or a backup. It is the rule of watches, for every caller.
//!
//! A stream ends at the first auth change that denies it, even if a later one undoes that. It also ends with its JWT's key
//! or its provider's token, and if its member skips auth changes by installing a snapshot. A member that is cut
//! off hears of no change, so each chunk also needs a recent quorum.

use super::Api;
use super::call::CallContext;
use super::error::ApiError;
use super::token_validity::TokenValidity;
use crate::config::{STALENESS_DEFAULT, STALENESS_OFF};
use crate::node::{AuthChangeSubscription, Node, NodeError};
use crate::state::{ApplyError, State};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

type PermissionCheck = Arc<dyn Fn(&State) -> Result<(), ApplyError> + Send + Sync>;

/// Waits until the member would know of an auth change that is older than the bound on staleness.
pub(super) async fn wait_for_next_chunk(
    node: &Node,
    max_staleness: Option<Duration>,
) -> Result<(), NodeError> {
    // A stricter bound would cost a round trip for every chunk.
    let staleness = max_staleness.unwrap_or_default().max(STALENESS_DEFAULT);
    if staleness != STALENESS_OFF && node.view().state.has_users() {
        let deadline = Instant::now() + node.config().request_timeout();
        node.recent_view(staleness, deadline).await?;
    }
    Ok(())
}

pub(super) struct StreamAccess {
    permit: PermissionCheck,
    changes: Arc<AuthChangeSubscription>,
    validity: TokenValidity,
    max_staleness: Option<Duration>,
    /// Log index of the state that the stream sends.
    pub(super) index: u64,
}

impl StreamAccess {
    /// Starts to check each auth change with `permit`. The stream must not send a state with other users or roles than a view
    /// that is loaded after this call, and the caller must set `index`.
    pub(super) fn follow(
        api: &Api,
        call: &CallContext,
        permit: impl Fn(&State) -> Result<(), ApplyError> + Send + Sync + 'static,
    ) -> StreamAccess {
        let permit: PermissionCheck = Arc::new(permit);
        let check = Arc::clone(&permit);
        StreamAccess {
            permit,
            changes: (api.node.auth_changes()).subscribe(move |state| check(state).is_err()),
            validity: call.token_validity().unwrap_or_default(),
            max_staleness: api.max_staleness,
            index: 0,
        }
    }

    pub(super) async fn wait_until_recent(&self, node: &Node) -> Result<(), NodeError> {
        wait_for_next_chunk(node, self.max_staleness).await
    }

    /// Checks that the stream may send a chunk while the member is in `state`.
    pub(super) fn check(&self, state: &State) -> Result<(), ApiError> {
        self.permit(state)?;
        match self.changes.newest_after(self.index) {
            Some(state) => Err(self.error(&state)),
            None => Ok(()),
        }
    }

    /// Waits until the stream must end, and returns the state that ends it. Returns `None` if the member stops.
    pub(super) async fn ended(&self, node: &Node) -> Option<State> {
        let invalid_token = async {
            self.validity.ended().await;
            node.wait_for_view(|view| view.state.auth_enabled()).await
        };
        let view = tokio::select! {
            biased;
            Some(state) = self.changes.after(self.index) => return Some(state),
            view = node.wait_for_view(|view| (self.permit)(&view.state).is_err()) => view,
            view = invalid_token => view,
        };
        view.map(|view| view.state.clone())
    }

    /// Returns the error of a stream that `state` has ended.
    pub(super) fn error(&self, state: &State) -> ApiError {
        let denial = self.permit(state).err();
        denial.map_or(ApiError::StreamInterrupted, ApiError::from)
    }

    fn permit(&self, state: &State) -> Result<(), ApplyError> {
        if self.validity.check().is_err() && state.auth_enabled() {
            return Err(ApplyError::InvalidAuthToken);
        }
        (self.permit)(state)
    }
}
