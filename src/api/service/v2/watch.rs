//! Watches of the v2 API. A watch returns the next changes of a key or subtree from the event history that the state
//! retains.

use super::request::{V2Error, V2RequestContext, V2ResponseHeaderValues};
use crate::api::service::Api;
use crate::audit::{AuditedRequestResources, CallAuditRecorder, CallOutcome};
use crate::node::Node;
use crate::platform::WatchChannelReceiver;
use crate::state::v2::V2PermissionCheckMode;
use crate::state::v2::{Caller, V2KeyEvent, V2KeyOrSubtree, V2Rejection};
use crate::state::{ApplyError, PermissionKind, State};

pub(in crate::api) struct V2Watch {
    node: Node,
    /// Identity against which the watch's permission is checked while it runs. Normally this is the client that opened
    /// the watch.
    ///
    /// With `--v2-auth=receiver`, the permission is checked only when the watch is opened. The field then holds a
    /// special identity that passes all later checks.
    caller: Caller,
    /// Whether the client behind that special identity must not see a plain key at the watched path.
    only_directory: bool,
    scope: V2KeyOrSubtree,
    /// Position of this watch in the v2 API's sequence of changes. It is the index of the first change that the watch
    /// has not examined yet.
    next: u64,
    closing: WatchChannelReceiver<bool>,
    audit: CallAuditRecorder,
}

impl Api {
    /// Opens a watch of the v2 API. `index` is a value of the v2 API's change counter, and the watch reports changes
    /// from that value on. If `index` is `None`, the watch starts with the next change.
    pub(in crate::api) async fn v2_watch(
        &self,
        context: &V2RequestContext,
        scope: V2KeyOrSubtree,
        index: Option<u64>,
    ) -> Result<(V2Watch, V2ResponseHeaderValues), V2Error> {
        context.audit.rename("V2Watch");
        context
            .audit
            .describe(|| AuditedRequestResources::v2_keys(PermissionKind::Read, &scope));
        self.audit_v2(context, self.v2_open_watch(context, scope, index))
            .await
    }

    async fn v2_open_watch(
        &self,
        context: &V2RequestContext,
        scope: V2KeyOrSubtree,
        index: Option<u64>,
    ) -> Result<(V2Watch, V2ResponseHeaderValues), V2Error> {
        let read = self.v2_authorise_read(context, &scope).await?;
        let view = match context.auth {
            V2PermissionCheckMode::Apply => read.view,
            V2PermissionCheckMode::Receiver => self.node.view(),
        };
        view.state.check_not_corrupt()?;
        self.v2_report_served(context, &view);
        let indexes = V2ResponseHeaderValues::of(&view);
        let next = index.unwrap_or(indexes.index + 1);
        // Fail immediately if the requested index is no longer in the event history.
        view.state.v2().next_event(&read.caller, &scope, next)?;
        self.node.metrics().entries.v2.watch_opened();
        let watch = V2Watch {
            node: self.node.clone(),
            caller: read.caller,
            only_directory: read.only_directory,
            scope,
            next,
            closing: self.closing.clone(),
            audit: context.audit.clone(),
        };
        Ok((watch, indexes))
    }
}

impl Drop for V2Watch {
    fn drop(&mut self) {
        self.node.metrics().entries.v2.watch_ended();
    }
}

impl V2Watch {
    /// Waits for the next change to the watched keys, and returns it. Returns `None` in three cases: the client has
    /// lost its permission, the next change is so old that the server no longer keeps it, or the member stops.
    pub(in crate::api) async fn next(&mut self) -> Option<V2KeyEvent> {
        loop {
            let next = self.next;
            let has_next_change = |view: &crate::node::ReadView| view.state.v2().index() >= next;
            let view = tokio::select! {
                biased;
                _ = self.closing.wait_for(|closing| *closing) => return None,
                view = self.node.wait_for_view(has_next_change) => view?,
            };
            let v2 = view.state.v2();
            // The permission is checked again on a state that contains the change, regardless of what was allowed when
            // the watch was opened.
            let found = v2.next_event(&self.caller, &self.scope, next);
            match found
                .inspect_err(|error| self.audit_denial(error, &view.state))
                .ok()?
            {
                Some((index, event)) => {
                    self.next = index + 1;
                    if !(self.only_directory && event.is_of_plain_key(&self.scope.path)) {
                        return Some(event.clone());
                    }
                }
                None => self.next = v2.index() + 1,
            }
        }
    }

    /// Writes the watch's second audit record if `error` says that its caller has lost access in `state`.
    fn audit_denial(&self, error: &V2Rejection, state: &State) {
        if !matches!(error, V2Rejection::Denied | V2Rejection::Again) {
            return;
        }
        self.audit.decided_in(state);
        match error {
            V2Rejection::Denied => self.audit.finish_v2_denied(),
            // The password has changed, or it was never verified because auth was off.
            _ => self.audit.finish(
                || CallOutcome::Rejected(ApplyError::AuthFailed),
                || state.clone(),
            ),
        }
    }
}
