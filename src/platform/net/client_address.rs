//! The address and the id of a connection, as extensions of its requests.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ClientAddress(pub(crate) Arc<str>);

/// Tells the connections of a process apart. The value differs between runs, so it must have no visible effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ConnectionId(u64);

impl ConnectionId {
    pub(super) fn new() -> ConnectionId {
        static NEXT: AtomicU64 = AtomicU64::new(1);
        ConnectionId(NEXT.fetch_add(1, Ordering::Relaxed))
    }

    /// Returns the connection of the request that has `extensions`.
    pub(crate) fn of(extensions: &http::Extensions) -> ConnectionId {
        extensions.get().copied().unwrap_or_default()
    }
}
