//! Gives a call a view whose staleness is bounded, without a barrier for each call.

use super::{Node, NodeError, ReadView};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

impl Node {
    /// Whether a view that is loaded after this call is less than `age` out of date.
    pub(crate) fn is_recent(&self, age: Duration) -> bool {
        self.shared().last_barrier.is_within(age)
    }

    /// Returns a view that was less than `age` out of date when this call began. Waits at a barrier if the last one began
    /// longer ago.
    pub(crate) async fn recent_view(
        &self,
        age: Duration,
        deadline: Instant,
    ) -> Result<Arc<ReadView>, NodeError> {
        match self.is_recent(age) {
            true => Ok(self.view()),
            // Boxed, so that it does not enlarge the future of every call.
            false => Box::pin(self.barrier(deadline)).await,
        }
    }
}
