//! The calls, members and log entries that a finding is about.

use serde::{Deserialize, Serialize};

/// The parts of a run that a finding is about. Reports select the events to show by them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Subjects {
    /// The calls that prove the failure. The first one reveals it.
    pub calls: Vec<u64>,
    /// The earlier call that went wrong, if the first of `calls` is only its consequence.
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
    /// Virtual time of the failure, in microseconds, if it is known.
    pub at_us: Option<u64>,
    /// The step at which a sequence failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<SequenceStep>,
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
