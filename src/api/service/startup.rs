//! Delays calls while the member is starting, until its state is recent enough to serve from (see `node/startup.rs`).

use super::Api;
use crate::node::NodeError;
use tokio::time::{Instant, sleep};

/// Failure reason that health checks report while the member is still catching up after a start.
pub(in crate::api) const STARTING: &str =
    "the member is starting and has not caught up with the cluster yet";

impl Api {
    /// Whether the member has caught up since its start and may serve from its local state.
    pub(in crate::api) fn has_caught_up(&self) -> bool {
        self.node.has_caught_up()
    }

    /// Waits until the starting member has caught up with the cluster.
    ///
    /// # Errors
    /// Returns the error of the ReadIndex request if that request does not complete before `deadline`, or
    /// [`NodeError::Stopped`] if the member shuts down.
    pub(in crate::api) async fn hold_until_caught_up(
        &self,
        deadline: Instant,
    ) -> Result<(), NodeError> {
        if self.has_caught_up() {
            return Ok(());
        }
        // Boxed, so that the wait does not enlarge the future of every call.
        Box::pin(async {
            tokio::select! {
                biased;
                error = self.interrupted(false) => Err(error),
                caught_up = self.node.wait_until_caught_up(deadline) => caught_up,
            }
        })
        .await
    }

    /// Waits without a deadline until the member has caught up. Returns `None` if the member stops first.
    pub(super) async fn caught_up(&self) -> Option<()> {
        let config = self.node.config();
        loop {
            match self
                .hold_until_caught_up(Instant::now() + config.request_timeout())
                .await
            {
                Ok(()) => return Some(()),
                Err(NodeError::Stopped) => return None,
                Err(_) => sleep(config.heartbeat).await,
            }
        }
    }
}
