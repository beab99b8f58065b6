//! Finds the known causes (anomalies), such as an outdated password, that explain a wrong v2 response.

use super::anomaly::{ToleratedAnomalies, V2Anomaly};
use super::model::V2Model;
use crate::linearizability::{Budget, History, check_briefly};
use crate::verdict::VerdictKind;
use std::collections::BTreeSet;

/// Limits on the steps and the stored states of each linearizability check during a diagnosis. The diagnosis runs one
/// such check for each set of anomalies that it tries.
const BUDGET: Budget = Budget {
    steps: 20_000,
    states: 20_000,
};

/// Looks for the causes of the wrong responses in `calls`, among the known anomalies such as an outdated password.
///
/// Returns the descriptions of a minimal set of anomalies that together explain the wrong responses. Returns an empty
/// list if no such set is found.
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
