//! The facts that every kind of history has: its calls, its parsed faults and the members' clocks. One scan collects them,
//! together with the events that several rules look up.

use super::clocks::MemberClocks;
use crate::record::calls::{self, Call};
use crate::record::{
    ClusterReport, FaultEvent, History, HistoryEventKind, IssuedJwt, WatchResponse,
};
use std::collections::BTreeMap;

/// Position of an event in the history. Positions are ordered by event number, because several events may have the same
/// time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HistoryEventNumberAndTime {
    /// Index of the event in the history, counted from 0.
    pub(crate) event: usize,
    /// Virtual time of the event, in microseconds.
    pub(crate) at_us: u64,
}

#[derive(Debug)]
pub(crate) struct Timeline<'h> {
    pub(crate) history: &'h History,
    /// The calls, by number.
    pub(crate) calls: BTreeMap<u64, Call<'h>>,
    /// The faults, by the index of their event.
    pub(crate) faults: BTreeMap<usize, FaultEvent<&'h str>>,
    pub(crate) clocks: MemberClocks,
    /// Time at which the simulator healed all faults.
    pub(crate) healed_us: Option<u64>,
    /// Each start of a Gatehouse member.
    pub(crate) starts: Vec<(HistoryEventNumberAndTime, u64)>,
    /// The event and the member of each installation of a snapshot.
    installations: Vec<(usize, u64)>,
    pub(crate) elections: Vec<LeaderElection>,
    /// The call and the log index of each decision that a Gatehouse member took from its own state.
    pub(crate) served: Vec<(u64, u64)>,
    /// The JWTs, by the number of the call that produced them.
    pub(crate) jwts: BTreeMap<u64, &'h IssuedJwt>,
    /// The single responses of each watch call that has them.
    pub(crate) watch_streams: BTreeMap<u64, &'h [WatchResponse]>,
    /// The responses in which etcd describes the cluster, each with the number of its call.
    pub(crate) cluster_reports: Vec<(u64, &'h ClusterReport)>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaderElection {
    pub(crate) at: HistoryEventNumberAndTime,
    pub(crate) term: u64,
    pub(crate) member: u64,
}

impl<'h> Timeline<'h> {
    pub(crate) fn of(history: &'h History) -> Timeline<'h> {
        let mut it = Timeline {
            history,
            calls: calls::read(history),
            faults: BTreeMap::new(),
            clocks: MemberClocks::of(&history.events),
            healed_us: None,
            starts: Vec::new(),
            installations: Vec::new(),
            elections: Vec::new(),
            served: Vec::new(),
            jwts: BTreeMap::new(),
            watch_streams: BTreeMap::new(),
            cluster_reports: Vec::new(),
        };
        for (at, what) in events(history) {
            use HistoryEventKind as E;
            match *what {
                E::Fault { ref what } => _ = it.faults.insert(at.event, what.borrowed()),
                E::Healed => _ = it.healed_us.get_or_insert(at.at_us),
                E::Started { member, .. } => it.starts.push((at, member)),
                E::Installed(ref to) => it.installations.push((at.event, to.member)),
                E::Role {
                    member,
                    term,
                    leader,
                } if leader => it.elections.push(LeaderElection { at, term, member }),
                E::Served { call, index, .. } => it.served.push((call, index)),
                E::Signed(ref jwt) => _ = it.jwts.insert(jwt.call, jwt),
                E::WatchStream {
                    call,
                    ref responses,
                } => _ = it.watch_streams.insert(call, responses),
                E::Reported { call, ref cluster } => it.cluster_reports.push((call, cluster)),
                _ => {}
            }
        }
        it
    }

    /// Returns the calls in the order in which they were sent.
    pub(crate) fn calls_in_order(&self) -> impl Iterator<Item = Call<'h>> {
        let mut calls = Vec::from_iter(self.calls.values());
        calls.sort_by_key(|call| call.sent);
        calls.into_iter().copied()
    }

    /// Whether the member of `call` installed a snapshot during the call.
    pub(crate) fn has_snapshot_during(&self, call: &Call<'_>) -> bool {
        let mut all = self.installations.iter();
        all.any(|(event, member)| *member == call.member && (call.sent..call.ended).contains(event))
    }

    /// Returns the index of the event that forces a new cluster, and the survivor.
    pub(crate) fn new_cluster(&self) -> Option<(usize, u64)> {
        (self.faults.iter()).find_map(|(event, fault)| Some((*event, fault.survivor()?)))
    }

    /// Returns the index of the first event at `at_us` or later.
    pub(crate) fn event_at(&self, at_us: u64) -> usize {
        self.history.events.partition_point(|it| it.at_us < at_us)
    }

    /// Returns the position of the last event.
    pub(crate) fn end(&self) -> HistoryEventNumberAndTime {
        let last = events(self.history).next_back();
        last.map(|(at, _)| at).unwrap_or_default()
    }
}

/// Returns the events of `history` with their positions.
pub(crate) fn events(
    history: &History,
) -> impl DoubleEndedIterator<Item = (HistoryEventNumberAndTime, &HistoryEventKind)> {
    history.events.iter().enumerate().map(|(event, it)| {
        let at_us = it.at_us;
        (HistoryEventNumberAndTime { event, at_us }, &it.what)
    })
}
