//! Decides whether the plan or the cluster is the reason why a run has reached `limit_ms`.

use super::probes::liveness::LivenessCheckTimeouts;
use gatehouse_clients::plan::Plan;
use gatehouse_judge::finding::RunFinding;
use gatehouse_judge::property::Property;
use gatehouse_judge::record::Op;
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) fn finding(plan: &Plan) -> RunFinding {
    let (limit, planned) = (plan.limit_ms, planned_ms(plan));
    let sentence = format!("the run did not finish within {limit} ms of virtual time (limit_ms)");
    let needed = Duration::from_millis(planned) + LivenessCheckTimeouts::of(plan).service;
    if needed < Duration::from_millis(limit) {
        return RunFinding::stuck(sentence);
    }
    let advice = format!(
        "the steps with their after_ms and for_ms, and the final check, can take {} ms, so raise limit_ms",
        needed.as_millis()
    );
    RunFinding::undecided(Property::P17, format!("{sentence}; {advice}"))
}

/// Returns the duration of the longest chain of steps on a cluster that answers promptly.
fn planned_ms(plan: &Plan) -> u64 {
    let call_ms = 2 * (plan.round_trip_ms() + plan.sync_ms());
    let mut ends: BTreeMap<&str, u64> = BTreeMap::new();
    // Each pass follows one more wait. A valid plan has no cycle of waits.
    loop {
        let (before, mut longest) = (ends.clone(), 0);
        for client in &plan.clients {
            let mut time = 0;
            for step in &client.steps {
                let listening = match &step.op {
                    Op::Observe { for_ms, .. } => *for_ms,
                    op => op.as_watch().map_or(0, |watch| watch.for_ms),
                };
                let pause = step.when.after_ms.map_or(0, |it| it.high);
                let awaited = step.awaited().filter_map(|label| ends.get(label).copied());
                let duration = listening
                    .saturating_add(pause + call_ms)
                    .saturating_mul(step.times());
                time = awaited.fold(time, u64::max).saturating_add(duration);
                ends.extend(step.when.label.as_deref().map(|label| (label, time)));
            }
            longest = longest.max(time);
        }
        if ends == before || longest > plan.limit_ms {
            return longest;
        }
    }
}
