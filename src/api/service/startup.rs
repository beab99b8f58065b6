//! Delays calls while the member is starting, until its state is recent enough to serve from (see `node/startup.rs`).

use super::Api;
use crate::node::NodeError;
use tokio::time::{Instant, sleep, timeout};

/// Error text that the health checks report while a member that has just started is still catching up with the cluster.
pub(in crate::api) const STILL_STARTING_REASON: &str =
    "the member is starting and has not caught up with the cluster yet";

impl Api {
    /// Whether this member has caught up with the cluster since it started, and has passed the corruption check at
    /// startup. Only then may it serve requests from its local state.
    pub(in crate::api) fn has_caught_up(&self) -> bool {
        self.verified.get() && self.node.has_caught_up()
    }

    /// Waits until this member has caught up with the cluster after starting. The member catches up by replaying its
    /// log or by completing a ReadIndex request.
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
            let wait = async {
                if !self.verified.get() {
                    let verified = self.verified.wait_for(|verified| *verified);
                    let verified =
                        timeout(deadline.saturating_duration_since(Instant::now()), verified).await;
                    verified
                        .map_err(|_| NodeError::Timeout)?
                        .ok_or(NodeError::Stopped)?;
                }
                self.node.wait_until_caught_up(deadline).await
            };
            tokio::select! {
                biased;
                error = self.interrupted(false) => Err(error),
                caught_up = wait => caught_up,
            }
        })
        .await
    }

    /// Waits until this member has caught up with the cluster after starting. The wait has no deadline. Returns `None`
    /// if the member stops first.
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
