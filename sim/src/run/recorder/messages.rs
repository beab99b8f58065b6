//! Records the raft messages between members and whether they were delivered. The trace hash does not cover them, and
//! recording them does not affect the run.
//!
//! Arrival is observed directly, but loss can be inferred only at the end of the run. A loss is attributed to the first
//! outage that the message encountered. A connection survives an outage for up to [`PATIENCE`], so a message sent
//! shortly before the outage can be lost with the connection.

use super::members::Members;
use gatehouse::mail::{Fate, Letter};
use gatehouse::node::PEER_KEEPALIVE;
use gatehouse_judge::record::{self, MessageEnd, What};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// Maximum number of raft messages kept per run; the oldest are evicted. This covers an hour of a fault-free cluster
/// and takes about 50 megabytes of memory.
const MESSAGES_MAX: usize = 500_000;

/// Maximum number of groups of identical messages in one history event. It keeps each line of a history file within the
/// reader's length limit.
const GROUPS_PER_EVENT: usize = 500;

/// Time without traffic after which both ends close a peer connection.
const PATIENCE: Duration = PEER_KEEPALIVE
    .interval
    .saturating_add(PEER_KEEPALIVE.timeout);

/// A condition that prevents the delivery of raft messages. Members are identified by machine number, starting at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Hindrance {
    /// The link from the first member to the second is blocked.
    Cut(u64, u64),
    /// All traffic to and from the member is blocked.
    Isolated(u64),
    /// The member is down or paused.
    Away(u64),
}

/// Log of the raft messages of a run and of the outages that may have prevented their delivery.
#[derive(Default)]
pub(super) struct Messages {
    sent: VecDeque<Sent>,
    /// Number of old messages evicted from `sent`.
    left_out: u64,
    /// Start and end times of each outage in microseconds, in chronological order. The last interval may still be open.
    hindrances: BTreeMap<Hindrance, Vec<(u64, Option<u64>)>>,
}

struct Sent {
    at_us: u64,
    arrived_us: Option<u64>,
    /// Whether a message fault dropped the message before it reached a connection.
    is_lost: bool,
    letter: Letter,
}

impl Messages {
    /// Records that a member sends a raft message, and returns the message's sequence number.
    pub(super) fn sent(&mut self, at_us: u64, letter: Letter, fate: Fate) -> u64 {
        if self.sent.len() == MESSAGES_MAX {
            self.sent.pop_front();
            self.left_out += 1;
        }
        self.sent.push_back(Sent {
            at_us,
            arrived_us: None,
            is_lost: fate == Fate::Lost,
            letter,
        });
        self.left_out + self.sent.len() as u64 - 1
    }

    /// Records that the raft message with this sequence number has arrived.
    pub(super) fn arrived(&mut self, at_us: u64, number: u64) {
        let place = number.checked_sub(self.left_out);
        let place = place.and_then(|place| usize::try_from(place).ok());
        if let Some(sent) = place.and_then(|place| self.sent.get_mut(place)) {
            // For a duplicated message, only the first arrival counts.
            sent.arrived_us.get_or_insert(at_us);
        }
    }

    /// Records the start of an outage, unless the outage is already active.
    pub(super) fn hinder(&mut self, at_us: u64, what: Hindrance) {
        let times = self.hindrances.entry(what).or_default();
        if times.last().is_none_or(|(_, end)| end.is_some()) {
            times.push((at_us, None));
        }
    }

    /// Records the end of an outage, if the outage is active.
    pub(super) fn free(&mut self, at_us: u64, what: Hindrance) {
        let last = self.hindrances.get_mut(&what).and_then(|it| it.last_mut());
        if let Some((_, end)) = last {
            end.get_or_insert(at_us);
        }
    }

    /// Converts the message log to history events. There is always at least one event, which shows that messages were
    /// recorded.
    pub(super) fn tell(&self, end_us: u64, members: &Members) -> Vec<What> {
        let mut groups: Vec<record::Messages> = Vec::new();
        let mut known = BTreeMap::new();
        for sent in &self.sent {
            let letter = &sent.letter;
            // Omit delivered heartbeat responses: they carry no information and are half of a fault-free cluster's
            // traffic.
            if letter.kind == "heartbeat-resp" && sent.arrived_us.is_some() {
                continue;
            }
            // A node that never joined the cluster has no member number in the history.
            let machines = (members.machine(letter.from), members.machine(letter.to));
            let (Some(from), Some(to)) = machines else {
                continue;
            };
            let group = *known.entry(letter).or_insert_with(|| {
                groups.push(record::Messages {
                    from,
                    to,
                    kind: letter.kind.into(),
                    term: letter.term,
                    index: letter.index,
                    entries: letter.entries,
                    commit: letter.commit,
                    sent: Vec::new(),
                });
                groups.len() - 1
            });
            let end = self.end(sent, (from, to), end_us);
            groups[group].sent.push((sent.at_us / 1000, end));
        }
        let mut events = Vec::new();
        let mut rest = groups.into_iter().peekable();
        while events.is_empty() || rest.peek().is_some() {
            let messages = rest.by_ref().take(GROUPS_PER_EVENT).collect();
            events.push(What::Messages { messages });
        }
        events
    }

    fn end(&self, sent: &Sent, (from, to): (u64, u64), end_us: u64) -> MessageEnd {
        if let Some(arrived) = sent.arrived_us {
            return MessageEnd::Arrived(arrived / 1000);
        }
        if sent.is_lost {
            return MessageEnd::Lost("message loss".into());
        }
        let patience = u64::try_from(PATIENCE.as_micros()).expect("a few seconds");
        let given_up = sent.at_us + patience;
        let reasons = [
            (Hindrance::Cut(from, to), "partition"),
            (Hindrance::Cut(to, from), "partition"),
            (Hindrance::Isolated(from), "partition"),
            (Hindrance::Isolated(to), "partition"),
            (Hindrance::Away(to), "receiver away"),
            (Hindrance::Away(from), "sender stopped"),
        ];
        let met = reasons.iter().filter_map(|(what, reason)| {
            let since = self.since(*what, sent.at_us)?;
            (since <= given_up).then_some((since, *reason))
        });
        match met.min_by_key(|(since, _)| *since) {
            Some((_, reason)) => MessageEnd::Lost(reason.into()),
            None if given_up > end_us => MessageEnd::Open,
            // After an outage, two members need some time to reconnect.
            None => MessageEnd::Lost("no connection".into()),
        }
    }

    /// Returns the earliest time at or after `at_us` at which the outage is active, if there is one.
    fn since(&self, what: Hindrance, at_us: u64) -> Option<u64> {
        let times = self.hindrances.get(&what)?;
        let over = times.partition_point(|(_, end)| end.is_some_and(|end| end < at_us));
        times.get(over).map(|(begin, _)| at_us.max(*begin))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn letter(from: u64, to: u64) -> Letter {
        Letter {
            from,
            to,
            kind: "app",
            term: 2,
            index: 7,
            entries: 1,
            commit: 7,
        }
    }

    /// Returns the outcome of an undelivered message from n1 to n2, sent 5 s into a 60 s run with the given outages.
    fn lost(hindrances: &[(Hindrance, u64, u64)]) -> MessageEnd {
        let mut messages = Messages::default();
        for (what, begin, end) in hindrances {
            messages.hinder(*begin, *what);
            messages.free(*end, *what);
        }
        messages.sent(5_000_000, letter(1, 2), Fate::Sent);
        messages.end(&messages.sent[0], (1, 2), 60_000_000)
    }

    /// Test case: outages with their start and end times, and the expected reason for the loss.
    type Row = (&'static [(Hindrance, u64, u64)], &'static str);

    #[test]
    fn a_loss_has_the_first_reason_that_the_message_met() {
        use Hindrance::{Away, Cut, Isolated};
        let rows: &[Row] = &[
            (&[], "no connection"),
            (&[(Cut(1, 2), 4_000_000, 6_000_000)], "partition"),
            (&[(Cut(2, 1), 4_000_000, 6_000_000)], "partition"),
            (&[(Isolated(2), 4_000_000, 6_000_000)], "partition"),
            // The link was cut while the message was in flight.
            (&[(Cut(1, 2), 6_400_000, 9_000_000)], "partition"),
            (&[(Cut(1, 2), 6_600_000, 9_000_000)], "no connection"),
            // The outage had already ended, or affected other members.
            (&[(Cut(1, 2), 3_000_000, 4_000_000)], "no connection"),
            (&[(Cut(1, 3), 4_000_000, 6_000_000)], "no connection"),
            (&[(Away(2), 4_000_000, 6_000_000)], "receiver away"),
            (&[(Away(1), 5_000_001, 6_000_000)], "sender stopped"),
            (
                &[
                    (Away(2), 5_200_000, 6_000_000),
                    (Cut(1, 2), 5_100_000, 6_000_000),
                ],
                "partition",
            ),
        ];
        for (hindrances, reason) in rows {
            let expected = MessageEnd::Lost((*reason).into());
            assert_eq!(lost(hindrances), expected, "{hindrances:?}");
        }
    }

    #[test]
    fn what_the_end_of_the_run_overtakes_is_not_lost() {
        let mut messages = Messages::default();
        let number = messages.sent(5_000_000, letter(1, 2), Fate::Sent);
        let end = |messages: &Messages| messages.end(&messages.sent[0], (1, 2), 5_100_000);
        assert_eq!(end(&messages), MessageEnd::Open);
        messages.arrived(5_003_000, number);
        messages.arrived(5_009_000, number);
        assert_eq!(end(&messages), MessageEnd::Arrived(5_003));
    }

    #[test]
    fn the_newest_messages_are_kept() {
        let mut messages = Messages::default();
        let mut last = 0;
        for at_us in 0..=MESSAGES_MAX as u64 {
            last = messages.sent(at_us, letter(1, 2), Fate::Sent);
        }
        messages.arrived(MESSAGES_MAX as u64, 0);
        messages.arrived(MESSAGES_MAX as u64 + 5, last);
        assert_eq!(messages.sent.len(), MESSAGES_MAX);
        assert_eq!(messages.sent[0].arrived_us, None);
        let newest = messages.sent.back().unwrap();
        assert_eq!(newest.arrived_us, Some(newest.at_us + 5));
    }
}
