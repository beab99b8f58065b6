//! Tracks how far the steps that holds name have come.

use super::conditions::Milestone;
use gatehouse_judge::record::CallStage;
use std::collections::{BTreeMap, BTreeSet};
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
    /// The highest index that a call has waited for at each member.
    pub(super) awaited: BTreeMap<u64, u64>,
    pub(super) committed: u64,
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
