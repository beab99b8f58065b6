//! Collects the tokens that requests to this member have used. Request handlers add tokens and the event loop drains
//! them, without waiting for each other.

use crate::state::SimpleTokenId;
use std::collections::BTreeSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The auth tokens that requests have used since the event loop last emptied this set. Only valid tokens are added, so
/// the set is never much larger than the number of existing tokens.
#[derive(Debug, Default)]
pub(in crate::node) struct RecentlyUsedTokens(Mutex<BTreeSet<SimpleTokenId>>);

impl RecentlyUsedTokens {
    pub(in crate::node) fn record(&self, key: SimpleTokenId) {
        self.used().insert(key);
    }

    /// Removes and returns the tokens used since the last call.
    pub(in crate::node) fn take(&self) -> BTreeSet<SimpleTokenId> {
        std::mem::take(&mut self.used())
    }

    fn used(&self) -> MutexGuard<'_, BTreeSet<SimpleTokenId>> {
        // Poisoning is ignored: an insertion that panicked leaves the set valid, with or without the token.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
