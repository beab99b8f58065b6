//! Facts about a run that are neither in its history nor in its trace hash: injected delays, the variation that took
//! effect, and the members' states at a chosen time. The commands that explain a run print them.

use gatehouse::state::State;
use gatehouse_clients::plan::{Branch, Variation};
use madsim::time::TimeHandle;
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
    pub(super) pending_branches: VecDeque<Branch>,
    pub(super) inspect_at: Option<Duration>,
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
        if self
            .inspect_at
            .is_some_and(|at| TimeHandle::current().elapsed() <= at)
        {
            change(self.notes.members.entry(member).or_default());
        }
    }
}
