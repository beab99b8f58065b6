//! Shows running calls the state after each auth change. A view shows only the end of a batch of entries, so it hides a
//! revocation that the same batch undoes.

use super::watch::AppliedEntryEffects;
use crate::platform::{WatchChannelSender, watched};
use crate::state::State;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

#[derive(Default)]
pub(crate) struct AuthChangeSubscribers(Mutex<Vec<Weak<AuthChangeSubscription>>>);

/// Keeps the newest state that follows an auth change and meets a condition, or that is from a snapshot with auth
/// changes, of which any may have met it.
pub(crate) struct AuthChangeSubscription {
    condition: Box<dyn Fn(&State) -> bool + Send + Sync>,
    newest: WatchChannelSender<Option<State>>,
}

impl AuthChangeSubscribers {
    pub(super) fn publish(&self, effects: &[AppliedEntryEffects]) {
        for state in effects.iter().filter_map(|it| it.auth.as_ref()) {
            for subscription in self.list().iter().filter_map(Weak::upgrade) {
                if (subscription.condition)(state) {
                    subscription.newest.set(Some(state.clone()));
                }
            }
        }
    }

    /// Publishes the `state` of a snapshot that has auth changes.
    pub(super) fn publish_snapshot(&self, state: &State) {
        for subscription in self.list().iter().filter_map(Weak::upgrade) {
            subscription.newest.set(Some(state.clone()));
        }
    }

    /// The event loop evaluates `condition`, so it must be cheap.
    pub(crate) fn subscribe(
        &self,
        condition: impl Fn(&State) -> bool + Send + Sync + 'static,
    ) -> Arc<AuthChangeSubscription> {
        let subscription = Arc::new(AuthChangeSubscription {
            condition: Box::new(condition),
            newest: watched(None).0,
        });
        let mut list = self.list();
        if list.len() == list.capacity() {
            list.retain(|it| it.strong_count() > 0);
        }
        list.push(Arc::downgrade(&subscription));
        subscription
    }

    fn list(&self) -> MutexGuard<'_, Vec<Weak<AuthChangeSubscription>>> {
        // Poisoning is ignored: the list is valid after a panic in any of its updates.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl AuthChangeSubscription {
    /// Returns the kept state, if it is after the log index `index`.
    pub(crate) fn newest_after(&self, index: u64) -> Option<State> {
        let newest = self.newest.watched().get();
        newest.filter(|it| it.meta().applied_index > index)
    }

    /// Waits until a state after the log index `index` is kept.
    pub(crate) async fn after(&self, index: u64) -> Option<State> {
        let is_later = |it: &Option<State>| {
            it.as_ref()
                .is_some_and(|it| it.meta().applied_index > index)
        };
        self.newest.watched().wait_for(is_later).await?
    }
}
