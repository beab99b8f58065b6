//! Watches of the v2 API. A watch returns the next changes of a key or subtree from the event history that the state
//! retains.

use super::ask::{Ask, Stamp, V2Error};
use crate::api::service::Api;
use crate::node::Node;
use crate::platform::Watched;
use crate::state::v2::V2Auth;
use crate::state::v2::{Caller, Event, Scope};

/// An open watch of the v2 API.
pub(in crate::api) struct Watch {
    node: Node,
    /// The caller that owns the watch. With `V2Auth::Receiver`, it is pre-authorised and passes all later checks.
    caller: Caller,
    scope: Scope,
    /// Index of the first change that has not been examined yet.
    next: u64,
    closing: Watched<bool>,
}

impl Api {
    /// Opens a v2 watch that starts at change `index`, or at the next change if `index` is `None`.
    pub(in crate::api) async fn v2_watch(
        &self,
        ask: &Ask,
        scope: Scope,
        index: Option<u64>,
    ) -> Result<(Watch, Stamp), V2Error> {
        let (caller, view) = self.v2_reader(ask, &scope).await?;
        let view = match ask.auth {
            V2Auth::Apply => view,
            V2Auth::Receiver => self.node.view(),
        };
        view.state.check_sound()?;
        self.v2_served(ask, &view);
        let stamp = Stamp::of(&view);
        let next = index.unwrap_or(stamp.index + 1);
        // Fail immediately if the requested index is no longer in the event history.
        view.state.v2().told(&caller, &scope, next)?;
        self.node.metrics().entries.v2.watch();
        let watch = Watch {
            node: self.node.clone(),
            caller,
            scope,
            next,
            closing: self.closing.clone(),
        };
        Ok((watch, stamp))
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.node.metrics().entries.v2.watch_ended();
    }
}

impl Watch {
    /// Waits for the next change. Returns `None` if the client has lost its permission, the watch has fallen behind the
    /// event history, or the member stops.
    pub(in crate::api) async fn next(&mut self) -> Option<Event> {
        loop {
            let next = self.next;
            let enough = |view: &crate::node::View| view.state.v2().index() >= next;
            let view = tokio::select! {
                biased;
                _ = self.closing.wait_for(|closing| *closing) => return None,
                view = self.node.view_that(enough) => view?,
            };
            let v2 = view.state.v2();
            // The permission is checked again on a state that contains the change, regardless of what was allowed when
            // the watch was opened.
            match v2.told(&self.caller, &self.scope, next).ok()? {
                Some((index, event)) => {
                    self.next = index + 1;
                    return Some(event.clone());
                }
                None => self.next = v2.index() + 1,
            }
        }
    }
}
