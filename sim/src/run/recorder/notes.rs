//! Facts about a run that are neither in its history nor in its trace hash: injected delays, the variation that took
//! effect, and the members' states at a chosen time. The commands that explain a run print them.

use super::{HistoryRecorder, LinkOrMemberOutage, RecordedRun, now_us};
use gatehouse::state::State;
use gatehouse_clients::plan::{Branch, Variation};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// Facts about a run that its history does not contain.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RunNotes {
    /// The branches and delays of the plan's variation that the run reached.
    pub variation: Variation,
    /// Number of delay points in the race.
    pub delay_points: u64,
    /// The delays at delay windows and delay points, in order.
    pub delays: Vec<InjectedDelay>,
    /// Each member at the time `RunOptions::inspect_at`, by member number. Empty without that option.
    pub members: BTreeMap<u64, MemberState>,
}

/// A delay that the simulator injected.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct InjectedDelay {
    /// Number of events that were recorded before the delay began.
    pub after_events: usize,
    /// Virtual time at which the delay began, in microseconds.
    pub at_us: u64,
    /// Whether the plan's variation asked for the delay. Otherwise one of the plan's delay windows drew it at random.
    pub is_scheduled: bool,
    /// A sentence that names what is delayed, and for how long.
    pub description: String,
}

/// A member at one moment of a run.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct MemberState {
    /// Whether the member is down or paused.
    pub is_stopped: bool,
    /// Whether the member believes that it is the leader.
    pub is_leader: bool,
    /// The member's raft term.
    pub term: u64,
    /// The state from which the member serves, or `None` if it has published none since it started.
    pub state: Option<State>,
}

/// Collects the [`RunNotes`] of a run, and switches to other randomness at each branch.
#[derive(Default)]
pub(crate) struct NoteCollector {
    pub(crate) notes: RunNotes,
    pending_branches: VecDeque<Branch>,
    inspect_until_us: Option<u64>,
}

impl NoteCollector {
    /// Takes the next branch if it is due after `events` events. This is the only place where recording affects a run.
    pub(super) fn branch_if_due(&mut self, events: usize) {
        let Some(branch) = self
            .pending_branches
            .pop_front_if(|branch| branch.event == events)
        else {
            return;
        };
        // madsim's generator cannot be seeded again, so skipping numbers is the only way to change its sequence.
        for _ in 0..branch.key {
            madsim::rand::random::<u64>();
        }
        let key = madsim::rand::random();
        gatehouse_clients::rng::rekey_generators(key);
        gatehouse::platform::rekey_generators(key);
        self.notes.variation.branches.push(branch);
    }

    /// Applies `change` to the noted state of `member`, unless the time of inspection has passed or none was set.
    pub(super) fn update_member(&mut self, member: u64, change: impl FnOnce(&mut MemberState)) {
        if self.inspect_until_us.is_some_and(|until| now_us() <= until) {
            change(self.notes.members.entry(member).or_default());
        }
    }
}

impl HistoryRecorder {
    /// Sets the branches that the run takes, and the time at which the members' states are noted.
    pub(crate) fn prepare_notes(&self, variation: &Variation, inspect_at: Option<Duration>) {
        let collector = &mut self.record().collector;
        collector.pending_branches = variation.branches.iter().copied().collect();
        collector.inspect_until_us =
            inspect_at.map(|at| u64::try_from(at.as_micros()).unwrap_or(u64::MAX));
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
