//! Keeps a large append from being sent again while it is still in transit.
//!
//! While raft probes a follower, it repeats the same append after every heartbeat response. Heartbeats overtake
//! appends, so on a slow network link the copies would pile up faster than they are sent. A repeated append is
//! therefore sent without its entries. The empty copy follows the original on the same stream, so the follower's
//! response to it shows whether the original was lost. If it was, raft's next attempt is sent in full.

use crate::tuning;
use raft::eraftpb::{Message, MessageType};

/// Keeps the entries of a large `MsgAppend` from being sent to a follower twice. It remembers the last large
/// `MsgAppend` that the follower has not answered yet. If raft repeats that message, the repeat is sent without its
/// entries.
#[derive(Debug, Default)]
pub(super) struct RepeatedMsgAppendFilter {
    /// Identifies the large append message that the follower has not answered yet. The pair holds the message's term
    /// and the log index just before its first entry.
    unanswered: Option<(u64, u64)>,
}

impl RepeatedMsgAppendFilter {
    /// Removes the log entries from the outgoing `message` if it is a repeat of a large `MsgAppend` that the follower
    /// has not answered yet. The original message may still be in transit, so sending the entries again would waste
    /// bandwidth.
    pub(super) fn filter(&mut self, message: &mut Message) {
        if message.get_msg_type() != MessageType::MsgAppend
            || entry_bytes(message) < tuning::large_append_bytes()
        {
            return;
        }
        let position = (message.term, message.index);
        if self.unanswered.replace(position) == Some(position) {
            message.clear_entries();
        }
    }

    /// Checks whether `message`, received from the follower, answers the large `MsgAppend` that this filter remembers
    /// as unanswered. If so, the filter forgets that `MsgAppend`.
    pub(super) fn received(&mut self, message: &Message) {
        if message.get_msg_type() == MessageType::MsgAppendResponse {
            self.unanswered.take_if(|(_, index)| {
                message.index == *index || (!message.reject && message.index > *index)
            });
        }
    }
}

/// Returns the payload size of the entries in `message`, in bytes.
pub(super) fn entry_bytes(message: &Message) -> usize {
    message.entries.iter().map(|entry| entry.data.len()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use raft::eraftpb::Entry;

    fn message(kind: MessageType, index: u64, reject: bool) -> Message {
        let mut message = Message::default();
        message.set_msg_type(kind);
        (message.index, message.reject) = (index, reject);
        message
    }

    fn is_sent_in_full(appends: &mut RepeatedMsgAppendFilter, index: u64) -> bool {
        let mut append = message(MessageType::MsgAppend, index, false);
        append.entries.push(Entry {
            data: vec![0; tuning::large_append_bytes()].into(),
            ..Entry::default()
        });
        appends.filter(&mut append);
        !append.entries.is_empty()
    }

    #[test]
    fn unanswered_large_append_message_is_resent_without_entries() {
        for (index, reject, is_response) in [
            (7, false, true),
            (8, false, true),
            (7, true, true),
            (6, false, false),
            (9, true, false),
        ] {
            let mut appends = RepeatedMsgAppendFilter::default();
            assert!(is_sent_in_full(&mut appends, 7));
            assert!(!is_sent_in_full(&mut appends, 7));
            appends.received(&message(MessageType::MsgAppendResponse, index, reject));
            assert_eq!(is_sent_in_full(&mut appends, 7), is_response, "{index}");
            assert!(is_sent_in_full(&mut appends, 8));
        }
    }
}
