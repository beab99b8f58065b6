//! Splits the history of an etcd that was restarted with `--force-new-cluster` into one for each cluster.
//!
//! The new cluster keeps the entries that the survivor had stored as committed, and loses the others, even if they were
//! acknowledged. In its history, the calls that may have seen a lost entry never return.

use crate::facts::etcd::ReplayedLog;
use crate::facts::timeline::Timeline;
use crate::record::{Event, History, HistoryEventKind};
use crate::report::causes;
use crate::report::findings::CheckFindings;
use crate::subjects::Subjects;
use std::collections::BTreeSet;

pub(crate) struct ForcedCluster<'h> {
    timeline: &'h Timeline<'h>,
    /// Position of the event that stopped the former cluster.
    stopped: usize,
    survivor: u64,
    /// Index of the last entry that both clusters have.
    shared: u64,
}

fn committed_index(event: &Event) -> Option<u64> {
    match &event.what {
        HistoryEventKind::Committed { entry } => Some(entry.index),
        _ => None,
    }
}

impl<'h> ForcedCluster<'h> {
    /// Returns `None` unless the history has a forced new cluster.
    pub(crate) fn find(timeline: &'h Timeline<'h>) -> Option<Self> {
        let (stopped, survivor) = timeline.new_cluster()?;
        let first = timeline.history.events[stopped..]
            .iter()
            .find_map(committed_index);
        let shared = first.map_or(u64::MAX, |first| first - 1);
        Some(ForcedCluster {
            timeline,
            stopped,
            survivor,
            shared,
        })
    }

    pub(crate) fn former_history(&self) -> History {
        self.timeline.history.before(self.stopped)
    }

    pub(crate) fn new_history(&self) -> History {
        let events = &self.timeline.history.events;
        let is_lost = |event: &Event| committed_index(event) > Some(self.shared);
        let first_lost = events[..self.stopped].iter().position(is_lost);
        let open = self.timeline.calls.values().filter(|call| {
            call.sent < self.stopped && call.ended > first_lost.unwrap_or(self.stopped)
        });
        let open: BTreeSet<u64> = open.map(|call| call.number).collect();
        let kept = events
            .iter()
            .enumerate()
            .filter(|(position, event)| match &event.what {
                HistoryEventKind::Return { call, .. }
                | HistoryEventKind::Reported { call, .. }
                | HistoryEventKind::WatchStream { call, .. } => !open.contains(call),
                _ => *position > self.stopped || !is_lost(event),
            });
        let kept = kept.map(|(position, event)| {
            let mut event = event.clone();
            if let HistoryEventKind::Reached { index, .. } = &mut event.what
                && position < self.stopped
            {
                *index = self.shared.min(*index);
            }
            event
        });
        History {
            header: self.timeline.history.header.clone(),
            events: kept.collect(),
        }
    }

    /// Checks that the survivor has kept what it had stored as committed. It stores its commit index with the next entry.
    pub(crate) fn check_kept(
        &self,
        former: &Timeline<'_>,
        log: &ReplayedLog<'_>,
        findings: &mut CheckFindings,
    ) {
        let survivor = self.survivor;
        let is_lost = |index: usize| index as u64 > self.shared;
        let applied = |event: usize| log.members.applied_before(survivor, event);
        let later = former.calls.values().find(|call| {
            let index = log.index_of(call);
            is_lost(applied(call.sent)) && index.is_some_and(|index| index <= applied(self.stopped))
        });
        if let Some(later) = later {
            let sentence = format!(
                "the new cluster lacks the entry at index {}, which n{survivor} had applied before it stored {later}",
                self.shared + 1
            );
            let subjects =
                Subjects::at(&[survivor], Some(self.shared + 1)).with_related([later.number]);
            findings.add_sentence(causes::LOST_WRITE, sentence, subjects);
        }
    }
}
