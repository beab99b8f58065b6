//! Side effects of a log entry, collected while it is applied.

use super::digest::TxnDigest;
use super::outcome::{KeyOrAuthChangeEvent, StoreWrite};

/// The store writes and the watch events that applying one log entry produces. Each of the two lists is in order. Both
/// are empty if the entry was rejected.
#[derive(Default)]
pub(super) struct ApplyEffects {
    /// Changes that the store must persist.
    pub(super) writes: Vec<StoreWrite>,
    /// Events for watchers.
    pub(super) events: Vec<KeyOrAuthChangeEvent>,
    /// The hash of a transaction's response, if no caller waits for that response.
    pub(super) txn_digest: Option<TxnDigest>,
}

impl ApplyEffects {
    /// Whether the log entry produced no store writes and no watch events.
    pub(super) fn is_empty(&self) -> bool {
        self.writes.is_empty() && self.events.is_empty()
    }
}
