//! Runs a step together with the `concurrent` steps that follow it. Each of those runs in a *lane*: a copy of the client that
//! shares its connections.

use super::ClientRunner;
use crate::environment::FinishedStep;
use crate::plan::PlanStep;
use crate::rng::{Rng, RngPurpose};
use futures_util::future::join_all;
use std::sync::Arc;

impl ClientRunner {
    /// Runs `batch`, which begins at `position` among the steps of the plan's client with the index `client`.
    pub(super) async fn run_batch(&mut self, batch: &[PlanStep], client: usize, position: usize) {
        let mut first = Some(self.wait(&batch[0]).await);
        let mut lanes = self.lanes(batch);
        let runs = std::iter::once(&mut *self).chain(&mut lanes).zip(batch);
        join_all(runs.zip(position..).map(|((lane, step), position)| {
            let mut waited = first.take();
            async move {
                for _ in 0..step.times() {
                    let due = match waited.take() {
                        Some(due) => due,
                        None => lane.wait(step).await,
                    };
                    let call = match due.inspect_err(|reason| lane.skip(step, reason)) {
                        Ok(borrowed) => Some(lane.send(step, borrowed).await),
                        Err(_) => None,
                    };
                    let step = position;
                    (lane.environment).note_step(FinishedStep { client, step, call });
                }
            }
        }))
        .await;
        self.join(lanes);
    }

    /// Returns a lane for each step of `batch` but the first.
    pub(super) fn lanes(&mut self, batch: &[PlanStep]) -> Vec<ClientRunner> {
        let first_calls = batch[0].when.in_flight.unwrap_or(1);
        let lane = |(offset, number): (usize, u64)| ClientRunner {
            environment: Arc::clone(&self.environment),
            caller: self.caller.lane(number),
            members: self.members.clone(),
            retry: self.retry,
            turn: self.turn + offset,
            next_member: None,
            rng: Rng::new(self.rng.draw(), RngPurpose::Client(number)),
            sessions: self.sessions.clone(),
            resume_at: None,
            copies: Default::default(),
            revisions: self.revisions.clone(),
        };
        (1..batch.len()).zip(first_calls + 1..).map(lane).collect()
    }

    /// Takes over what `lanes` have learnt. Of several tokens for one session, the one whose login began last counts.
    pub(super) fn join(&mut self, lanes: Vec<ClientRunner>) {
        for lane in lanes {
            self.revisions.merge(&lane.revisions);
            self.resume_at = lane.resume_at.or(self.resume_at);
            self.turn = self.turn.max(lane.turn);
            for (name, session) in lane.sessions {
                let own = self.sessions.entry(name).or_default();
                let [old, new] = [&*own, &session].map(|it| it.token.as_ref().map(|it| it.login));
                if new > old || own.login.is_none() && new == old {
                    *own = session;
                }
            }
        }
    }
}
