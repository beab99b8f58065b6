//! Tracks the progress of steps that have a label (a name in the plan), so that faults and other clients can wait for
//! those steps.

use crate::plan::Plan;
use crate::token::ClientToken;
use gatehouse::platform::{WatchChannelSender, watched};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Progress of a plan step that has a label. Other steps and faults use the label to wait until the step has been sent
/// or has finished.
#[derive(Clone, Debug)]
enum PlanStepProgress {
    NotSent,
    Sent,
    /// The step has finished. Holds the token if the step was a successful login.
    Returned(Option<ClientToken>),
}

/// The progress of every labelled step of a plan. Clones share the same state.
#[derive(Clone)]
pub struct PlanStepProgressByLabel(Arc<BTreeMap<String, WatchChannelSender<PlanStepProgress>>>);

impl PlanStepProgressByLabel {
    /// Creates the progress tracker for the labelled steps of `plan`. No step has been sent yet.
    pub fn new(plan: &Plan) -> PlanStepProgressByLabel {
        let steps = plan
            .setup
            .iter()
            .chain(plan.clients.iter().flat_map(|client| &client.steps));
        let labels = steps.filter_map(|step| step.when.label.clone());
        PlanStepProgressByLabel(Arc::new(
            labels
                .map(|label| (label, watched(PlanStepProgress::NotSent).0))
                .collect(),
        ))
    }

    /// Marks the step with this label as sent. Does nothing if `label` is `None`.
    pub fn sent(&self, label: Option<&String>) {
        self.set(label, PlanStepProgress::Sent);
    }

    /// Marks the step with this label as finished, and stores its token if it was a successful login. Does nothing if
    /// `label` is `None`.
    pub fn returned(&self, label: Option<&String>, token: Option<ClientToken>) {
        self.set(label, PlanStepProgress::Returned(token));
    }

    fn set(&self, label: Option<&String>, progress: PlanStepProgress) {
        if let Some(setter) = label.and_then(|label| self.0.get(label)) {
            setter.set(progress);
        }
    }

    /// Whether the step with this label has been sent.
    pub fn is_sent(&self, label: &str) -> bool {
        !matches!(self.progress(label), None | Some(PlanStepProgress::NotSent))
    }

    /// Whether the step with this label has finished.
    pub fn has_returned(&self, label: &str) -> bool {
        matches!(self.progress(label), Some(PlanStepProgress::Returned(_)))
    }

    /// Whether the step `from` has been sent and the step `until` has not finished. `None` sets no bound.
    pub fn is_between(&self, from: Option<&str>, until: Option<&str>) -> bool {
        from.is_none_or(|label| self.is_sent(label))
            && !until.is_some_and(|label| self.has_returned(label))
    }

    fn progress(&self, label: &str) -> Option<PlanStepProgress> {
        Some(self.0.get(label)?.watched().get())
    }

    /// Waits until the step with this label has been sent.
    pub async fn wait_sent(&self, label: &str) {
        self.wait(label, |progress| {
            !matches!(progress, PlanStepProgress::NotSent)
        })
        .await;
    }

    /// Waits until the step with this label has finished. If that step was a successful login, returns the token from
    /// the login.
    pub async fn wait_returned(&self, label: &str) -> Option<ClientToken> {
        match self
            .wait(label, |progress| {
                matches!(progress, PlanStepProgress::Returned(_))
            })
            .await
        {
            Some(PlanStepProgress::Returned(token)) => token,
            Some(PlanStepProgress::NotSent | PlanStepProgress::Sent) | None => None,
        }
    }

    async fn wait(
        &self,
        label: &str,
        is_reached: impl FnMut(&PlanStepProgress) -> bool,
    ) -> Option<PlanStepProgress> {
        self.0.get(label)?.watched().wait_for(is_reached).await
    }
}
