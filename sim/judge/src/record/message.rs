//! What members said to each other: what each message was about and what became of it, and nothing of what entries say. Most
//! messages are much like others, so those that differ in their times alone are told together.

use crate::text::Text;
use serde::{Deserialize, Serialize};

/// Messages that one member sent to another one, all of them alike.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Row", into = "Row")]
pub struct Messages {
    /// Member that sent them.
    pub from: u64,
    /// Member that they were for.
    pub to: u64,
    /// What they are, by the name that etcd's raft has for it without its `Msg`: `app`, `heartbeat`. A response that refuses ends in
    /// `-reject`.
    pub kind: Text,
    /// The sender's raft term.
    pub term: u64,
    /// The log index that they are about: of the entry before the first one that they bring, of the last one that a response
    /// confirms or that its refusing sender has, of a candidate's last one, of a snapshot.
    pub index: u64,
    /// How many entries each brings.
    pub entries: u64,
    /// Up to which index their sender knows the log to be committed, where it says so.
    pub commit: u64,
    /// When each was sent, in order, and what became of it.
    pub sent: Vec<(u64, MessageEnd)>,
}

/// What became of a message. Times of messages are milliseconds since the start of the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MessageEnd {
    /// It arrived then.
    Arrived(u64),
    /// It was lost, for this reason.
    Lost(Text),
    /// The run was over first.
    Open,
}

/// Alike messages as they stand in a file, the fields in their order. For each message there are two figures: how long after the
/// one before it was sent, and after how long it arrived, or why it did not.
#[derive(Serialize, Deserialize)]
struct Row(u64, u64, Text, u64, u64, u64, u64, Vec<Figure>);

#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Figure {
    Time(u64),
    Reason(Text),
    Open,
}

impl From<Messages> for Row {
    fn from(messages: Messages) -> Row {
        let mut before = 0;
        let mut figures = Vec::with_capacity(2 * messages.sent.len());
        for (sent, end) in messages.sent {
            figures.push(Figure::Time(sent.saturating_sub(before)));
            figures.push(match end {
                MessageEnd::Arrived(at) => Figure::Time(at.saturating_sub(sent)),
                MessageEnd::Lost(reason) => Figure::Reason(reason),
                MessageEnd::Open => Figure::Open,
            });
            before = sent;
        }
        Row(
            messages.from,
            messages.to,
            messages.kind,
            messages.term,
            messages.index,
            messages.entries,
            messages.commit,
            figures,
        )
    }
}

impl TryFrom<Row> for Messages {
    type Error = &'static str;

    fn try_from(row: Row) -> Result<Messages, &'static str> {
        const TOO_LATE: &str = "a message at a time that no run reaches";
        let Row(from, to, kind, term, index, entries, commit, figures) = row;
        let mut sent = Vec::with_capacity(figures.len() / 2);
        let mut at: u64 = 0;
        let mut figures = figures.into_iter();
        while let Some(after) = figures.next() {
            let (Figure::Time(after), Some(end)) = (after, figures.next()) else {
                return Err("each message has two figures, and the first is a time");
            };
            at = at.checked_add(after).ok_or(TOO_LATE)?;
            let end = match end {
                Figure::Time(took) => MessageEnd::Arrived(at.checked_add(took).ok_or(TOO_LATE)?),
                Figure::Reason(reason) => MessageEnd::Lost(reason),
                Figure::Open => MessageEnd::Open,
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
