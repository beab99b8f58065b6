//! The list of everything that the rules find in a history.
//!
//! It has two views. The verdict on a simulated Gatehouse is the problem that occurs first, which is the cause and not a
//! consequence. [`cause_findings`](super::cause_findings) builds the report with one violation for each cause.

use super::causes::DetailedCause;
use super::coverage::RuleCoverage;
use super::tolerances::ToleratedServerBehaviour;
use crate::finding::{RunFinding, Subjects};
use crate::property::Property;
use crate::record::{Event, RuleSet};
use crate::verdict::VerdictKind;
use std::collections::BTreeMap;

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

/// The problems that the rules have found in a history so far, in the order in which they were found.
#[derive(Debug, Default)]
pub(crate) struct CheckFindings {
    pub(crate) coverage: RuleCoverage,
    /// The rule set for etcd or a real cluster. Without one, nothing is tolerated.
    pub(super) rules: Option<RuleSet>,
    pub(super) tolerated: BTreeMap<ToleratedServerBehaviour, u64>,
    pub(super) list: Vec<ListedFinding>,
}

/// A violation, or a reason why the history cannot be checked.
#[derive(Debug)]
pub(super) struct ListedFinding {
    pub(super) finding: RunFinding,
    /// Index of the history event that reveals it, if the rule knows one.
    pub(super) event: Option<usize>,
    /// The cause by which reports group it, and the headline of this occurrence.
    pub(super) cause: Option<(DetailedCause, String)>,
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
        self.push(Some(event), finding);
    }

    /// Records that the checker cannot decide whether the history is correct, because information is missing. `event`
    /// is the index of the history event that cannot be checked, and `sentence` explains why.
    pub(crate) fn undecided(&mut self, event: usize, sentence: String, calls: Vec<u64>) {
        let finding = RunFinding::undecided(Property::History, sentence).about(calls);
        self.push(Some(event), finding);
    }

    pub(super) fn push(&mut self, event: Option<usize>, finding: RunFinding) {
        self.list.push(ListedFinding {
            finding,
            event,
            cause: None,
        });
    }

    /// Returns the first violation, or else the first reason for `undecided`.
    pub(crate) fn into_finding(self, events: &[Event]) -> RunFinding {
        let is_violation = |it: &ListedFinding| it.finding.verdict.kind == VerdictKind::Violation;
        let Some(mut first) = self
            .list
            .into_iter()
            .min_by_key(|it| (!is_violation(it), it.event))
        else {
            return RunFinding::default();
        };
        if is_violation(&first) {
            first.finding.subjects.get_or_insert_default().at_us =
                first.event.and_then(|at| Some(events.get(at)?.at_us));
        }
        first.finding
    }
}
