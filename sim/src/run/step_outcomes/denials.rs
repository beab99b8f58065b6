//! Finds out whether the denials that a plan expects after a removal of access depend on that removal. A step with a
//! misspelt key is denied in any case.

use super::outcome::StepOutcome;
use super::removals::{FirstRemovals, is_removal};
use gatehouse_clients::plan::{ExpectedOutcome, Plan};
use gatehouse_judge::operations::needed_access;
use gatehouse_judge::record::Op;
use std::collections::BTreeSet;

/// The evidence of one or more runs about a plan's expected denials.
#[derive(Clone, Debug, Default)]
pub(crate) struct DenialEvidence {
    /// Name of the first step that expected a denial after a removal, and got it.
    first: Option<String>,
    /// Whether some call has had one answer with the removals, and another without them.
    is_proved: bool,
}

impl DenialEvidence {
    pub(super) fn of_run(plan: &Plan, steps: &[StepOutcome<'_>]) -> DenialEvidence {
        let removals = FirstRemovals::new(plan, steps, is_removal);
        let (mut evidence, mut allowed) = (DenialEvidence::default(), BTreeSet::new());
        for it in steps {
            let access = (it.client, it.token, needed_access(&it.step.op));
            let is_denied = it.is_allowed() == Some(false);
            if is_denied && removals.precede(it) {
                evidence.is_proved |= allowed.contains(&access);
                if evidence.first.is_none() && it.has_expected_failure() {
                    evidence.first = Some(it.name(plan));
                }
            } else if it.is_allowed() == Some(true) && !access.2.is_empty() {
                allowed.insert(access);
            }
            // In a run without the removals, a forbidden call works, or a new password does not.
            let is_login = matches!(it.step.op, Op::Login { .. });
            evidence.is_proved |= match it.step.when.expect {
                None | Some(ExpectedOutcome::Ok | ExpectedOutcome::Open) => is_login && is_denied,
                Some(expected) => it.outcome.is_some_and(|outcome| !expected.met_by(outcome)),
            };
        }
        evidence
    }

    pub(crate) fn add(&mut self, other: &DenialEvidence) {
        self.first = self.first.take().or_else(|| other.first.clone());
        self.is_proved |= other.is_proved;
    }

    /// Returns the name of an expected denial, if no call is known to depend on the removals.
    pub(crate) fn unproved(&self) -> Option<&str> {
        self.first.as_deref().filter(|_| !self.is_proved)
    }
}
