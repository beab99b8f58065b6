//! Counts calls by outcome, so that tests can verify that generated histories contain a useful mix of outcomes.

use crate::model::Refusal;
use crate::record::{History, Op, Outcome, calls};

/// Number of calls in a history, by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct CallCounts {
    pub(crate) calls: u64,
    /// Logins that issued a token.
    pub(crate) logins_ok: u64,
    pub(crate) logins_refused: u64,
    /// Successful calls other than logins.
    pub(crate) allowed: u64,
    /// Number of calls that were denied for an auth reason, not counting logins. The reasons are a missing permission,
    /// an anonymous caller, an invalid token and a stale auth revision.
    pub(crate) denied: u64,
    /// Number of calls that failed for a reason other than an auth denial, not counting logins.
    pub(crate) refused_otherwise: u64,
    /// Calls of any kind with an unknown outcome or no response.
    pub(crate) unknown: u64,
}

pub(crate) fn count(history: &History) -> CallCounts {
    let mut counts = CallCounts::default();
    for call in calls::read(history).values() {
        counts.calls += 1;
        counts.add_outcome(matches!(call.op, Op::Login { .. }), call.outcome);
    }
    counts
}

impl CallCounts {
    fn add_outcome(&mut self, is_login: bool, outcome: Option<&Outcome>) {
        let counter = match outcome {
            None | Some(Outcome::Unknown { .. }) => &mut self.unknown,
            Some(Outcome::Ok(_)) if is_login => &mut self.logins_ok,
            Some(Outcome::Ok(_)) => &mut self.allowed,
            Some(Outcome::Refused { .. }) if is_login => &mut self.logins_refused,
            Some(Outcome::Refused { message, .. }) => match Refusal::from_message(message) {
                Some(
                    Refusal::PermissionDenied
                    | Refusal::UserEmpty
                    | Refusal::InvalidToken
                    | Refusal::OldRevision,
                ) => &mut self.denied,
                _ => &mut self.refused_otherwise,
            },
        };
        *counter += 1;
    }
}
