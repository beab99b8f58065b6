//! The calls, members and log entries that a finding is about.

use serde::{Deserialize, Serialize};
use std::ops::Range;

/// The parts of a run that a finding is about. Reports select the events to show by them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Subjects {
    /// The calls that prove the failure. The first one reveals it.
    pub calls: Vec<u64>,
    /// The request that went wrong, if the failure is only its consequence: an earlier call, or the opening of a stream.
    pub cause: Option<u64>,
    /// Further calls that help to explain it.
    pub related_calls: Vec<u64>,
    /// The calls that the observation refers to by number.
    #[serde(skip)]
    pub mentioned_calls: Vec<u64>,
    /// The users on whose behalf `calls` were made.
    pub users: Vec<String>,
    /// The keys whose state is wrong.
    pub keys: Vec<String>,
    /// The members, with the one at fault first. Those that only received the calls may be left out.
    pub members: Vec<u64>,
    /// The indexes of the log entries that are wrong or missing.
    pub indexes: Vec<u64>,
    /// The key-value revision of an event that is wrong or missing.
    pub revision: Option<i64>,
    /// The reason why an auth decision is wrong.
    #[serde(skip)]
    pub reason: Option<Reason>,
    /// The log indexes of the states in which the first call's answer would have been right. Only a member that had one of
    /// them can have been wrong because it lagged.
    #[serde(skip)]
    pub fitting_states: Vec<Range<u64>>,
    /// The event that a stream should not have delivered.
    #[serde(skip)]
    pub delivery: Option<Delivery>,
    /// Virtual time of the failure, in microseconds, if it is known.
    pub at_us: Option<u64>,
    /// The step at which a sequence failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<SequenceStep>,
}

/// The fact from which the model's decision about a call follows.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Reason {
    /// The kind of the fact.
    pub kind: ReasonKind,
    /// The call that made it true, if there is one.
    pub call: Option<u64>,
    /// The key that no grant covers, and whether it is to be written.
    pub key: Option<(String, bool)>,
}

/// The kind of a [`Reason`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReasonKind {
    /// The call's token or password had ended.
    CredentialEnded,
    /// It had never been valid.
    CredentialNeverValid,
    /// The call had no credential, and authentication was on.
    NoCredential,
    /// A change had taken away the access that the call needs.
    GrantEnded,
    /// The user had never had that access.
    NoGrant,
    /// The call's token or password was valid.
    CredentialValid,
    /// The user had the access that the call needs.
    Granted,
    /// Authentication was off.
    AuthOff,
}

impl ReasonKind {
    /// Describes the wrong decisions that have such a reason.
    pub fn name(self) -> &'static str {
        match self {
            ReasonKind::CredentialEnded => "accepted a credential that had ended",
            ReasonKind::CredentialNeverValid => "accepted a credential that was never valid",
            ReasonKind::NoCredential => "allowed a call without a credential",
            ReasonKind::GrantEnded => "allowed access whose grant had ended",
            ReasonKind::NoGrant => "allowed access that was never granted",
            ReasonKind::CredentialValid => "rejected a valid credential",
            ReasonKind::Granted => "denied access that was granted",
            ReasonKind::AuthOff => "denied a call while auth was off",
        }
    }
}

/// An event of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Delivery {
    /// The earliest time at which its member can have sent it, in microseconds. A history does not have the exact time.
    pub at_us: u64,
    /// Its description, such as `k=1 of revision 7`.
    pub event: String,
}

/// A step of a sequence, which is not in the history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SequenceStep {
    /// Position in the sequence, from 1.
    pub number: usize,
    /// File and line of the simulator that begin steps of this kind.
    pub source: String,
}

impl Subjects {
    /// Returns subjects that consist of `members` and the log entry at `index`.
    pub fn at(members: &[u64], index: Option<u64>) -> Subjects {
        Subjects {
            members: members.to_vec(),
            indexes: Vec::from_iter(index),
            ..Subjects::default()
        }
    }

    /// Sets the reason that the credential had ended without a call: by time, by the removal of its key, or by a recovery.
    #[must_use]
    pub(crate) fn with_ended_credential(mut self) -> Subjects {
        self.reason = Some(Reason {
            kind: ReasonKind::CredentialEnded,
            call: None,
            key: None,
        });
        self
    }

    /// Adds calls that prove the failure.
    #[must_use]
    pub(crate) fn with_calls(mut self, calls: impl IntoIterator<Item = u64>) -> Subjects {
        self.calls.extend(calls);
        self
    }

    /// Adds calls that help to explain the failure.
    #[must_use]
    pub fn with_related(mut self, calls: impl IntoIterator<Item = u64>) -> Subjects {
        self.related_calls.extend(calls);
        self
    }
}

impl From<Vec<u64>> for Subjects {
    fn from(calls: Vec<u64>) -> Subjects {
        Subjects::default().with_calls(calls)
    }
}
