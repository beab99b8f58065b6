//! Finds the known causes (anomalies), such as an outdated password, that explain a wrong v2 response.

use super::anomaly::{ToleratedAnomalies, V2Anomaly};
use super::model::V2Model;
use crate::linearizability::{Budget, History, check_briefly};
use crate::verdict::VerdictKind;
use std::collections::BTreeSet;

/// Step and state limits of the linearizability check that is run for each candidate set of anomalies.
const BUDGET: Budget = Budget {
    steps: 20_000,
    states: 20_000,
};

/// Finds a minimal set of known anomalies, such as an outdated password, that explains the wrong responses, and returns
/// their descriptions. The list is empty if no such set is found.
pub(super) fn diagnose(calls: &History<V2Model>) -> Vec<&'static str> {
    let explains = |tolerated: &BTreeSet<V2Anomaly>| {
        let rules = V2Model {
            tolerated: ToleratedAnomalies(tolerated.clone()),
        };
        check_briefly(&rules, calls, BUDGET) == VerdictKind::Ok
    };
    let mut needed = BTreeSet::from(V2Anomaly::ALL);
    if !explains(&needed) {
        return Vec::new();
    }
    for anomaly in V2Anomaly::ALL {
        needed.remove(&anomaly);
        if !explains(&needed) {
            needed.insert(anomaly);
        }
    }
    needed.into_iter().map(V2Anomaly::description).collect()
}
