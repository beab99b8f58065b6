//! Automatic compaction (`--auto-compaction-retention`). Every member periodically records the current revision, and
//! the leader proposes a compaction of the history that is older than the leader's retention setting. The effect of
//! that log entry does not depend on the flags of the members that apply it. Each member also truncates raft log
//! entries that are older than the retention.

mod log_age;
mod schedule;
pub(super) mod sweeper;

use super::event::EventLoopInput;
use super::{Node, NodeError};
use crate::config::AutoCompactionRetention;
use crate::platform::Clock;
use crate::state::{ApplyError, Caller, Command, Op};
use futures_util::future::{BoxFuture, FutureExt as _, pending};
use log_age::RaftLogAgeTracker;
use schedule::CompactionSchedule;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Shortest sleep that the compaction task makes. The task sleeps repeatedly until the member's clock reaches a target
/// time. If that clock runs slow, each sleep ends a little early. Without this minimum, the sleeps would get ever
/// shorter and the target time would never be reached.
const SLEEP_MIN: Duration = Duration::from_micros(1);

/// Background task that compacts key history automatically, as set by `--auto-compaction-retention`.
#[derive(Clone)]
pub struct AutoCompactor {
    node: Node,
    clock: Clock,
}

struct RunningCompaction<'a> {
    started: Duration,
    revision: i64,
    result: BoxFuture<'a, Result<(), AutoCompactionError>>,
}

impl RunningCompaction<'_> {
    /// Drives the `running` compaction, if any, and records its result. Never returns, so that the end of a compaction
    /// does not shorten the sampling interval.
    async fn finish(running: &mut Option<Self>, schedule: &mut CompactionSchedule) {
        if let Some(compaction) = running {
            let revision = compaction.revision;
            match (&mut compaction.result).await {
                Ok(()) => schedule.record_compaction(compaction.started, revision),
                Err(reason) => {
                    tracing::warn!(revision, %reason, "automatic compaction failed; will retry");
                }
            }
            *running = None;
        }
        pending().await
    }
}

impl AutoCompactor {
    pub(super) fn new(node: Node, clock: Clock) -> AutoCompactor {
        AutoCompactor { node, clock }
    }

    /// Periodically records the current revision and compacts old history, for as long as the member runs. Returns
    /// immediately if `retention` keeps all history.
    pub async fn run(self, retention: AutoCompactionRetention) {
        let Some(mut schedule) = CompactionSchedule::new(retention, self.clock.mono()) else {
            return;
        };
        let mut log_age = RaftLogAgeTracker::new(retention);
        let mut running: Option<RunningCompaction<'_>> = None;
        loop {
            schedule.record_revision(self.revision());
            let applied = self.node.view().applied_index();
            if let Some(index) = log_age.sample(self.clock.mono(), applied) {
                // If the event queue is full, a later request truncates these entries too.
                let _ = self.node.submit(EventLoopInput::TruncateLog(index));
            }
            // Sampling continues during a compaction. Otherwise, a slow one would lengthen the retention.
            let interval = schedule.sample_interval();
            tokio::select! {
                biased;
                () = RunningCompaction::finish(&mut running, &mut schedule) => {}
                () = self.wait(interval) => {}
            }
            let leads = self.node.check_leads().is_ok();
            if running.is_none() && leads {
                running = self.start_if_due(&mut schedule);
            }
        }
    }

    fn start_if_due(&self, schedule: &mut CompactionSchedule) -> Option<RunningCompaction<'_>> {
        let started = self.clock.mono();
        let view = self.node.view();
        let revision = schedule.due(started, |count| view.state.revision_before(count))?;
        assert!(
            !cfg!(simulated) || self.node.check_leads().is_ok(),
            "only the leader's retention counts"
        );
        Some(RunningCompaction {
            started,
            revision,
            result: self.compact(revision).boxed(),
        })
    }

    /// Returns the newest revision that this member has applied.
    fn revision(&self) -> i64 {
        self.node.view().state.meta().kv_revision
    }

    /// Sleeps until `time` has passed on the member's own clock.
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

    async fn compact(&self, revision: i64) -> Result<(), AutoCompactionError> {
        let command = Command {
            request_id: self.node.next_request_id(),
            caller: Caller::INTERNAL,
            op: Op::Compact(revision),
        };
        let deadline = Instant::now() + self.node.config().request_timeout();
        match self.node.propose(command, deadline).await?.result {
            Ok(_) => tracing::info!(revision, "compacted"),
            // The history has already been compacted to this revision or beyond.
            Err(ApplyError::Compacted) => {}
            Err(error) => return Err(error.into()),
        }
        Ok(())
    }
}

impl Node {
    /// Waits until the compaction to `revision` is physically complete on this member. It is complete once all key
    /// versions that it made obsolete have been removed from the store.
    pub(crate) async fn await_compaction(&self, revision: i64) -> Result<(), NodeError> {
        let swept = &self.shared().swept_revision;
        let swept = swept.wait_for(|swept| *swept >= revision).await;
        swept.map(drop).ok_or(NodeError::Stopped)
    }
}

/// Error from an automatic compaction. An error does not prove that the compaction had no effect, because its log entry
/// may have been applied anyway.
#[derive(Debug, thiserror::Error)]
enum AutoCompactionError {
    #[error(transparent)]
    Node(#[from] NodeError),
    #[error(transparent)]
    Rejected(#[from] ApplyError),
}
