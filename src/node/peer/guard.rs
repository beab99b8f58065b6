//! Validates incoming messages before raft sees them, because raft-rs panics on a message that contradicts its state.
//! If such a message is invalid, it is dropped. If it proves that this member's disk has lost data, the member stops.

use crate::node::failure::MemberError;
use crate::node::log::RaftLogStore;
use raft::RawNode;
use raft::eraftpb::{Message, MessageType};

/// Highest term that a peer's message may have. Raft panics if a later election makes the term overflow.
pub(in crate::node) const TERM_MAX: u64 = u64::MAX / 2;

/// Returns whether `message` is safe to pass to raft.
///
/// # Errors
/// Returns [`MemberError::LostEntries`] if the message shows that this member has lost log entries that it had
/// acknowledged. Returns [`MemberError::Forked`] if the message conflicts with an entry that this member has committed.
pub(in crate::node) fn admit(
    raft: &RawNode<RaftLogStore>,
    message: &Message,
) -> Result<bool, MemberError> {
    // Raft takes a message without a term for a local one, and skips all checks of the term. Only a forwarded ReadIndex
    // request has none, and raft panics if it has to forward one that has a term.
    if (message.term == 0) != (message.get_msg_type() == MessageType::MsgReadIndex)
        || message.term > TERM_MAX
    {
        return Ok(false);
    }
    match message.get_msg_type() {
        MessageType::MsgAppend => admit_append(raft, message),
        MessageType::MsgHeartbeat => admit_heartbeat(raft, message),
        // Raft reads the context from the message's only entry.
        MessageType::MsgReadIndex | MessageType::MsgReadIndexResp => Ok(message.entries.len() == 1),
        // In the current term, a follower cannot acknowledge an index beyond the end of this leader's log.
        MessageType::MsgAppendResponse => {
            let stale = message.term != raft.raft.term;
            Ok(stale || message.reject || message.index <= raft.raft.raft_log.last_index())
        }
        MessageType::MsgRequestVote
        | MessageType::MsgRequestVoteResponse
        | MessageType::MsgRequestPreVote
        | MessageType::MsgRequestPreVoteResponse
        | MessageType::MsgHeartbeatResponse => Ok(true),
        // A leader is transferring leadership to this member. A delayed message would trigger a needless election in a
        // later term.
        MessageType::MsgTimeoutNow => Ok(message.term == raft.raft.term),
        // Proposals and snapshots arrive as separate RPCs, and only the leader itself starts a leadership transfer. The
        // remaining types are local to raft.
        MessageType::MsgPropose
        | MessageType::MsgSnapshot
        | MessageType::MsgTransferLeader
        | MessageType::MsgHup
        | MessageType::MsgBeat
        | MessageType::MsgUnreachable
        | MessageType::MsgSnapStatus
        | MessageType::MsgCheckQuorum => Ok(false),
    }
}

fn admit_append(raft: &RawNode<RaftLogStore>, message: &Message) -> Result<bool, MemberError> {
    if message.term < raft.raft.term {
        return Ok(true);
    }
    // For raft, an index beyond the end of the log has term 0, so that term would match.
    if message.log_term == 0 && message.index > raft.raft.raft_log.last_index() {
        return Ok(false);
    }
    let (mut index, mut term) = (message.index, message.log_term.max(1));
    for entry in &message.entries {
        let follows = index.checked_add(1) == Some(entry.index)
            && (term..=message.term).contains(&entry.term);
        if !follows {
            return Ok(false);
        }
        (index, term) = (entry.index, entry.term);
        if entry.index > raft.raft.raft_log.committed {
            continue;
        }
        let committed = raft.raft.raft_log.term(entry.index)?;
        // Term 0 means that the entry has been compacted.
        if committed != 0 && committed != entry.term {
            let (index, leaders) = (entry.index, entry.term);
            return Err(MemberError::Forked {
                index,
                committed,
                leaders,
            });
        }
    }
    Ok(true)
}

fn admit_heartbeat(raft: &RawNode<RaftLogStore>, message: &Message) -> Result<bool, MemberError> {
    let last_index = raft.raft.raft_log.last_index();
    // A leader never sends a commit index beyond the index that this member has acknowledged.
    if message.term >= raft.raft.term && message.commit > last_index {
        return Err(MemberError::LostEntries {
            acknowledged: message.commit,
            last_index,
        });
    }
    Ok(true)
}
