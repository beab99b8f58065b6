//! Tracks how far the steps that holds name have come.

use super::conditions::Milestone;
use gatehouse_judge::record::CallStage;
use gatehouse_plans::plan::Plan;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::time::Instant;

/// The progress of the first call of one step.
#[derive(Default)]
pub(super) struct StepProgress {
    /// The call's member, once it has been chosen.
    pub(super) member: Option<u64>,
    /// Name of the client, from the moment at which the step is released until its call has a number.
    pub(super) sender: Option<String>,
    pub(super) call: Option<u64>,
    /// Time at which the request was released to its member.
    pub(super) released: Option<Instant>,
    pub(super) request_ids: Vec<u64>,
    /// Index of the call's first committed entry.
    pub(super) index: Option<u64>,
    pub(super) reached: BTreeSet<Milestone>,
    /// Whether the member has answered, or the call has failed.
    pub(super) has_response: bool,
    pub(super) is_skipped: bool,
}

#[derive(Default)]
pub(super) struct Progress {
    /// The tracked steps, by label.
    pub(super) steps: BTreeMap<String, StepProgress>,
    /// The highest index that each member has made visible.
    pub(super) published: BTreeMap<u64, u64>,
    /// The member of each call that has no response yet.
    pub(super) open_calls: BTreeMap<u64, u64>,
    /// The highest index that a racing step has waited for at each member.
    pub(super) awaited: BTreeMap<u64, u64>,
    pub(super) committed: u64,
    /// The time limit of each condition that has been waited for, by its position.
    pub(super) deadlines: BTreeMap<usize, Instant>,
    /// The start and the end of each member's latest series of held entries.
    pub(super) stalls: BTreeMap<u64, (Instant, Instant)>,
}

impl Progress {
    /// Returns the label of the step that has made `call`.
    pub(super) fn label_of(&self, call: u64) -> Option<String> {
        let mut steps = self.steps.iter();
        steps.find_map(|(label, step)| (step.call == Some(call)).then(|| label.clone()))
    }

    pub(super) fn step(&mut self, label: &str) -> &mut StepProgress {
        self.steps.get_mut(label).expect("the step is tracked")
    }

    /// Notes that a call waits until `member` has applied `index`, or else all that is committed. The member does not say
    /// which call, so this counts only if just the racing steps are open there.
    pub(super) fn note_barrier(&mut self, member: u64, index: Option<u64>, plan: &Plan) {
        let is_racing = |call: u64| {
            let label = self.label_of(call);
            label.is_some() && [&plan.race.from, &plan.race.until].contains(&&label)
        };
        if (self.open_calls.iter()).all(|(call, at)| *at != member || is_racing(*call)) {
            let awaited = self.awaited.entry(member).or_default();
            *awaited = index.unwrap_or(self.committed).max(*awaited);
        }
    }

    /// Returns the start of the series that a hold of an entry at `member` joins now. Holds with less than `gap` between them
    /// share one time limit, because no heartbeat may pass between them.
    pub(super) fn stall_start(&mut self, member: u64, gap: Duration) -> Instant {
        let now = Instant::now();
        let series = self.stalls.entry(member).or_insert((now, now));
        if series.1 + gap < now {
            *series = (now, now);
        }
        series.0
    }

    /// Whether the step `label` has reached `milestone`, or never will. An entry counts as applied once it is visible at
    /// the member of the step `member_of`.
    pub(super) fn is_past(&self, label: &str, milestone: Milestone, member_of: &str) -> bool {
        let (step, site) = (&self.steps[label], &self.steps[member_of]);
        match (milestone, step.index) {
            _ if step.is_skipped => true,
            (Milestone::Stage(CallStage::Applied), Some(index)) => {
                let published = site.member.and_then(|it| self.published.get(&it));
                published.is_some_and(|published| *published >= index)
            }
            (Milestone::Stage(CallStage::Answered), _) => step.reached.contains(&milestone),
            _ => step.has_response || step.reached.contains(&milestone),
        }
    }
}
