//! Records of the raft messages between members: their metadata and delivery, but not the contents of log entries. To
//! save space, messages that differ only in their send and arrival times are stored as one group.

use crate::text::Text;
use serde::{Deserialize, Serialize};

/// A group of raft messages from one member to another that differ only in their send and arrival times.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "SerialisedMessages", into = "SerialisedMessages")]
pub struct Messages {
    /// Member that sent the messages.
    pub from: u64,
    /// Member to which the messages were sent.
    pub to: u64,
    /// Message type, as named in etcd's raft without the `Msg` prefix, such as `app` or `heartbeat`. A rejection has
    /// the suffix `-reject`.
    pub kind: Text,
    /// The sender's raft term.
    pub term: u64,
    /// Log index that the messages carry. Its meaning depends on the message type:
    /// - append: the index before the first entry;
    /// - response: the last acknowledged index or, in a rejection, the sender's last index;
    /// - vote request: the candidate's last index;
    /// - snapshot: the snapshot's index.
    pub index: u64,
    /// Number of log entries in each message.
    pub entries: u64,
    /// Commit index of the sender, for message types that carry it.
    pub commit: u64,
    /// Send time and delivery result of each message, in order. Times are in milliseconds since the start of the run.
    pub sent: Vec<(u64, MessageEnd)>,
}

/// Delivery result of a raft message. Times are in milliseconds since the start of the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MessageEnd {
    /// The message arrived at this time.
    Arrived(u64),
    /// The message was lost for this reason.
    Lost(Text),
    /// The message was still in flight when the run ended.
    Open,
}

/// Serialised form of [`Messages`], with the fields in the same order. The last field has two values per message. The
/// first is the time since the previous message was sent. The second is the latency, or the reason why the message did
/// not arrive.
#[derive(Serialize, Deserialize)]
struct SerialisedMessages(u64, u64, Text, u64, u64, u64, u64, Vec<MessageTimeOrLoss>);

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum MessageTimeOrLoss {
    Time(u64),
    Reason(Text),
    Open,
}

impl From<Messages> for SerialisedMessages {
    fn from(messages: Messages) -> SerialisedMessages {
        let mut before = 0;
        let mut values = Vec::with_capacity(2 * messages.sent.len());
        for (sent, end) in messages.sent {
            values.push(MessageTimeOrLoss::Time(sent.saturating_sub(before)));
            values.push(match end {
                MessageEnd::Arrived(at) => MessageTimeOrLoss::Time(at.saturating_sub(sent)),
                MessageEnd::Lost(reason) => MessageTimeOrLoss::Reason(reason),
                MessageEnd::Open => MessageTimeOrLoss::Open,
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

impl TryFrom<SerialisedMessages> for Messages {
    type Error = &'static str;

    fn try_from(row: SerialisedMessages) -> Result<Messages, &'static str> {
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
                MessageTimeOrLoss::Time(took) => {
                    MessageEnd::Arrived(at.checked_add(took).ok_or(TIME_OUT_OF_RANGE)?)
                }
                MessageTimeOrLoss::Reason(reason) => MessageEnd::Lost(reason),
                MessageTimeOrLoss::Open => MessageEnd::Open,
            };
            sent.push((at, end));
        }
        Ok(Messages {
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
