//! Distinguishes a failed call that was definitely not sent from one that may have been executed.

use std::sync::Arc;
use tonic::Status;

/// Prefix of the status message for a request that never left this process.
pub const UNSENT: &str = "not sent: ";

/// Returns whether the request definitely reached no server, so that a retry cannot execute it twice. If this is false,
/// the request may have been executed, regardless of the status code.
pub fn is_unsent(status: &Status) -> bool {
    // Check the error source, which a server cannot forge, rather than the message.
    std::error::Error::source(status).is_some_and(|source| source.is::<UnsentRequestMarker>())
}

/// Returns a copy of the error `status` with a marker which says that the request was never sent.
pub(super) fn mark_unsent(status: &Status) -> Status {
    let mut marked = Status::new(status.code(), format!("{UNSENT}{}", status.message()));
    marked.set_source(Arc::new(UnsentRequestMarker));
    marked
}

#[derive(Debug, thiserror::Error)]
#[error("the request never left this process")]
struct UnsentRequestMarker;
