//! Records the raft messages between members and whether they were delivered. The trace hash does not cover them, and
//! recording them does not affect the run.
//!
//! The arrival of a message is observed directly, but its loss can be inferred only at the end of the run. A loss is
//! attributed to the first outage (a blocked network link or an unreachable member) that the message encountered. A
//! connection survives an outage for up to [`CONNECTION_TIMEOUT`], so a message sent shortly before the outage can be
//! lost with the connection.

use super::members::MembershipTracker;
use gatehouse::message_hooks::{MessageDeliveryDecision, RaftMessageSummary};
use gatehouse::node::PEER_KEEPALIVE;
use gatehouse_judge::record::{self, HistoryEventKind, RaftMessageDeliveryOutcome};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// Maximum number of raft messages that are kept for one run. Beyond that, the oldest messages are dropped. The limit
/// is enough for one hour of a fault-free cluster, and takes about 50 megabytes of memory.
const MESSAGES_MAX: usize = 500_000;

/// Maximum number of message groups in one event of the history. A group stands for all raft messages that have
/// identical contents.
///
/// Each event is one line of the history file, and the limit keeps that line short enough for the parser.
const GROUPS_PER_EVENT: usize = 500;

/// Time without traffic after which both ends close a peer connection.
const CONNECTION_TIMEOUT: Duration = PEER_KEEPALIVE
    .interval
    .saturating_add(PEER_KEEPALIVE.timeout);

/// A condition that prevents the delivery of raft messages, such as a blocked network link. The fields of the variants
/// identify members by the number of their simulated machine, starting at 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LinkOrMemberOutage {
    /// The network link from the first member to the second is blocked.
    LinkCut(u64, u64),
    /// All traffic to and from the member is blocked.
    Isolated(u64),
    DownOrPaused(u64),
}

/// Log of the raft messages of a run and of the outages that may have prevented their delivery.
#[derive(Default)]
pub(super) struct RaftMessageLog {
    sent: VecDeque<SentRaftMessage>,
    /// Number of old raft messages that were dropped from `sent` to limit its size.
    evicted: u64,
    /// For each outage, the periods in which it was in effect, in chronological order. A period is a start time and an
    /// end time in microseconds. The end time is `None` if the outage is still in effect.
    outages: BTreeMap<LinkOrMemberOutage, Vec<(u64, Option<u64>)>>,
}

struct SentRaftMessage {
    at_us: u64,
    arrived_us: Option<u64>,
    /// Whether the simulator deliberately dropped this one message before it was written to a connection. This is false
    /// for a message that was lost through an outage.
    is_dropped: bool,
    info: RaftMessageSummary,
}

impl RaftMessageLog {
    /// Records that a member sends a raft message, and returns the message's sequence number.
    pub(super) fn sent(
        &mut self,
        at_us: u64,
        info: RaftMessageSummary,
        fate: MessageDeliveryDecision,
    ) -> u64 {
        if self.sent.len() == MESSAGES_MAX {
            self.sent.pop_front();
            self.evicted += 1;
        }
        self.sent.push_back(SentRaftMessage {
            at_us,
            arrived_us: None,
            is_dropped: fate == MessageDeliveryDecision::Lost,
            info,
        });
        self.evicted + self.sent.len() as u64 - 1
    }

    /// Records that the raft message with this sequence number has arrived.
    pub(super) fn arrived(&mut self, at_us: u64, number: u64) {
        let index = number.checked_sub(self.evicted);
        let index = index.and_then(|index| usize::try_from(index).ok());
        if let Some(sent) = index.and_then(|index| self.sent.get_mut(index)) {
            // For a duplicated message, only the first arrival counts.
            sent.arrived_us.get_or_insert(at_us);
        }
    }

    /// Records that `outage` begins to block raft messages at time `at_us`. Does nothing if the same outage is already
    /// in effect.
    pub(super) fn start_outage(&mut self, at_us: u64, outage: LinkOrMemberOutage) {
        let times = self.outages.entry(outage).or_default();
        if times.last().is_none_or(|(_, end)| end.is_some()) {
            times.push((at_us, None));
        }
    }

    /// Records the end of an outage, if the outage is active.
    pub(super) fn end_outage(&mut self, at_us: u64, outage: LinkOrMemberOutage) {
        let last = self
            .outages
            .get_mut(&outage)
            .and_then(|times| times.last_mut());
        if let Some((_, end)) = last {
            end.get_or_insert(at_us);
        }
    }

    /// Converts the recorded raft messages into events for the history. Returns at least one event even if no message
    /// was sent, so that the history shows that the recording of messages was enabled.
    pub(super) fn to_events(
        &self,
        end_us: u64,
        members: &MembershipTracker,
    ) -> Vec<HistoryEventKind> {
        let mut groups: Vec<record::RaftMessageGroup> = Vec::new();
        let mut group_indexes = BTreeMap::new();
        for sent in &self.sent {
            let info = &sent.info;
            // Omit delivered heartbeat responses: they carry no information and are half of a fault-free cluster's
            // traffic.
            if info.kind == "heartbeat-resp" && sent.arrived_us.is_some() {
                continue;
            }
            // A node that never joined the cluster has no member number in the history.
            let machines = (members.machine(info.from), members.machine(info.to));
            let (Some(from), Some(to)) = machines else {
                continue;
            };
            let group = *group_indexes.entry(info).or_insert_with(|| {
                groups.push(record::RaftMessageGroup {
                    from,
                    to,
                    kind: info.kind.into(),
                    term: info.term,
                    index: info.index,
                    entries: info.entries,
                    commit: info.commit,
                    sent: Vec::new(),
                });
                groups.len() - 1
            });
            let end = self.delivery_outcome(sent, (from, to), end_us);
            groups[group].sent.push((sent.at_us / 1000, end));
        }
        let mut events = Vec::new();
        let mut rest = groups.into_iter().peekable();
        while events.is_empty() || rest.peek().is_some() {
            let messages = rest.by_ref().take(GROUPS_PER_EVENT).collect();
            events.push(HistoryEventKind::Messages { messages });
        }
        events
    }

    fn delivery_outcome(
        &self,
        sent: &SentRaftMessage,
        (from, to): (u64, u64),
        end_us: u64,
    ) -> RaftMessageDeliveryOutcome {
        if let Some(arrived) = sent.arrived_us {
            return RaftMessageDeliveryOutcome::Arrived(arrived / 1000);
        }
        if sent.is_dropped {
            return RaftMessageDeliveryOutcome::Lost("message loss".into());
        }
        let timeout_us = u64::try_from(CONNECTION_TIMEOUT.as_micros())
            .expect("the connection timeout of a few seconds fits in u64 microseconds");
        let closed_at_us = sent.at_us + timeout_us;
        let reasons = [
            (LinkOrMemberOutage::LinkCut(from, to), "partition"),
            (LinkOrMemberOutage::LinkCut(to, from), "partition"),
            (LinkOrMemberOutage::Isolated(from), "partition"),
            (LinkOrMemberOutage::Isolated(to), "partition"),
            (LinkOrMemberOutage::DownOrPaused(to), "receiver unavailable"),
            (LinkOrMemberOutage::DownOrPaused(from), "sender stopped"),
        ];
        let encountered = reasons.iter().filter_map(|(outage, reason)| {
            let since = self.first_active_time(*outage, sent.at_us)?;
            (since <= closed_at_us).then_some((since, *reason))
        });
        match encountered.min_by_key(|(since, _)| *since) {
            Some((_, reason)) => RaftMessageDeliveryOutcome::Lost(reason.into()),
            None if closed_at_us > end_us => RaftMessageDeliveryOutcome::Open,
            // After an outage, two members need some time to reconnect.
            None => RaftMessageDeliveryOutcome::Lost("no connection".into()),
        }
    }

    /// Returns the earliest time, at or after `at_us`, at which `outage` is in effect. Returns `None` if there is no
    /// such time.
    fn first_active_time(&self, outage: LinkOrMemberOutage, at_us: u64) -> Option<u64> {
        let times = self.outages.get(&outage)?;
        let ended = times.partition_point(|(_, end)| end.is_some_and(|end| end < at_us));
        times.get(ended).map(|(begin, _)| at_us.max(*begin))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn append_message(from: u64, to: u64) -> RaftMessageSummary {
        RaftMessageSummary {
            from,
            to,
            kind: "app",
            term: 2,
            index: 7,
            entries: 1,
            commit: 7,
        }
    }

    /// Simulates a 60 s run with the given outages, in which member n1 sends a raft message to n2 after 5 s and the
    /// message never arrives. Returns the outcome that is recorded for the message.
    fn undelivered_outcome(
        outages: &[(LinkOrMemberOutage, u64, u64)],
    ) -> RaftMessageDeliveryOutcome {
        let mut messages = RaftMessageLog::default();
        for (outage, begin, end) in outages {
            messages.start_outage(*begin, *outage);
            messages.end_outage(*end, *outage);
        }
        messages.sent(
            5_000_000,
            append_message(1, 2),
            MessageDeliveryDecision::Sent,
        );
        messages.delivery_outcome(&messages.sent[0], (1, 2), 60_000_000)
    }

    /// Test case for a lost raft message. The first element lists the outages, each with its start and end time. The
    /// second is the reason that should be reported for the loss.
    type MessageLossCase = (&'static [(LinkOrMemberOutage, u64, u64)], &'static str);

    #[test]
    fn loss_of_a_raft_message_is_attributed_to_the_earliest_relevant_outage() {
        use LinkOrMemberOutage::{DownOrPaused, Isolated, LinkCut};
        let rows: &[MessageLossCase] = &[
            (&[], "no connection"),
            (&[(LinkCut(1, 2), 4_000_000, 6_000_000)], "partition"),
            (&[(LinkCut(2, 1), 4_000_000, 6_000_000)], "partition"),
            (&[(Isolated(2), 4_000_000, 6_000_000)], "partition"),
            // The link was cut while the message was in flight.
            (&[(LinkCut(1, 2), 6_400_000, 9_000_000)], "partition"),
            (&[(LinkCut(1, 2), 6_600_000, 9_000_000)], "no connection"),
            // The outage had already ended, or affected other members.
            (&[(LinkCut(1, 2), 3_000_000, 4_000_000)], "no connection"),
            (&[(LinkCut(1, 3), 4_000_000, 6_000_000)], "no connection"),
            (
                &[(DownOrPaused(2), 4_000_000, 6_000_000)],
                "receiver unavailable",
            ),
            (&[(DownOrPaused(1), 5_000_001, 6_000_000)], "sender stopped"),
            (
                &[
                    (DownOrPaused(2), 5_200_000, 6_000_000),
                    (LinkCut(1, 2), 5_100_000, 6_000_000),
                ],
                "partition",
            ),
        ];
        for (outages, reason) in rows {
            let expected = RaftMessageDeliveryOutcome::Lost((*reason).into());
            assert_eq!(undelivered_outcome(outages), expected, "{outages:?}");
        }
    }

    #[test]
    fn message_in_flight_at_the_end_of_the_run_is_not_reported_lost() {
        let mut messages = RaftMessageLog::default();
        let number = messages.sent(
            5_000_000,
            append_message(1, 2),
            MessageDeliveryDecision::Sent,
        );
        let end = |messages: &RaftMessageLog| {
            messages.delivery_outcome(&messages.sent[0], (1, 2), 5_100_000)
        };
        assert_eq!(end(&messages), RaftMessageDeliveryOutcome::Open);
        messages.arrived(5_003_000, number);
        messages.arrived(5_009_000, number);
        assert_eq!(end(&messages), RaftMessageDeliveryOutcome::Arrived(5_003));
    }

    #[test]
    fn message_log_evicts_the_oldest_message_when_full() {
        let mut messages = RaftMessageLog::default();
        let mut last = 0;
        for at_us in 0..=MESSAGES_MAX as u64 {
            last = messages.sent(at_us, append_message(1, 2), MessageDeliveryDecision::Sent);
        }
        messages.arrived(MESSAGES_MAX as u64, 0);
        messages.arrived(MESSAGES_MAX as u64 + 5, last);
        assert_eq!(messages.sent.len(), MESSAGES_MAX);
        assert_eq!(messages.sent[0].arrived_us, None);
        let newest = messages.sent.back().unwrap();
        assert_eq!(newest.arrived_us, Some(newest.at_us + 5));
    }
}
