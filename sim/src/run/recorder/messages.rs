//! What members said to each other, and what became of it. The trace hash covers none of this, and a run that keeps no messages is
//! the same run.
//!
//! That a message arrived is seen; that it was lost is not, and shows only in the end. The reason is then the first hindrance that
//! it met: a connection survives one for as long as [`PATIENCE`], so that what was sent shortly before is lost with it.

use super::members::Members;
use gatehouse::mail::{Fate, Letter};
use gatehouse::node::PEER_KEEPALIVE;
use gatehouse_judge::record::{self, MessageEnd, What};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// Messages that a run keeps, the newest ones: those of an hour of a calm cluster, and about 50 megabytes of memory.
const MESSAGES_MAX: usize = 500_000;

/// Groups of like messages that one event tells of: no line of a history is to be too long for a reader of the file.
const GROUPS_PER_EVENT: usize = 500;

/// After so much silence, both ends of a connection give it up.
const PATIENCE: Duration = PEER_KEEPALIVE
    .interval
    .saturating_add(PEER_KEEPALIVE.timeout);

/// What keeps messages from arriving. Members are machines, from 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Hindrance {
    /// Nothing passes from one to the other.
    Cut(u64, u64),
    /// Nothing passes to or from one.
    Isolated(u64),
    /// One is down or frozen.
    Away(u64),
}

/// The messages of a run, and all that kept some of them from arriving.
#[derive(Default)]
pub(super) struct Messages {
    sent: VecDeque<Sent>,
    /// How many older ones have been left out.
    left_out: u64,
    /// From when to when each hindrance was there, in order. The last one may have no end yet.
    hindrances: BTreeMap<Hindrance, Vec<(u64, Option<u64>)>>,
}

struct Sent {
    at_us: u64,
    arrived_us: Option<u64>,
    /// Whether it was lost by itself, and no connection ever saw it.
    is_lost: bool,
    letter: Letter,
}

impl Messages {
    /// A member sends a message; gives its number.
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

    /// A message is where it was sent to.
    pub(super) fn arrived(&mut self, at_us: u64, number: u64) {
        let place = number.checked_sub(self.left_out);
        let place = place.and_then(|place| usize::try_from(place).ok());
        if let Some(sent) = place.and_then(|place| self.sent.get_mut(place)) {
            // Of one that was doubled, the first counts.
            sent.arrived_us.get_or_insert(at_us);
        }
    }

    /// Something begins to keep messages from arriving.
    pub(super) fn hinder(&mut self, at_us: u64, what: Hindrance) {
        let times = self.hindrances.entry(what).or_default();
        if times.last().is_none_or(|(_, end)| end.is_some()) {
            times.push((at_us, None));
        }
    }

    /// It does so no more.
    pub(super) fn free(&mut self, at_us: u64, what: Hindrance) {
        let last = self.hindrances.get_mut(&what).and_then(|it| it.last_mut());
        if let Some((_, end)) = last {
            end.get_or_insert(at_us);
        }
    }

    /// The events that tell of it all: one at least, which says that messages were watched.
    pub(super) fn tell(&self, end_us: u64, members: &Members) -> Vec<What> {
        let mut groups: Vec<record::Messages> = Vec::new();
        let mut known = BTreeMap::new();
        for sent in &self.sent {
            let letter = &sent.letter;
            // That a heartbeat was answered is what everybody expects, and half of what is said in a calm cluster.
            if letter.kind == "heartbeat-resp" && sent.arrived_us.is_some() {
                continue;
            }
            // One that never came into the cluster is nobody in the history.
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
            // After a hindrance, two members take a while to find each other again.
            None => MessageEnd::Lost("no connection".into()),
        }
    }

    /// From when on a hindrance is met by what is sent at `at_us`.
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

    /// What becomes of a message from n1 to n2 at 5 s that never arrives, in a run of a minute.
    fn lost(hindrances: &[(Hindrance, u64, u64)]) -> MessageEnd {
        let mut messages = Messages::default();
        for (what, begin, end) in hindrances {
            messages.hinder(*begin, *what);
            messages.free(*end, *what);
        }
        messages.sent(5_000_000, letter(1, 2), Fate::Sent);
        messages.end(&messages.sent[0], (1, 2), 60_000_000)
    }

    /// What hindered messages, and what is told of it.
    type Row = (&'static [(Hindrance, u64, u64)], &'static str);

    #[test]
    fn a_loss_has_the_first_reason_that_the_message_met() {
        use Hindrance::{Away, Cut, Isolated};
        let rows: &[Row] = &[
            (&[], "no connection"),
            (&[(Cut(1, 2), 4_000_000, 6_000_000)], "partition"),
            (&[(Cut(2, 1), 4_000_000, 6_000_000)], "partition"),
            (&[(Isolated(2), 4_000_000, 6_000_000)], "partition"),
            // The connection broke with it on the way.
            (&[(Cut(1, 2), 6_400_000, 9_000_000)], "partition"),
            (&[(Cut(1, 2), 6_600_000, 9_000_000)], "no connection"),
            // It was over, or hit others.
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
