//! The methods through which the simulator adds to the notes of a run (see `notes.rs`).

use super::notes::InjectedDelay;
use super::{HistoryRecorder, LinkOrMemberOutage, RecordedRun, now_us};
use gatehouse_clients::plan::Variation;
use std::time::Duration;

impl HistoryRecorder {
    /// Sets the branches that the run takes, and the time at which the members' states are noted.
    pub(crate) fn prepare_notes(&self, variation: &Variation, inspect_at: Option<Duration>) {
        let collector = &mut self.record().collector;
        collector.pending_branches = variation.branches.iter().copied().collect();
        collector.inspect_at = inspect_at;
    }

    /// Takes the branch that precedes the first event, if there is one. Must be called inside the simulation.
    pub(crate) fn branch_at_start(&self) {
        self.record().collector.branch_if_due(0);
    }

    /// Notes that `outage` has stopped a member, or no longer does. Ignores outages of the network.
    pub(super) fn note_stopped(&self, outage: LinkOrMemberOutage, is_stopped: bool) {
        if let LinkOrMemberOutage::DownOrPaused(member) = outage {
            self.record()
                .collector
                .update_member(member, |member| member.is_stopped = is_stopped);
        }
    }

    /// Counts one delay point, and returns whether its number is in `delayed`.
    pub(crate) fn count_delay_point(&self, delayed: &[u64]) -> bool {
        let notes = &mut self.record().collector.notes;
        notes.delay_points += 1;
        let is_delayed = delayed.contains(&notes.delay_points);
        if is_delayed {
            notes.variation.delays.push(notes.delay_points);
        }
        is_delayed
    }

    /// Notes that `subject` is delayed from now on.
    pub(crate) fn note_delay(&self, subject: &str, delay: Duration, is_scheduled: bool) {
        let RecordedRun {
            events, collector, ..
        } = &mut *self.record();
        collector.notes.delays.push(InjectedDelay {
            after_events: events.len(),
            at_us: now_us(),
            is_scheduled,
            description: format!("{subject} is delayed by {} ms", delay.as_millis()),
        });
    }
}
