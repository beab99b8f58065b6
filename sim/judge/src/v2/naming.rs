//! Finds the anomalies that explain a v2 violation.

use super::anomaly::{Anomaly, Forgiven};
use super::model::Rules;
use crate::linearizability::{Budget, History, check_briefly};
use crate::verdict::VerdictKind;
use std::collections::BTreeSet;

/// Budget of the search for each candidate set of anomalies.
const BUDGET: Budget = Budget {
    steps: 20_000,
    states: 20_000,
};

/// Returns the descriptions of a minimal set of anomalies that explains the responses. The list is empty if no such set
/// is found.
pub(super) fn named(calls: &History<Rules>) -> Vec<&'static str> {
    let explains = |forgiven: &BTreeSet<Anomaly>| {
        let rules = Rules {
            forgiven: Forgiven(forgiven.clone()),
        };
        check_briefly(&rules, calls, BUDGET) == VerdictKind::Ok
    };
    let mut needed = BTreeSet::from(Anomaly::ALL);
    if !explains(&needed) {
        return Vec::new();
    }
    for anomaly in Anomaly::ALL {
        needed.remove(&anomaly);
        if !explains(&needed) {
            needed.insert(anomaly);
        }
    }
    needed.into_iter().map(Anomaly::says).collect()
}
