//! Collects the problems that the checks find. The verdict reports the one that occurs first in the history, so that it
//! names the cause and not a consequence.

use super::coverage::RuleCoverage;
use crate::finding::{RunFinding, Subjects};
use crate::property::Property;
use crate::record::Event;

/// A violation that one of the checks has found. It names the violated correctness property, such as `P4`, and the
/// calls that are involved.
#[derive(Clone, Debug)]
pub(crate) struct PropertyViolation {
    /// Index of the history event that reveals the violation.
    pub(crate) event: usize,
    pub(crate) property: Property,
    pub(crate) sentence: String,
    pub(crate) subjects: Subjects,
}

/// The problems that the checks have found in a history so far. Only two problems are kept: the violation that occurs
/// first in the history, and the first reason why the history cannot be checked. The latter leads to an `Undecided`
/// verdict if there is no violation.
#[derive(Debug, Default)]
pub(crate) struct CheckFindings {
    pub(crate) coverage: RuleCoverage,
    first_violation: Option<(usize, RunFinding)>,
    first_undecided: Option<(usize, RunFinding)>,
}

impl CheckFindings {
    pub(crate) fn record(&mut self, violation: PropertyViolation) {
        let PropertyViolation {
            event,
            property,
            sentence,
            subjects,
        } = violation;
        self.violation(event, property, &sentence, subjects);
    }

    /// Records a violation of `property`. `event` is the index of the history event that reveals it.
    pub(crate) fn violation(
        &mut self,
        event: usize,
        property: Property,
        sentence: &str,
        subjects: impl Into<Subjects>,
    ) {
        let sentence = format!("{sentence} [{property}]");
        let finding = RunFinding::violation(property, sentence).about(subjects);
        keep_first(&mut self.first_violation, event, finding);
    }

    /// Records that the checker cannot decide whether the history is correct, because information is missing. `event`
    /// is the index of the history event that cannot be checked, and `sentence` explains why.
    pub(crate) fn undecided(&mut self, event: usize, sentence: String, calls: Vec<u64>) {
        let finding = RunFinding::undecided(Property::History, sentence).about(calls);
        keep_first(&mut self.first_undecided, event, finding);
    }

    pub(crate) fn into_finding(mut self, events: &[Event]) -> RunFinding {
        if let Some((event, finding)) = &mut self.first_violation {
            finding.subjects.get_or_insert_default().at_us = events.get(*event).map(|it| it.at_us);
        }
        let kept = self.first_violation.into_iter().chain(self.first_undecided);
        kept.map(|(_, finding)| finding)
            .fold(RunFinding::default(), RunFinding::or)
    }
}

fn keep_first(kept: &mut Option<(usize, RunFinding)>, event: usize, finding: RunFinding) {
    if kept.as_ref().is_none_or(|(first, _)| event < *first) {
        *kept = Some((event, finding));
    }
}
