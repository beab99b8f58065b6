//! Keeps a large append from being sent again while it is still in transit.
//!
//! While raft probes a follower, it repeats the same append after every heartbeat response. Heartbeats overtake
//! appends, so on a slow network link the copies would pile up faster than they are sent. A repeated append is
//! therefore sent without its entries. The empty copy follows the original on the same stream, so the follower's
//! response to it shows whether the original was lost. If it was, raft's next attempt is sent in full.

use raft::eraftpb::{Message, MessageType};

/// Minimum size of the entries in an append message, in bytes, for repeats of that message to be sent without entries.
/// For a smaller append, resending the entries costs less than an extra round trip.
const LARGE_APPEND_BYTES_MIN: usize = 512;

/// Tracks the last large append message that a follower has not answered yet, so that repeats of it can be sent without
/// entries.
#[derive(Debug, Default)]
pub(super) struct RepeatedAppendFilter {
    /// Term and previous log index of the append message that the follower has not answered yet.
    unanswered: Option<(u64, u64)>,
}

impl RepeatedAppendFilter {
    /// Strips the log entries from the outgoing `message` if it repeats an append that the follower has not answered
    /// yet.
    pub(super) fn filter(&mut self, message: &mut Message) {
        if message.get_msg_type() != MessageType::MsgAppend
            || entry_bytes(message) < LARGE_APPEND_BYTES_MIN
        {
            return;
        }
        let position = (message.term, message.index);
        if self.unanswered.replace(position) == Some(position) {
            message.clear_entries();
        }
    }

    /// Stops tracking the unanswered append message if `message`, received from the follower, is the response to it.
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

    fn is_sent_in_full(appends: &mut RepeatedAppendFilter, index: u64) -> bool {
        let mut append = message(MessageType::MsgAppend, index, false);
        append.entries.push(Entry {
            data: vec![0; LARGE_APPEND_BYTES_MIN].into(),
            ..Entry::default()
        });
        appends.filter(&mut append);
        !append.entries.is_empty()
    }

    #[test]
    fn large_append_is_resent_with_its_entries_only_after_a_response() {
        for (index, reject, is_response) in [
            (7, false, true),
            (8, false, true),
            (7, true, true),
            (6, false, false),
            (9, true, false),
        ] {
            let mut appends = RepeatedAppendFilter::default();
            assert!(is_sent_in_full(&mut appends, 7));
            assert!(!is_sent_in_full(&mut appends, 7));
            appends.received(&message(MessageType::MsgAppendResponse, index, reject));
            assert_eq!(is_sent_in_full(&mut appends, 7), is_response, "{index}");
            assert!(is_sent_in_full(&mut appends, 8));
        }
    }
}
