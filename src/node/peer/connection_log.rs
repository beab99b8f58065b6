//! Logs the state of the connection to one peer. Each failure reason is logged once instead of on every attempt, so
//! that a peer that is down for hours does not flood the log.

use crate::node::peer::service::CLUSTER_ID_MISMATCH;
use std::collections::BTreeSet;
use std::error::Error as _;
use tonic::Status;

/// Maximum number of different failure reasons that are logged for a peer during one outage. The count starts again
/// once the peer is connected.
const REASONS_MAX: usize = 8;

#[derive(Default)]
pub(super) struct PeerConnectionLogger {
    /// The failure reasons that have already been logged since this member was last connected to the peer.
    logged: BTreeSet<String>,
    /// Whether the peer is rejecting this member's messages. While this is true, a successful connection to the peer is
    /// not logged.
    is_rejected: bool,
}

impl PeerConnectionLogger {
    pub(super) fn connected(&mut self, peer: &str) {
        if !self.is_rejected {
            tracing::info!(peer, "connected");
            self.logged.clear();
        }
    }

    /// Logs that the stream to `peer` has ended. `end` is the error status that the peer sent, if it sent one.
    pub(super) fn ended(&mut self, peer: &str, end: Option<&Status>) {
        match end {
            Some(end) if end.message().starts_with(CLUSTER_ID_MISMATCH) => {
                self.is_rejected = true;
                self.warn_once(
                    peer,
                    end.message().to_owned(),
                    "peer rejects this member's messages, trying again",
                );
            }
            _ => self.unreachable(
                peer,
                end.map_or_else(|| "connection closed".to_owned(), error_chain),
            ),
        }
    }

    pub(super) fn unreachable(&mut self, peer: &str, reason: String) {
        self.is_rejected = false;
        self.warn_once(peer, reason, "peer cannot be reached, trying again");
    }

    fn warn_once(&mut self, peer: &str, reason: String, what: &str) {
        if self.logged.len() < REASONS_MAX && !self.logged.contains(&reason) {
            tracing::warn!(peer, reason, "{what}");
            self.logged.insert(reason);
        }
    }
}

/// Formats `status` with its chain of source errors.
pub(super) fn error_chain(status: &Status) -> String {
    let mut text = status.message().to_owned();
    let mut source = status.source();
    while let Some(error) = source {
        let error_text = error.to_string();
        if !text.contains(&error_text) {
            text = format!("{text}: {error_text}");
        }
        source = error.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::{CLUSTER_ID_MISMATCH, PeerConnectionLogger};
    use tonic::Status;

    #[test]
    fn repeated_peer_connection_error_is_logged_only_once_per_outage() {
        let mut log = PeerConnectionLogger::default();
        for _ in 0..3 {
            log.unreachable("n2", "refused".to_owned());
            log.unreachable("n2", "timed out".to_owned());
        }
        assert_eq!(log.logged.len(), 2);
        log.connected("n2");
        assert!(log.logged.is_empty());
    }

    #[test]
    fn repeated_rejections_by_a_peer_are_logged_only_once() {
        let mut log = PeerConnectionLogger::default();
        for _ in 0..3 {
            log.connected("n2");
            log.ended(
                "n2",
                Some(&Status::failed_precondition(CLUSTER_ID_MISMATCH)),
            );
            assert_eq!(log.logged.len(), 1);
        }
    }
}
