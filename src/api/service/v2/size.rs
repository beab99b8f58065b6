//! Keeps v2 users and roles small enough for a snapshot.

use super::{V2Error, V2RequestContext};
use crate::api::service::Api;
use crate::api::service::auth::GRANTED_BYTES_MAX;
use crate::node::{NodeError, ReadView};
use crate::state::v2::{Command as V2Command, Op as V2Op};

impl Api {
    /// Rejects an admin's grant of `bytes` that would take its role or user beyond [`GRANTED_BYTES_MAX`]. With
    /// `--v2-auth=receiver`, the log entry holds the whole role or user, so the limit on entries applies instead.
    pub(super) async fn v2_check_grant_size(
        &self,
        context: &V2RequestContext,
        V2Command { caller, op }: &V2Command,
        bytes: usize,
    ) -> Result<(), V2Error> {
        let V2Op::Change(change) = op else {
            return Ok(());
        };
        let is_too_large = |view: &ReadView| {
            let held = view.state.v2().bytes_before_grant(change);
            held.is_some_and(|held| held + bytes > GRANTED_BYTES_MAX)
        };
        if !is_too_large(&self.node.view()) {
            return Ok(());
        }
        let view = self.node.linearizable_view(context.deadline).await?;
        if !is_too_large(&view) {
            return Ok(());
        }
        self.v2_report_served(context, &view);
        view.state.v2().check_admin(caller)?;
        Err(NodeError::TooLarge.into())
    }
}
