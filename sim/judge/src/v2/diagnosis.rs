//! Finds the anomalies that explain a v2 violation.

use super::anomaly::{Anomaly, ToleratedAnomalies};
use super::model::V2Model;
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
pub(super) fn diagnose(calls: &History<V2Model>) -> Vec<&'static str> {
    let explains = |tolerated: &BTreeSet<Anomaly>| {
        let rules = V2Model {
            tolerated: ToleratedAnomalies(tolerated.clone()),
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
    needed.into_iter().map(Anomaly::description).collect()
}
