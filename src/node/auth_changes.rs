//! Lets a running call follow the auth changes that its member applies.

use super::Node;
use crate::state::State;
use tokio::sync::mpsc::UnboundedReceiver;

impl Node {
    /// Returns a channel with the state after each auth change that this member applies from now on. The channel has no
    /// limit, so its reader must not wait for a client.
    pub(crate) fn auth_changes(&self) -> UnboundedReceiver<State> {
        self.shared().auth_changes.subscribe()
    }
}
