//! Collects the tokens that requests to this member have used. Request handlers add tokens and the event loop drains
//! them, without waiting for each other.

use crate::state::SimpleTokenId;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The uses of simple tokens at this member. Only valid tokens are added. Times are those of the monotonic clock.
#[derive(Debug, Default)]
pub(in crate::node) struct RecentlyUsedTokens(Mutex<Uses>);

#[derive(Debug, Default)]
struct Uses {
    since_last_tick: BTreeSet<SimpleTokenId>,
    last: BTreeMap<SimpleTokenId, Duration>,
    /// Size of `last` after the ended tokens were last removed.
    pruned_len: usize,
}

impl RecentlyUsedTokens {
    /// Records a login, which needs no report.
    pub(in crate::node) fn issued(&self, key: SimpleTokenId, now: Duration) {
        self.used().last.insert(key, now);
    }

    pub(in crate::node) fn record(&self, key: SimpleTokenId, now: Duration) {
        let mut uses = self.used();
        uses.last.insert(key, now);
        uses.since_last_tick.insert(key);
    }

    /// Records a use only if the previous one is less than `idle_max` ago, and returns whether it is.
    pub(in crate::node) fn record_if_recent(
        &self,
        key: SimpleTokenId,
        now: Duration,
        idle_max: Duration,
    ) -> bool {
        let mut uses = self.used();
        match uses.last.get_mut(&key) {
            Some(last) if now.saturating_sub(*last) < idle_max => *last = now,
            _ => return false,
        }
        uses.since_last_tick.insert(key);
        true
    }

    /// Removes and returns the tokens used since the last call. Forgets ended tokens whenever the number of known tokens
    /// has doubled.
    pub(super) fn take(&self, exists: impl Fn(&SimpleTokenId) -> bool) -> BTreeSet<SimpleTokenId> {
        let mut uses = self.used();
        if uses.last.len() > 2 * uses.pruned_len {
            uses.last.retain(|key, _| exists(key));
            uses.pruned_len = uses.last.len();
        }
        std::mem::take(&mut uses.since_last_tick)
    }

    fn used(&self) -> MutexGuard<'_, Uses> {
        // Poisoning is ignored: an insertion that panicked leaves the sets valid, with or without the token.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
