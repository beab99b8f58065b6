//! The result of any check of a run: a verdict, and the calls, members and log entries that it is about. The checker, the
//! simulator's probes and its sequences all return this type, and [`RunFinding::or`] picks among their results.

use crate::property::Property;
use crate::verdict::{Verdict, VerdictKind};
use serde::{Deserialize, Serialize};

/// A verdict with its subjects. The default is the verdict `ok`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct RunFinding {
    /// The kind of result, the property and the description.
    pub verdict: Verdict,
    /// The subjects, or `None` if the finding was converted from a bare verdict.
    pub subjects: Option<Box<Subjects>>,
}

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
    pub fn with_calls(mut self, calls: impl IntoIterator<Item = u64>) -> Subjects {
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

impl RunFinding {
    /// Creates a finding that is about the run as a whole.
    pub fn new(kind: VerdictKind, property: Property, sentence: String) -> RunFinding {
        let verdict = Verdict {
            kind,
            ..Verdict::violation(property.id(), sentence, Vec::new())
        };
        RunFinding::from(verdict).about(Subjects::default())
    }

    /// Creates a violation of `property`.
    pub fn violation(property: Property, sentence: String) -> RunFinding {
        RunFinding::new(VerdictKind::Violation, property, sentence)
    }

    /// Creates a finding that the cluster made no progress (P17).
    pub fn stuck(sentence: String) -> RunFinding {
        RunFinding::new(VerdictKind::Stuck, Property::P17, sentence)
    }

    /// Creates a finding that `property` could not be decided.
    pub fn undecided(property: Property, sentence: String) -> RunFinding {
        RunFinding::new(VerdictKind::Undecided, property, sentence)
    }

    /// Sets the subjects, and the verdict's calls.
    #[must_use]
    pub fn about(mut self, subjects: impl Into<Subjects>) -> RunFinding {
        let subjects = self.subjects.insert(Box::new(subjects.into()));
        self.verdict.calls.clone_from(&subjects.calls);
        self
    }

    /// Converts a verdict whose calls are in any order. `call` is the one that reveals the failure, if that is known.
    pub fn revealed_by(verdict: Verdict, call: Option<u64>) -> RunFinding {
        let others = verdict.calls.iter().copied().filter(|it| Some(*it) != call);
        let subjects = call.map(|call| Box::new(Subjects::from(vec![call]).with_calls(others)));
        RunFinding { verdict, subjects }
    }

    /// Makes `member` the only subject.
    #[must_use]
    pub fn about_member(self, member: u64) -> RunFinding {
        self.about(Subjects::at(&[member], None))
    }

    /// Returns the verdict's property, if it has one that this release knows.
    pub fn property(&self) -> Option<Property> {
        Property::from_id(self.verdict.property.as_deref()?)
    }

    /// Whether the verdict is `ok`.
    pub fn is_ok(&self) -> bool {
        self.verdict.kind == VerdictKind::Ok
    }

    /// Returns the finding that takes precedence: a violation over a lack of progress, that over `undecided`, and that
    /// over `ok`.
    ///
    /// Of two failures of one kind, the earlier is kept, because the other may be its consequence. That is `self`, unless
    /// the times of two violations say otherwise. Of two undecided checks, `later` is kept, because the end of a run says
    /// why its history is insufficient.
    #[must_use]
    pub fn or(self, later: RunFinding) -> RunFinding {
        use VerdictKind::{Nondeterminism, Ok, Stuck, Undecided, Violation};
        let time = |finding: &RunFinding| finding.subjects.as_ref()?.at_us;
        match (self.verdict.kind, later.verdict.kind) {
            (Violation, Violation) if time(&later).is_some() && time(&later) < time(&self) => later,
            (Violation, _) | (_, Ok) => self,
            (Ok | Undecided, _) | (_, Violation) => later,
            (Stuck | Nondeterminism, _) => self,
        }
    }
}

impl Default for RunFinding {
    fn default() -> RunFinding {
        Verdict::ok().into()
    }
}

impl From<Verdict> for RunFinding {
    fn from(verdict: Verdict) -> RunFinding {
        let subjects = None;
        RunFinding { verdict, subjects }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn worse_finding_takes_precedence_and_then_the_earlier_failure() {
        let by_severity = |name: &str| {
            [
                RunFinding::default(),
                RunFinding::undecided(Property::Setup, name.into()),
                RunFinding::stuck(name.into()),
                RunFinding::violation(Property::P1, name.into()),
            ]
        };
        for (i, first) in by_severity("first").into_iter().enumerate() {
            for (j, later) in by_severity("later").into_iter().enumerate() {
                let expected = if j > i || (i, j) == (1, 1) {
                    &later
                } else {
                    &first
                };
                assert_eq!(&first.clone().or(later.clone()), expected);
            }
        }
    }
}
