//! Collects the problems that the checks find. The verdict reports the one that occurs first in the history, so that it
//! names the cause and not a consequence.

use crate::verdict::{Verdict, VerdictKind};

/// A violation that one of the checks has found. It names the violated correctness property, such as `P4`, and the
/// calls that are involved.
#[derive(Clone, Debug)]
pub(crate) struct PropertyViolation {
    /// Index of the history event that reveals the violation.
    pub(crate) event: usize,
    pub(crate) property: &'static str,
    pub(crate) sentence: String,
    pub(crate) calls: Vec<u64>,
}

/// The problems that the checks have found in a history so far. Only two problems are kept: the violation that occurs
/// first in the history, and the first reason why the history cannot be checked. The latter leads to an `Undecided`
/// verdict if there is no violation.
#[derive(Debug, Default)]
pub(crate) struct CheckFindings {
    first_violation: Option<(usize, Verdict)>,
    first_undecided: Option<(usize, Verdict)>,
}

impl CheckFindings {
    pub(crate) fn record(&mut self, violation: PropertyViolation) {
        let PropertyViolation {
            event,
            property,
            sentence,
            calls,
        } = violation;
        self.violation(event, property, &sentence, calls);
    }

    /// Records a violation of `property`. `event` is the index of the history event that reveals it.
    pub(crate) fn violation(
        &mut self,
        event: usize,
        property: &str,
        sentence: &str,
        calls: Vec<u64>,
    ) {
        let sentence = format!("{sentence} [{property}]");
        let verdict = Verdict::violation(property, sentence, calls);
        keep_first(&mut self.first_violation, event, verdict);
    }

    /// Records that the checker cannot decide whether the history is correct, because information is missing. `event`
    /// is the index of the history event that cannot be checked, and `sentence` explains why.
    pub(crate) fn undecided(&mut self, event: usize, sentence: String, calls: Vec<u64>) {
        keep_first(&mut self.first_undecided, event, undecided(sentence, calls));
    }

    /// Returns the final verdict. If both a violation and a reason for `Undecided` were recorded, the violation is
    /// reported.
    pub(crate) fn verdict(self) -> Verdict {
        self.first_violation
            .or(self.first_undecided)
            .map_or_else(Verdict::ok, |(_, verdict)| verdict)
    }
}

/// Returns an `Undecided` verdict for a history that is incomplete or inconsistent.
pub(crate) fn undecided(sentence: String, calls: Vec<u64>) -> Verdict {
    Verdict {
        kind: VerdictKind::Undecided,
        property: Some("history".to_owned()),
        sentence,
        calls,
        explanation: Vec::new(),
    }
}

fn keep_first(kept: &mut Option<(usize, Verdict)>, event: usize, verdict: Verdict) {
    if kept.as_ref().is_none_or(|(first, _)| event < *first) {
        *kept = Some((event, verdict));
    }
}
