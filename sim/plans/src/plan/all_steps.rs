//! Access to all steps of a plan: those of its set-up, and those of its clients.

use super::{Plan, PlanStep};
use gatehouse_judge::record::Op;
use gatehouse_judge::words;
use std::fmt;

/// The place of a step in its plan. `Display` gives `client "c", step 2 (get a)`.
pub(crate) struct StepLocation<'p> {
    /// `None` for the set-up.
    client: Option<&'p str>,
    number: usize,
    op: &'p Op,
}

impl fmt::Display for StepLocation<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (number, op) = (self.number, words::describe_op(self.op));
        match self.client {
            Some(client) => write!(f, "client \"{client}\", step {number} ({op})"),
            None => write!(f, "set-up step {number} ({op})"),
        }
    }
}

impl Plan {
    pub(crate) fn located_steps(&self) -> impl Iterator<Item = (StepLocation<'_>, &PlanStep)> {
        let clients = self.clients.iter();
        let lists = clients.map(|client| (Some(client.name.as_str()), &client.steps));
        [(None, &self.setup)]
            .into_iter()
            .chain(lists)
            .flat_map(|(client, steps)| {
                (1..).zip(steps).map(move |(number, step)| {
                    let op = &step.op;
                    (StepLocation { client, number, op }, step)
                })
            })
    }

    pub(crate) fn steps_mut(&mut self) -> impl Iterator<Item = &mut PlanStep> {
        let clients = self.clients.iter_mut().flat_map(|client| &mut client.steps);
        self.setup.iter_mut().chain(clients)
    }

    /// Removes the steps that are `unwanted`, and returns their number. A step with a label becomes a plain read instead,
    /// because other steps may wait for it.
    pub fn replace_steps(&mut self, mut is_unwanted: impl FnMut(&PlanStep) -> bool) -> usize {
        let mut count = 0;
        let mut keep = |step: &mut PlanStep| {
            if !is_unwanted(step) {
                return true;
            }
            count += 1;
            step.replace_by_read();
            step.when.label.is_some()
        };
        self.setup.retain_mut(&mut keep);
        for client in &mut self.clients {
            client.steps.retain_mut(&mut keep);
        }
        if count > 0 {
            self.clients.retain(|client| !client.steps.is_empty());
        }
        count
    }
}

impl PlanStep {
    /// Replaces the step's call by a plain read, which keeps its label, its waits and its pause.
    fn replace_by_read(&mut self) {
        (self.when.issue, self.when.resume) = (None, false);
        (self.when.at_revision, self.when.unread_ms) = (None, None);
        self.op = Op::get("a", "", 0);
    }
}
