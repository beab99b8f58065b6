//! The rules for a history that has only the clients' calls, such as that of a real cluster.

mod order;

#[cfg(test)]
mod tests;

use crate::facts::calls::call_facts::CallFacts;
use crate::property::Property;
use crate::record::{History, RuleSet};
use crate::report::diagnosis::Diagnosis;
use crate::rules::{access, leases, locks, watches};
use crate::verdict::VerdictKind;

pub(crate) fn check(history: &History, rules: RuleSet) -> Diagnosis {
    super::report_causes(history, rules, |timeline, findings| {
        let indexed = &CallFacts::of(timeline, None, rules);
        if let Some((call, reason)) = leases::calls_keys::find_uncheckable(indexed) {
            return findings.add_uncheckable(&call, reason);
        }
        let decisions = access::calls_decisions::check(indexed, findings);
        watches::calls_events::check(indexed, findings);
        watches::calls_events::check_permissions(indexed, findings);
        leases::calls_keys::check(indexed, findings);
        locks::calls_holders::check(indexed, findings);
        leases::calls_keys::check_disclosure(indexed, findings);
        // The linearization search models a single store, so it is skipped if the members held different states.
        let ending = history.recorded_finding();
        if (ending.kind, ending.property()) != (VerdictKind::Violation, Some(Property::P9)) {
            order::check(indexed, &decisions, findings);
        }
    })
}
