//! Heartbeats that a separate task sends while the event loop applies a large deletion, so that the deletion causes no
//! election.
//!
//! A leader repeats a heartbeat, and a follower repeats a heartbeat response. Neither message has a commit index or a
//! ReadIndex context, so it commits no entry and confirms no read. It only restarts the receiver's election timeout. A
//! busy member does not tick, so it starts no election itself.

use super::message_info::summarise_message;
use crate::message_hooks::{self, MessageDeliveryDecision, TrackedRaftMessageId};
use raft::eraftpb::{Message, MessageType};
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

/// Number of election timeouts after which the heartbeats stop. A leader whose disk hangs during a deletion must be
/// replaced eventually.
const ELECTION_TIMEOUTS_MAX: u32 = 60;

/// The send queue of a connection to a peer.
pub(super) type SendQueue = mpsc::Sender<(Message, TrackedRaftMessageId)>;

/// The task that sends the heartbeats. Dropping this value stops it.
pub(in crate::node) struct BackgroundHeartbeats(JoinHandle<()>);

impl BackgroundHeartbeats {
    /// Puts each message into its queue now, and again after every `interval`.
    pub(super) fn start(
        messages: Vec<(Message, SendQueue)>,
        interval: Duration,
        election_ticks: u32,
    ) -> BackgroundHeartbeats {
        BackgroundHeartbeats(tokio::spawn(async move {
            for _ in 0..election_ticks.saturating_mul(ELECTION_TIMEOUTS_MAX) {
                for (message, queue) in &messages {
                    let summary = || summarise_message(message);
                    let id = message_hooks::sent(MessageDeliveryDecision::Sent, summary);
                    // As with any message, a full queue drops it.
                    let _ = queue.try_send((message.clone(), id));
                }
                tokio::time::sleep(interval).await;
            }
        }))
    }
}

impl Drop for BackgroundHeartbeats {
    fn drop(&mut self) {
        self.0.abort();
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
