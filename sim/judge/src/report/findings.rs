//! The list of everything that the rules find in a history.
//!
//! It has two views. The verdict on a simulated Gatehouse is the problem that occurs first, which is the cause and not a
//! consequence. [`cause_findings`](super::cause_findings) builds the report with one violation for each cause.

use super::coverage::RuleCoverage;
use super::tolerances::ToleratedServerBehaviour;
use crate::property::Property;
use crate::record::{Event, RuleSet};
use crate::subjects::Subjects;
use crate::verdict::{Verdict, VerdictKind};
use std::collections::BTreeMap;

/// A violation that one of the rules for Gatehouse has found.
#[derive(Clone, Debug)]
pub(crate) struct PropertyViolation {
    /// Index of the history event that reveals the violation.
    pub(crate) event: usize,
    pub(crate) verdict: Verdict,
}

impl PropertyViolation {
    pub(crate) fn new(
        event: usize,
        property: Property,
        observation: String,
        subjects: impl Into<Subjects>,
    ) -> Self {
        let verdict = Verdict::violation(property, observation).about(subjects);
        PropertyViolation { event, verdict }
    }

    pub(crate) fn with_headline(self, headline: String) -> Self {
        let verdict = self.verdict.with_headline(headline);
        PropertyViolation { verdict, ..self }
    }
}

/// The problems that the rules have found in a history so far, in the order in which they were found.
#[derive(Debug, Default)]
pub(crate) struct CheckFindings {
    pub(crate) coverage: RuleCoverage,
    /// The rule set for etcd or a real cluster. Without one, nothing is tolerated.
    pub(super) rules: Option<RuleSet>,
    pub(super) tolerated: BTreeMap<ToleratedServerBehaviour, u64>,
    /// Violations and reasons for `undecided`, each with the index of the event that reveals it, if the rule knows one.
    pub(super) list: Vec<(Option<usize>, Verdict)>,
}

impl CheckFindings {
    pub(crate) fn record(&mut self, violation: PropertyViolation) {
        self.list
            .push((Some(violation.event), violation.verdict.citing_property()));
    }

    /// Records a violation of `property`. `event` is the index of the history event that reveals it.
    pub(crate) fn violation(
        &mut self,
        event: usize,
        property: Property,
        sentence: &str,
        subjects: impl Into<Subjects>,
    ) {
        self.record(PropertyViolation::new(
            event,
            property,
            sentence.to_owned(),
            subjects,
        ));
    }

    /// Records that the checker cannot decide whether the history is correct, because information is missing. `event`
    /// is the index of the history event that cannot be checked, and `sentence` explains why.
    pub(crate) fn undecided(&mut self, event: usize, sentence: String, calls: Vec<u64>) {
        let finding = Verdict::undecided(Property::History, sentence).about(calls);
        self.list.push((Some(event), finding));
    }

    /// Returns the first violation, or else the first reason for `undecided`.
    pub(crate) fn into_finding(self, events: &[Event]) -> Verdict {
        let list = self.list.into_iter();
        let first = list.min_by_key(|(event, it)| (it.kind != VerdictKind::Violation, *event));
        let (event, mut first) = first.unwrap_or_default();
        if first.kind == VerdictKind::Violation {
            first.subjects.at_us = event.and_then(|at| Some(events.get(at)?.at_us));
        }
        first
    }
}
