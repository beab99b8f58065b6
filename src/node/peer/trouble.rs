//! Logs the state of the connection to one peer. Each failure reason is logged once instead of on every attempt, so
//! that a peer that is down for hours does not flood the log.

use crate::node::peer::service::ANOTHER_CLUSTER;
use std::collections::BTreeSet;
use std::error::Error as _;
use tonic::Status;

/// Maximum number of distinct failure reasons logged until the peer is connected again.
const REASONS_MAX: usize = 8;

#[derive(Default)]
pub(super) struct Trouble {
    /// Failure reasons logged since the peer was last connected.
    said: BTreeSet<String>,
    /// Whether the peer rejects this member's messages. While it does, successful connections are not logged.
    is_refused: bool,
}

impl Trouble {
    pub(super) fn connected(&mut self, peer: &str) {
        if !self.is_refused {
            tracing::info!(peer, "connected");
            self.said.clear();
        }
    }

    /// Logs the end of a stream, with the peer's error status if it sent one.
    pub(super) fn ended(&mut self, peer: &str, end: Option<&Status>) {
        match end {
            Some(end) if end.message().starts_with(ANOTHER_CLUSTER) => {
                self.is_refused = true;
                self.say(
                    peer,
                    end.message().to_owned(),
                    "refuses this member, trying again",
                );
            }
            _ => self.away(
                peer,
                end.map_or_else(|| "connection closed".to_owned(), cause),
            ),
        }
    }

    /// Logs that the peer cannot be reached.
    pub(super) fn away(&mut self, peer: &str, reason: String) {
        self.is_refused = false;
        self.say(peer, reason, "cannot be reached, trying again");
    }

    fn say(&mut self, peer: &str, reason: String, what: &str) {
        if self.said.len() < REASONS_MAX && !self.said.contains(&reason) {
            tracing::warn!(peer, reason, "{what}");
            self.said.insert(reason);
        }
    }
}

/// Formats `status` with its chain of source errors.
pub(super) fn cause(status: &Status) -> String {
    let mut text = status.message().to_owned();
    let mut behind = status.source();
    while let Some(error) = behind {
        let error_text = error.to_string();
        if !text.contains(&error_text) {
            text = format!("{text}: {error_text}");
        }
        behind = error.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::{ANOTHER_CLUSTER, Trouble};
    use tonic::Status;

    #[test]
    fn each_trouble_is_said_once_until_there_is_a_connection() {
        let mut trouble = Trouble::default();
        for _ in 0..3 {
            trouble.away("n2", "refused".to_owned());
            trouble.away("n2", "timed out".to_owned());
        }
        assert_eq!(trouble.said.len(), 2);
        trouble.connected("n2");
        assert!(trouble.said.is_empty());
    }

    #[test]
    fn a_connection_to_who_refuses_everything_is_no_news() {
        let mut trouble = Trouble::default();
        for _ in 0..3 {
            trouble.connected("n2");
            trouble.ended("n2", Some(&Status::failed_precondition(ANOTHER_CLUSTER)));
            assert_eq!(trouble.said.len(), 1);
        }
    }
}
