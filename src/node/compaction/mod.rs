//! Compaction that nobody has to ask for (`--auto-compaction-retention`). Every member looks at the revision from time to time, and
//! whoever leads proposes, in the cluster's own name, to forget what is older than it was told to keep. What comes of the entry
//! is decided where it is applied, and hangs on nobody's flags. Each member also lets go of log entries that are as old.

mod log_age;
mod schedule;
pub(super) mod sweeper;

use super::event::Event;
use super::{Node, NodeError};
use crate::config::Retention;
use crate::planted::{Bug, planted};
use crate::platform::Clock;
use crate::state::{ApplyError, Caller, Command, Op};
use log_age::LogAge;
use schedule::Schedule;
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};

/// Shortest sleep: a clock that runs slowly leaves a little to wait for, again and again.
const SLEEP_MIN: Duration = Duration::from_micros(1);

/// Compacts when it is time.
#[derive(Clone)]
pub struct Compaction {
    node: Node,
    clock: Clock,
}

impl Compaction {
    pub(super) fn new(node: Node, clock: Clock) -> Compaction {
        Compaction { node, clock }
    }

    /// Looks and compacts for as long as the member runs; ends at once where everything is to be kept.
    pub async fn run(self, retention: Retention) {
        let Some(mut schedule) = Schedule::new(retention, self.clock.mono()) else {
            return;
        };
        let mut log_age = LogAge::new(retention);
        loop {
            schedule.remember(self.revision());
            let applied = self.node.view().applied_index();
            if let Some(index) = log_age.look(self.clock.mono(), applied) {
                // A member that is too busy for it lets go of them with the next ones.
                let _ = self.node.submit(Event::Outlived(index));
            }
            self.wait(schedule.pause()).await;
            if self.node.check_leads().is_err() || planted(Bug::AutoCompactionB) {
                continue;
            }
            let Some(revision) = schedule.due(self.clock.mono(), self.revision()) else {
                continue;
            };
            match self.compact(revision).await {
                Ok(()) => schedule.done(self.clock.mono(), revision),
                Err(reason) => {
                    let retry = schedule.pause();
                    tracing::warn!(revision, %reason, ?retry, "not compacted; it is tried again");
                }
            }
        }
    }

    /// The newest revision that this member knows.
    fn revision(&self) -> i64 {
        self.node.view().state.meta().kv_revision
    }

    /// Waits until so much time has passed on the member's own clock.
    async fn wait(&self, time: Duration) {
        let end = self.clock.mono() + time;
        loop {
            let left = end.saturating_sub(self.clock.mono());
            if left.is_zero() {
                return;
            }
            sleep(left.max(SLEEP_MIN)).await;
        }
    }

    async fn compact(&self, revision: i64) -> Result<(), Unfinished> {
        let command = Command {
            request_id: self.node.next_request_id(),
            caller: Caller::INTERNAL,
            op: Op::Compact(revision),
        };
        let deadline = Instant::now() + self.node.config().request_timeout();
        match self.node.propose(command, deadline).await?.result {
            Ok(_) => tracing::info!(revision, "compacted"),
            // Somebody else has forgotten as much.
            Err(ApplyError::Compacted) => {}
            Err(refusal) => return Err(refusal.into()),
        }
        Ok(())
    }
}

impl Node {
    /// Waits until this member has removed from its store what the compaction to `revision` has made obsolete.
    pub(crate) async fn await_compaction(&self, revision: i64) -> Result<(), NodeError> {
        loop {
            let (caller, done) = oneshot::channel();
            match self.submit(Event::AwaitCompaction { revision, caller }) {
                Ok(()) => return done.await.map_err(|_| NodeError::Stopped),
                // The compaction has been applied, so the call must not be rejected any more.
                Err(NodeError::TooManyRequests) => sleep(self.config().heartbeat).await,
                Err(error) => return Err(error),
            }
        }
    }
}

/// Why nothing may have been compacted.
#[derive(Debug, thiserror::Error)]
enum Unfinished {
    #[error(transparent)]
    Node(#[from] NodeError),
    #[error(transparent)]
    Refused(#[from] ApplyError),
}
