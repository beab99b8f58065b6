//! The checker's verdict on a run: whether the recorded history is correct and, if it is not, why.

use serde::{Deserialize, Serialize};
use std::fmt;

/// Result of a check, with a description of any failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdict {
    /// Category of the result.
    pub kind: VerdictKind,
    /// Identifier of the violated property, such as `P6`. If the verdict is `Undecided`, this field instead names the
    /// stage of the check that could not decide, such as `history`.
    pub property: Option<String>,
    /// One sentence that describes the failure: the calls involved, what happened and what was expected.
    pub sentence: String,
    /// Numbers that identify, in the history, the calls that the field `sentence` mentions.
    pub calls: Vec<u64>,
    /// Further details, one line of text each. They list a small set of calls that cannot be linearized. They also show
    /// the state that the checker expected before and after the offending call.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub explanation: Vec<String>,
}

/// Category of a verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum VerdictKind {
    /// No property was violated, and the history contains enough information to confirm that.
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
            write!(f, ": {}", self.sentence)?;
        }
        Ok(())
    }
}

impl Verdict {
    /// Returns a verdict of kind `Ok`.
    pub fn ok() -> Self {
        Verdict {
            kind: VerdictKind::Ok,
            property: None,
            sentence: String::new(),
            calls: Vec::new(),
            explanation: Vec::new(),
        }
    }

    /// Returns a verdict that reports a violation of `property`.
    pub fn violation(property: &str, sentence: String, calls: Vec<u64>) -> Self {
        Verdict {
            kind: VerdictKind::Violation,
            property: Some(property.to_owned()),
            sentence,
            calls,
            explanation: Vec::new(),
        }
    }
}
