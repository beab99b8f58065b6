//! Diagnostic data about a run that is not in its trace hash: the injected delays, the parts of
//! the plan's `variation` that took effect, and the members' states at a chosen time. The commands that explain a run
//! print this data.

use super::observations::{Observations, Obstacle};
use gatehouse::state::State;

use gatehouse_plans::plan::{InjectedStall, RaceOrder, RngReseedPoint, RunVariation};

use gatehouse_judge::black_box::ToleratedServerBehaviour;
use gatehouse_judge::record::Annotation;
use gatehouse_judge::verdict::Verdict;
use madsim::time::TimeHandle;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Diagnostic data about a run that its trace hash does not cover, such as the injected delays and the members' states
/// at a chosen time.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RunDiagnostics {
    /// The parts of the plan's `variation` that took effect before the run ended. A variation lists changes to a seed's
    /// normal run: delays to inject, and events after which the random choices change.
    pub variation: RunVariation,
    /// Copy of `RunOptions::plan_file`.
    pub plan_file: Option<Arc<Path>>,
    /// Copy of `RunOptions::is_stored_copy`.
    pub is_stored_copy: bool,
    /// Number of opportunities for a delay, such as raft messages, in the part of the run that the plan's `[race]`
    /// section selects.
    pub delay_points: u64,
    /// Number of reads of shared state in that part, if the run's `variation` preempts one of them.
    pub preemption_points: u64,
    /// The order of the two steps of `[race]`, if the history shows it.
    pub order: Option<ObservedOrder>,
    /// The delays that the simulator injected, in the order in which they began. The list has the random delays inside
    /// the server, and the delays and the crash that the plan's `variation` requests.
    pub delays: Vec<InjectedDelay>,
    /// State of each member at the virtual time `RunOptions::inspect_at`, keyed by member number. The map is empty if
    /// that option is not set.
    pub members: BTreeMap<u64, MemberState>,
    /// The failures of a run on etcd, one for each cause. The run's verdict is that of the first.
    pub failures: Vec<Verdict>,
    /// A failure of a run on etcd that is no finding: one of the simulator, or a check that could not decide.
    pub other_failure: Option<Verdict>,

    /// If the run failed, the plan's settings of the cluster, network and tokens that differ from the defaults, each as `name=value`.
    pub settings: Vec<String>,

    /// The steps that were skipped, and the faults that were cut off.
    pub(crate) omitted: BTreeSet<String>,
    /// The number of calls that showed each behaviour which only etcd's rules allow.
    pub tolerated: BTreeMap<ToleratedServerBehaviour, u64>,
    /// CPU time that the process and its children have used since the previous run ended. Of parallel runs, only the
    /// sum is exact.
    pub cpu_time: Duration,
    /// The stalls of etcd, in the order in which they began.
    pub stalls: Vec<InjectedStall>,

    /// The cases that each rule of the checker has judged and excused.
    pub rules: gatehouse_judge::coverage::RuleCoverage,
}

/// The order that a run has had.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ObservedOrder {
    /// The events that have happened. A history of etcd does not show the checks.
    pub order: RaceOrder,
    /// The members of the call and of the change, if they were sent.
    pub members: [Option<u64>; 2],
    /// The leader when the first of the events happened.
    pub leader: Option<u64>,
    /// Set if the run lacks events that it should have, or does not have the order that it was held to.
    pub obstacle: Option<Obstacle>,
}

/// A delay that the simulator injected.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct InjectedDelay {
    /// Number of events that were recorded before the delay began.
    pub after_events: usize,
    /// Virtual time at which the delay began, in microseconds.
    pub at_us: u64,
    /// Whether the plan requested exactly this delay, in `variation.delays`. If false, the delay was chosen at random,
    /// as a `[[window]]` section of the plan specifies.
    pub is_scheduled: bool,
    /// A sentence that names what is delayed, and for how long.
    pub description: String,
}

/// State of one member at one moment of a run: its raft role and term, and its state machine.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct MemberState {
    /// Whether the member is down or paused.
    pub is_stopped: bool,
    /// Whether the member believes that it is the leader.
    pub is_leader: bool,
    /// The member's raft term, as far as its leaderships and applied entries show it.
    pub term: u64,
    /// The state machine contents from which the member serves requests. `None` if the member has started but has not
    /// reported a state yet.
    pub state: Option<State>,
}

/// Collects the diagnostic data of a run in a [`RunDiagnostics`]. It also reseeds the run's random number generators after
/// each event that the plan lists in `variation.branches`.
#[derive(Default)]
pub(crate) struct RunDiagnosticsCollector {
    pub(crate) notes: RunDiagnostics,
    pub(crate) observations: Observations,
    pub(super) annotations: Vec<Annotation>,
    pub(super) pending_branches: VecDeque<RngReseedPoint>,
    pub(super) fault_targets: BTreeMap<usize, u64>,
    pub(super) inspect_at: Option<Duration>,
}

impl RunDiagnosticsCollector {
    /// Reseeds the run's random number generators if the plan's `variation.branches` has an entry for `events`, the
    /// number of events recorded so far. The rest of the run then differs from the normal run of its seed.
    ///
    /// Apart from this reseeding, recording never affects a run.
    pub(super) fn branch_if_due(&mut self, events: usize) {
        let Some(branch) = self
            .pending_branches
            .pop_front_if(|branch| branch.event == events)
        else {
            return;
        };
        // madsim's generator cannot be reseeded, so skipping numbers is the only way to change its sequence.
        for _ in 0..branch.key {
            madsim::rand::random::<u64>();
        }
        let key = madsim::rand::random();
        gatehouse_plans::rng::rekey_generators(key);
        gatehouse::platform::rekey_generators(key);
        self.notes.variation.branches.push(branch);
    }

    /// Applies `change` to the snapshot of `member`'s state that is kept for inspection.
    ///
    /// The snapshot must show the member at the virtual time `inspect_at`, so later changes are ignored. All changes
    /// are ignored if `inspect_at` is `None`.
    pub(super) fn update_member(&mut self, member: u64, change: impl FnOnce(&mut MemberState)) {
        if self
            .inspect_at
            .is_some_and(|at| TimeHandle::current().elapsed() <= at)
        {
            change(self.notes.members.entry(member).or_default());
        }
    }
}
