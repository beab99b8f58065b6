//! Summarises raft messages for the simulator's message observer.

use crate::message_hooks::RaftMessageSummary;
use raft::eraftpb::{Message, MessageType};

/// Returns a summary of `message`, without the contents of its entries.
pub(super) fn summarise_message(message: &Message) -> RaftMessageSummary {
    let index = match message.get_msg_type() {
        MessageType::MsgSnapshot => message.get_snapshot().get_metadata().index,
        // The hint shows where the follower's log ends or diverges, which is more useful than the rejected index.
        MessageType::MsgAppendResponse if message.reject => message.reject_hint,
        _ => message.index,
    };
    RaftMessageSummary {
        from: message.from,
        to: message.to,
        kind: kind(message),
        term: message.term,
        index,
        entries: message.entries.len() as u64,
        commit: message.commit,
    }
}

fn kind(message: &Message) -> &'static str {
    match (message.get_msg_type(), message.reject) {
        (MessageType::MsgAppend, _) => "app",
        (MessageType::MsgAppendResponse, false) => "app-resp",
        (MessageType::MsgAppendResponse, true) => "app-reject",
        (MessageType::MsgHeartbeat, _) => "heartbeat",
        (MessageType::MsgHeartbeatResponse, _) => "heartbeat-resp",
        (MessageType::MsgRequestPreVote, _) => "pre-vote",
        (MessageType::MsgRequestPreVoteResponse, false) => "pre-vote-resp",
        (MessageType::MsgRequestPreVoteResponse, true) => "pre-vote-reject",
        (MessageType::MsgRequestVote, _) => "vote",
        (MessageType::MsgRequestVoteResponse, false) => "vote-resp",
        (MessageType::MsgRequestVoteResponse, true) => "vote-reject",
        (MessageType::MsgSnapshot, _) => "snap",
        (MessageType::MsgReadIndex, _) => "read-index",
        (MessageType::MsgReadIndexResp, _) => "read-index-resp",
        (MessageType::MsgTimeoutNow, _) => "timeout-now",
        (MessageType::MsgTransferLeader, _) => "transfer-leader",
        (MessageType::MsgPropose, _) => "prop",
        // These message types are local to raft.
        (
            MessageType::MsgHup
            | MessageType::MsgBeat
            | MessageType::MsgUnreachable
            | MessageType::MsgSnapStatus
            | MessageType::MsgCheckQuorum,
            _,
        ) => "local",
    }
}
