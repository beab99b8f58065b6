//! Classifies a cluster that did not serve requests although no fault was active.

use crate::run::context::RunContext;
use gatehouse_judge::finding::RunFinding;
use gatehouse_judge::property::Property;

pub(crate) fn finding(context: &RunContext, sentence: String) -> RunFinding {
    let plan = &context.plan;
    // Only Gatehouse promises to serve every call of a slow cluster in time.
    let is_healthy = context.cluster.etcd().is_none() && plan.is_healthy();
    let round_trip_ms = plan.network.latency_ms.low + plan.network.latency_ms.high;
    if 2 * round_trip_ms > plan.cluster.election_ms {
        // `docs/running.md`: "A cluster whose round trips take more than half of the election timeout may never keep a leader."
        let sentence = format!(
            "{sentence}; the plan's election timeout (election_ms) is too short for network round trips of \
             {round_trip_ms} ms"
        );
        RunFinding::undecided(Property::P17, sentence)
    } else if is_healthy {
        RunFinding::violation(Property::P22, sentence)
    } else {
        RunFinding::stuck(sentence)
    }
}
