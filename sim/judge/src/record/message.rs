//! Records of the raft messages between members: their metadata and delivery, but not the contents of log entries. To
//! save space, messages that differ only in their send and arrival times are stored as one group.

use crate::text::Text;
use serde::{Deserialize, Serialize};

/// A group of raft messages from one member to another that differ only in their send and arrival times.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "SerialisedMessages", into = "SerialisedMessages")]
pub struct RaftMessageGroup {
    /// Member that sent the messages.
    pub from: u64,
    /// Member to which the messages were sent.
    pub to: u64,
    /// Type of the raft messages, such as `app` or `heartbeat`. It is the name that etcd's raft library uses, without
    /// the prefix `Msg`. If the messages are rejections, the name has the suffix `-reject`.
    pub kind: Text,
    /// The sender's raft term.
    pub term: u64,
    /// Log index that each raft message in this group carries. Its meaning depends on the message type:
    /// - In an append, it is the index that precedes the first appended entry.
    /// - In a successful response, it is the last index that the sender acknowledges.
    /// - In a rejection, it is the last index of the sender's log.
    /// - In a vote request, it is the last index of the candidate's log.
    /// - In a snapshot message, it is the index of the snapshot.
    pub index: u64,
    /// Number of log entries in each message.
    pub entries: u64,
    /// Commit index of the sender, for message types that carry it.
    pub commit: u64,
    /// One element for each message in this group, in the order of sending. Each element holds the time at which the
    /// message was sent, and whether it arrived. Times are in milliseconds since the start of the run.
    pub sent: Vec<(u64, RaftMessageDeliveryOutcome)>,
}

/// Delivery outcome of a raft message. Times are in milliseconds since the start of the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RaftMessageDeliveryOutcome {
    /// The message arrived at this time.
    Arrived(u64),
    /// The message was lost for this reason.
    Lost(Text),
    /// The delivery result is still open: the message was in flight when the run ended.
    Open,
}

/// Compact form in which [`RaftMessageGroup`] is serialised. The fields are in the same order as in that struct.
///
/// The last field holds two consecutive values for each message. The first value is the time since the previous message
/// was sent. The second value is the message's latency or, if the message did not arrive, the reason.
#[derive(Serialize, Deserialize)]
struct SerialisedMessages(u64, u64, Text, u64, u64, u64, u64, Vec<MessageTimeOrLoss>);

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum MessageTimeOrLoss {
    Time(u64),
    Reason(Text),
    Open,
}

impl From<RaftMessageGroup> for SerialisedMessages {
    fn from(messages: RaftMessageGroup) -> SerialisedMessages {
        let mut before = 0;
        let mut values = Vec::with_capacity(2 * messages.sent.len());
        for (sent, end) in messages.sent {
            values.push(MessageTimeOrLoss::Time(sent.saturating_sub(before)));
            values.push(match end {
                RaftMessageDeliveryOutcome::Arrived(at) => {
                    MessageTimeOrLoss::Time(at.saturating_sub(sent))
                }
                RaftMessageDeliveryOutcome::Lost(reason) => MessageTimeOrLoss::Reason(reason),
                RaftMessageDeliveryOutcome::Open => MessageTimeOrLoss::Open,
            });
            before = sent;
        }
        SerialisedMessages(
            messages.from,
            messages.to,
            messages.kind,
            messages.term,
            messages.index,
            messages.entries,
            messages.commit,
            values,
        )
    }
}

impl TryFrom<SerialisedMessages> for RaftMessageGroup {
    type Error = &'static str;

    fn try_from(row: SerialisedMessages) -> Result<RaftMessageGroup, &'static str> {
        const TIME_OUT_OF_RANGE: &str = "a raft message's send or arrival time is out of range";
        let SerialisedMessages(from, to, kind, term, index, entries, commit, values) = row;
        let mut sent = Vec::with_capacity(values.len() / 2);
        let mut at: u64 = 0;
        let mut values = values.into_iter();
        while let Some(after) = values.next() {
            let (MessageTimeOrLoss::Time(after), Some(end)) = (after, values.next()) else {
                return Err(
                    "each raft message needs two values: its send time, then its latency or why it was lost",
                );
            };
            at = at.checked_add(after).ok_or(TIME_OUT_OF_RANGE)?;
            let end = match end {
                MessageTimeOrLoss::Time(took) => RaftMessageDeliveryOutcome::Arrived(
                    at.checked_add(took).ok_or(TIME_OUT_OF_RANGE)?,
                ),
                MessageTimeOrLoss::Reason(reason) => RaftMessageDeliveryOutcome::Lost(reason),
                MessageTimeOrLoss::Open => RaftMessageDeliveryOutcome::Open,
            };
            sent.push((at, end));
        }
        Ok(RaftMessageGroup {
            from,
            to,
            kind,
            term,
            index,
            entries,
            commit,
            sent,
        })
    }
}
