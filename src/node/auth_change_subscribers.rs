//! Passes the state after each auth change to running calls. A view shows only the end of a batch of entries, so it hides
//! a revocation that the same batch undoes.

use super::watch::AppliedEntryEffects;
use crate::state::State;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};

#[derive(Default)]
pub(super) struct AuthChangeSubscribers(Mutex<Vec<UnboundedSender<State>>>);

impl AuthChangeSubscribers {
    /// Sends the state after each auth change among `effects` to all subscribers.
    pub(super) fn publish(&self, effects: &[AppliedEntryEffects]) {
        for state in effects.iter().filter_map(|it| it.auth.as_ref()) {
            self.senders().retain(|it| it.send(state.clone()).is_ok());
        }
    }

    pub(super) fn subscribe(&self) -> UnboundedReceiver<State> {
        let (sender, receiver) = unbounded_channel();
        let mut senders = self.senders();
        senders.retain(|it| !it.is_closed());
        senders.push(sender);
        receiver
    }

    fn senders(&self) -> MutexGuard<'_, Vec<UnboundedSender<State>>> {
        // Poisoning is ignored: the list is valid after a panic in any of its updates.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
