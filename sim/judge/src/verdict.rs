//! The result of any check: whether a history is correct and, if it is not, why. The checker, the simulator's probes and
//! its sequences all return a [`Verdict`]. One that is not `ok` is called a finding.

use crate::property::Property;
use crate::subjects::Subjects;
use crate::support::abbreviate::one_line;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Result of a check, with a description of any failure. The default is `ok`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdict {
    /// Category of the result.
    pub kind: VerdictKind,
    /// Identifier of the violated property, such as `P6`. If the verdict is `Undecided`, this field instead names the
    /// stage of the check that could not decide, such as `history`.
    pub property: Option<String>,
    /// The headline and the observation as one sentence that can stand alone.
    pub sentence: String,
    /// Numbers that identify, in the history, the calls that the field `sentence` mentions.
    pub calls: Vec<u64>,
    /// Further details, one line of text each. They list a small set of calls that cannot be linearized. They also show
    /// the state that the checker expected before and after the offending call.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub explanation: Vec<String>,
    /// The failure in a few words, such as `n3 rejected alice's valid token`.
    #[serde(skip)]
    pub headline: String,
    /// The rule that was broken. It is empty if the property is not one of [`Property`].
    #[serde(skip)]
    pub expected: &'static str,
    /// The behaviour that broke the rule.
    #[serde(skip)]
    pub observation: String,
    /// Identifier by which the same failure is recognised in another run, together with its kind and property. On etcd and
    /// real clusters it names a [cause](crate::black_box#signatures), such as `txn/nested`.
    #[serde(skip)]
    pub signature: String,
    /// Description of that cause. It is the same for all findings with this signature.
    #[serde(skip)]
    pub cause_headline: String,
    /// The harm, if the signature names a cause. One missing check may let a caller read in one history and write in another.
    #[serde(skip)]
    pub impact: Option<ViolationImpact>,
    /// The parts of the run that a report shows.
    #[serde(skip)]
    pub subjects: Subjects,
}

/// Category of a verdict.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum VerdictKind {
    /// No property was violated, and the history contains enough information to confirm that.
    #[default]
    Ok,
    /// A safety property was violated.
    Violation,
    /// The cluster failed to make progress when it was required to (a liveness failure).
    Stuck,
    /// The same seed produced two different runs.
    Nondeterminism,
    /// The checker could not decide: its search hit the work limit, or the history contains too little information.
    Undecided,
}

impl VerdictKind {
    /// Returns the lowercase name of the category, such as `violation`.
    pub fn word(self) -> &'static str {
        match self {
            VerdictKind::Ok => "ok",
            VerdictKind::Violation => "violation",
            VerdictKind::Stuck => "stuck",
            VerdictKind::Nondeterminism => "nondeterminism",
            VerdictKind::Undecided => "undecided",
        }
    }
}

/// Formats the verdict as `KIND PROPERTY: SENTENCE`, leaving out the parts that are absent.
impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.kind.word())?;
        if let Some(property) = &self.property {
            write!(f, " {property}")?;
        }
        if !self.sentence.is_empty() {
            write!(f, ": {}", one_line(&self.sentence))?;
        }
        Ok(())
    }
}

impl Verdict {
    /// Returns a verdict of kind `Ok`.
    pub fn ok() -> Verdict {
        Verdict::default()
    }

    /// Creates a finding about the run as a whole. `property` is a [`Property`], or the identifier of another model's.
    pub fn new(kind: VerdictKind, property: impl fmt::Display, observation: String) -> Verdict {
        let property = property.to_string();
        let texts = Property::from_id(&property).and_then(Property::description);
        let (headline, expected) = texts.map_or(("", ""), |it| (it.headline, it.rule));
        Verdict {
            kind,
            property: Some(property),
            sentence: observation.clone(),
            // The property's own headline also covers expiry, and blames a recovery that a run without faults lacks.
            headline: match kind {
                VerdictKind::Stuck => observation.clone(),
                _ => headline.to_owned(),
            },
            expected,
            observation,
            ..Verdict::ok()
        }
    }

    /// Creates a violation of `property`.
    pub fn violation(property: impl fmt::Display, observation: String) -> Verdict {
        Verdict::new(VerdictKind::Violation, property, observation)
    }

    /// Creates a finding that the cluster made no progress (P17).
    pub fn stuck(observation: String) -> Verdict {
        Verdict::new(VerdictKind::Stuck, Property::P17, observation)
    }

    /// Creates a finding that `property` could not be decided.
    pub fn undecided(property: impl fmt::Display, observation: String) -> Verdict {
        Verdict::new(VerdictKind::Undecided, property, observation)
    }

    /// Sets the subjects and the calls.
    #[must_use]
    pub fn about(mut self, subjects: impl Into<Subjects>) -> Verdict {
        self.subjects = subjects.into();
        self.calls.clone_from(&self.subjects.calls);
        self
    }

    /// Makes `member` the only subject.
    #[must_use]
    pub fn about_member(self, member: u64) -> Verdict {
        self.about(Subjects::at(&[member], None))
    }

    /// Makes `call`, if it is known, the first of the subjects. The field `calls` keeps its order.
    #[must_use]
    pub(crate) fn revealed_by(mut self, call: Option<u64>) -> Verdict {
        self.subjects.calls.retain(|it| Some(*it) != call);
        self.subjects.calls.splice(..0, call);
        self
    }

    /// Replaces the property's headline, and begins the sentence with the new one.
    #[must_use]
    pub fn with_headline(mut self, headline: String) -> Verdict {
        self.sentence = format!("{headline}: {}", self.sentence);
        Verdict { headline, ..self }
    }

    /// Sets the lines with further details.
    #[must_use]
    pub fn with_explanation(self, explanation: Vec<String>) -> Verdict {
        Verdict {
            explanation,
            ..self
        }
    }

    /// Ends the sentence with the property, as in `[P7]`.
    #[must_use]
    pub(crate) fn citing_property(mut self) -> Verdict {
        self.sentence
            .extend(self.property.iter().map(|id| format!(" [{id}]")));
        self
    }

    /// Appends a clause to the observation and to the sentence.
    pub fn add_remark(&mut self, remark: &str) {
        self.observation.extend(["; ", remark]);
        self.sentence.extend(["; ", remark]);
    }

    /// Returns the property, if it is one that this release knows.
    pub fn property(&self) -> Option<Property> {
        Property::from_id(self.property.as_deref()?)
    }

    /// Whether the kind is `Ok`.
    pub fn is_ok(&self) -> bool {
        self.kind == VerdictKind::Ok
    }

    /// Whether the kind is `Violation` or `Stuck`.
    pub fn is_failure(&self) -> bool {
        matches!(self.kind, VerdictKind::Violation | VerdictKind::Stuck)
    }

    /// Returns the finding that takes precedence: a violation over a lack of progress, that over `undecided`, and that
    /// over `ok`.
    ///
    /// Of two failures of one kind, the earlier is kept, because the other may be its consequence. That is `self`, unless
    /// the times of two violations say otherwise. Of two undecided checks, `later` is kept, because the end of a run says
    /// why its history is insufficient. A lack of coverage replaces no other reason, because some commands exit with 0 for it.
    #[must_use]
    pub fn or(self, later: Verdict) -> Verdict {
        use VerdictKind::{Nondeterminism, Ok, Stuck, Undecided, Violation};
        let time = |finding: &Verdict| finding.subjects.at_us;
        let is_coverage = |it: &Verdict| it.property.as_deref() == Some(Property::Coverage.id());
        match (self.kind, later.kind) {
            (Undecided, Undecided) if is_coverage(&later) && !is_coverage(&self) => self,
            (Violation, Violation) if time(&later).is_some() && time(&later) < time(&self) => later,
            (Violation, _) | (_, Ok) => self,
            (Ok | Undecided, _) | (_, Violation) => later,
            (Stuck | Nondeterminism, _) => self,
        }
    }
}

/// The kind of harm that a failure did, such as disclosing data. More severe impacts sort first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ViolationImpact {
    /// A caller could read data without the permission to do so.
    DataDisclosed,
    /// A caller could change data or the cluster without the permission to do so.
    UnauthorisedWrite,
    /// Members hold different states.
    MembersDisagree,
    /// A response contradicts the writes before it: it is outdated, incomplete or out of order.
    StaleRead,
    /// A response described the members, their alarms or their status wrongly.
    WrongStatus,
    /// A call was rejected although it should have succeeded.
    WrongRefusal,
    /// A call had another outcome than its step in the plan expects.
    UnmetExpectation,
    /// A member crashed, or the cluster stopped serving.
    NoProgress,
}

impl fmt::Display for ViolationImpact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ViolationImpact::DataDisclosed => "data disclosed",
            ViolationImpact::UnauthorisedWrite => "unauthorised write",
            ViolationImpact::MembersDisagree => "members disagree",
            ViolationImpact::StaleRead => "stale read",
            ViolationImpact::WrongRefusal => "wrong refusal",
            ViolationImpact::UnmetExpectation => "unmet expectation",
            ViolationImpact::WrongStatus => "wrong status",
            ViolationImpact::NoProgress => "no progress",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn worse_finding_takes_precedence_and_then_the_earlier_failure() {
        let by_severity = |name: &str| {
            [
                Verdict::default(),
                Verdict::undecided(Property::Setup, name.into()),
                Verdict::stuck(name.into()),
                Verdict::violation(Property::P1, name.into()),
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

    #[test]
    fn lack_of_coverage_hides_no_other_doubt() {
        let [coverage, doubt] =
            [Property::Coverage, Property::History].map(|it| Verdict::undecided(it, String::new()));
        assert_eq!(coverage.clone().or(doubt.clone()), doubt);
        assert_eq!(doubt.clone().or(coverage), doubt);
    }
}
