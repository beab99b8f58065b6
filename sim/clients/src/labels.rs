//! Tracks the progress of steps that have a label (a name in the plan), so that faults and other clients can wait for
//! those steps.

use crate::plan::Plan;
use crate::token::ClientToken;
use gatehouse::platform::{WatchedValueSetter, watched};
use std::collections::BTreeMap;
use std::sync::Arc;

pub use crate::deprecated::labels::*;

/// Progress of a plan step that has a label. Other steps and faults use the label to wait until the step has been sent
/// or has finished.
#[derive(Clone, Debug)]
enum StepProgress {
    NotSent,
    Sent,
    /// The step has finished. Holds the token if the step was a successful login.
    Returned(Option<ClientToken>),
}

/// The progress of every labelled step of a plan. Clones share the same state.
#[derive(Clone)]
pub struct StepLabels(Arc<BTreeMap<String, WatchedValueSetter<StepProgress>>>);

impl StepLabels {
    /// Creates the progress tracker for the labelled steps of `plan`. No step has been sent yet.
    pub fn new(plan: &Plan) -> StepLabels {
        let steps = plan
            .setup
            .iter()
            .chain(plan.clients.iter().flat_map(|client| &client.steps));
        let labels = steps.filter_map(|step| step.when.label.clone());
        StepLabels(Arc::new(
            labels
                .map(|label| (label, watched(StepProgress::NotSent).0))
                .collect(),
        ))
    }

    /// Marks the step with this label as sent. Does nothing if `label` is `None`.
    pub fn sent(&self, label: Option<&String>) {
        self.set(label, StepProgress::Sent);
    }

    /// Marks the step with this label as finished, and stores its token if it was a successful login. Does nothing if
    /// `label` is `None`.
    pub fn returned(&self, label: Option<&String>, token: Option<ClientToken>) {
        self.set(label, StepProgress::Returned(token));
    }

    fn set(&self, label: Option<&String>, progress: StepProgress) {
        if let Some(setter) = label.and_then(|label| self.0.get(label)) {
            setter.set(progress);
        }
    }

    /// Whether the step with this label has been sent.
    pub fn is_sent(&self, label: &str) -> bool {
        !matches!(self.progress(label), None | Some(StepProgress::NotSent))
    }

    /// Whether the step with this label has finished.
    pub fn has_returned(&self, label: &str) -> bool {
        matches!(self.progress(label), Some(StepProgress::Returned(_)))
    }

    fn progress(&self, label: &str) -> Option<StepProgress> {
        Some(self.0.get(label)?.watched().get())
    }

    /// Waits until the step with this label has been sent.
    pub async fn wait_sent(&self, label: &str) {
        self.wait(label, |progress| !matches!(progress, StepProgress::NotSent))
            .await;
    }

    /// Waits until the step with this label has finished. If that step was a successful login, returns the token from
    /// the login.
    pub async fn wait_returned(&self, label: &str) -> Option<ClientToken> {
        match self
            .wait(label, |progress| {
                matches!(progress, StepProgress::Returned(_))
            })
            .await
        {
            Some(StepProgress::Returned(token)) => token,
            Some(StepProgress::NotSent | StepProgress::Sent) | None => None,
        }
    }

    async fn wait(
        &self,
        label: &str,
        is_reached: impl FnMut(&StepProgress) -> bool,
    ) -> Option<StepProgress> {
        self.0.get(label)?.watched().wait_for(is_reached).await
    }
}
