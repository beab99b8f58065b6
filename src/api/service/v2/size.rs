//! Keeps v2 users and roles small enough for a snapshot.

use super::{V2Error, V2RequestContext};
use crate::api::service::Api;
use crate::node::NodeError;
use crate::state::State;
use crate::state::v2::{Command as V2Command, Op as V2Op};

impl Api {
    /// Whether `command` changes a user or a role, and the local state allows that.
    pub(super) fn v2_is_permitted_change(&self, V2Command { caller, op }: &V2Command) -> bool {
        matches!(op, V2Op::Change(_)) && self.node.view().state.v2().check_admin(caller).is_ok()
    }

    /// Like [`Api::check_auth_size`], for the v2 API. With `--v2-auth=receiver`, the log entry holds the whole role or
    /// user, so the limit on entries applies instead.
    pub(super) async fn v2_check_grant_size(
        &self,
        context: &V2RequestContext,
        V2Command { caller, op }: &V2Command,
    ) -> Result<(), V2Error> {
        let V2Op::Change(change) = op else {
            return Ok(());
        };
        let bytes_after = |state: &State| state.v2().bytes_after_grant(change);
        let Some(view) = self
            .view_refusing_grant(bytes_after, context.deadline)
            .await?
        else {
            return Ok(());
        };
        self.v2_report_served(context, &view);
        view.state.v2().check_admin(caller)?;
        Err(NodeError::TooLarge.into())
    }
}
