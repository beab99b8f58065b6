//! Heartbeats that a separate task sends while the event loop takes a long step, such as a large deletion, so that the
//! step causes no election.
//!
//! A leader repeats a heartbeat, and a follower repeats a heartbeat response. Neither message has a commit index or a
//! ReadIndex context, so it commits no entry and confirms no read. It only restarts the receiver's election timeout. A
//! busy member does not tick, so it starts no election itself.
//!
//! In the field `index`, which raft leaves unused in both messages, the member reports for how many milliseconds it has
//! been busy. The leader needs this to delay the expiry of leases. Earlier releases ignore the field.

use super::message_info::summarise_message;
use crate::message_hooks::{self, MessageDeliveryDecision, TrackedRaftMessageId};
use crate::platform::Clock;
use raft::eraftpb::{Message, MessageType};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

/// Number of election timeouts after which the heartbeats stop. A leader whose disk hangs during a deletion must be
/// replaced eventually.
const ELECTION_TIMEOUTS_MAX: u32 = 60;

pub(super) type SendQueue = mpsc::Sender<(Message, TrackedRaftMessageId)>;

/// The task that sends the heartbeats. Dropping this value stops it.
pub(in crate::node) struct BackgroundHeartbeats {
    task: JoinHandle<()>,
    clock: Clock,
    started: Duration,
}

impl BackgroundHeartbeats {
    /// Puts each message into its queue now, and again after every `interval`.
    pub(super) fn start(
        messages: Vec<(Message, SendQueue)>,
        interval: Duration,
        election_ticks: u32,
        clock: Clock,
    ) -> BackgroundHeartbeats {
        let (started, task_clock) = (clock.mono(), clock.clone());
        let task = tokio::spawn(async move {
            for _ in 0..election_ticks.saturating_mul(ELECTION_TIMEOUTS_MAX) {
                let busy_ms = task_clock.mono().saturating_sub(started).as_millis();
                for (message, queue) in &messages {
                    let message = Message {
                        index: u64::try_from(busy_ms).unwrap_or(u64::MAX),
                        ..message.clone()
                    };
                    let summary = || summarise_message(&message);
                    let id = message_hooks::sent(MessageDeliveryDecision::Sent, summary);
                    // As with any message, a full queue drops it.
                    let _ = queue.try_send((message, id));
                }
                tokio::time::sleep(interval).await;
            }
        });
        BackgroundHeartbeats {
            task,
            clock,
            started,
        }
    }

    /// Stops the heartbeats, and returns the time since they started.
    pub(in crate::node) fn stop(self) -> Duration {
        self.clock.mono().saturating_sub(self.started)
    }
}

impl Drop for BackgroundHeartbeats {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Returns the message that the member `from` repeats to its peer `to`, or `None` if neither of them is `leader`.
pub(super) fn heartbeat(from: u64, to: u64, term: u64, leader: u64) -> Option<Message> {
    let msg_type = match leader {
        _ if leader == from => MessageType::MsgHeartbeat,
        _ if leader == to => MessageType::MsgHeartbeatResponse,
        _ => return None,
    };
    Some(Message {
        msg_type,
        from,
        to,
        term,
        ..Message::default()
    })
}

/// Returns for how long the follower that sent `message` has been busy, or `None` if it does not report that.
pub(in crate::node) fn follower_busy_time(message: &Message) -> Option<Duration> {
    let is_report = message.msg_type == MessageType::MsgHeartbeatResponse && message.index > 0;
    is_report.then(|| Duration::from_millis(message.index))
}
