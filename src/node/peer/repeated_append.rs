//! Keeps a large append from being sent again while it is still in transit.
//!
//! Raft repeats its probe of a follower after every heartbeat response. Heartbeats overtake appends, so on a slow link
//! the copies would pile up faster than they are sent. A repeated append is therefore sent without its entries. It
//! follows the original on the same stream, so its response also reveals a lost original, and raft's next attempt is
//! then sent in full.

use raft::eraftpb::{Message, MessageType};

/// Minimum size of an append whose repetitions are sent without entries, in bytes. Resending a smaller one costs less
/// than the extra round trip.
const BYTES_MIN: usize = 512;

/// Tracks the last unanswered large append to one follower.
#[derive(Debug, Default)]
pub(super) struct RepeatedAppends {
    /// Term of the unanswered append, and the index of the entry before its first.
    unanswered: Option<(u64, u64)>,
}

impl RepeatedAppends {
    /// Removes the entries of an outgoing `message` that repeats the unanswered append.
    pub(super) fn filter(&mut self, message: &mut Message) {
        if message.get_msg_type() != MessageType::MsgAppend || entry_bytes(message) < BYTES_MIN {
            return;
        }
        let position = (message.term, message.index);
        if self.unanswered.replace(position) == Some(position) {
            message.clear_entries();
        }
    }

    /// Clears the unanswered append if `message` from the follower is a response to it.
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

    fn is_sent_in_full(appends: &mut RepeatedAppends, index: u64) -> bool {
        let mut append = message(MessageType::MsgAppend, index, false);
        append.entries.push(Entry {
            data: vec![0; BYTES_MIN].into(),
            ..Entry::default()
        });
        appends.filter(&mut append);
        !append.entries.is_empty()
    }

    #[test]
    fn append_is_resent_in_full_only_after_a_response() {
        for (index, reject, is_response) in [
            (7, false, true),
            (8, false, true),
            (7, true, true),
            (6, false, false),
            (9, true, false),
        ] {
            let mut appends = RepeatedAppends::default();
            assert!(is_sent_in_full(&mut appends, 7));
            assert!(!is_sent_in_full(&mut appends, 7));
            appends.received(&message(MessageType::MsgAppendResponse, index, reject));
            assert_eq!(is_sent_in_full(&mut appends, 7), is_response, "{index}");
            assert!(is_sent_in_full(&mut appends, 8));
        }
    }
}
