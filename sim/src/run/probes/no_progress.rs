//! Classifies a cluster that did not serve requests although no fault was active.

use crate::run::context::RunContext;
use gatehouse_judge::finding::RunFinding;
use gatehouse_judge::property::Property;

pub(crate) fn finding(context: &RunContext, sentence: String) -> RunFinding {
    let plan = &context.plan;
    // Only Gatehouse promises to serve every call of a slow cluster in time.
    let is_healthy = context.cluster.etcd().is_none() && plan.is_healthy();
    if let Some(problem) = plan.unsuitable_setting() {
        RunFinding::undecided(Property::P17, format!("{sentence}; {problem}"))
    } else if is_healthy {
        RunFinding::violation(Property::P22, sentence)
    } else {
        RunFinding::stuck(sentence)
    }
}
