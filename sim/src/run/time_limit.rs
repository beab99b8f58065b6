//! Decides whether the plan or the cluster is the reason why a run has reached `limit_ms`.

use super::probes::liveness::LivenessCheckTimeouts;
use gatehouse_judge::property::Property;
use gatehouse_judge::record::{Op, V2Ask};
use gatehouse_judge::verdict::Verdict;
use gatehouse_plans::plan::{Plan, TIMEOUT_MS};
use std::collections::BTreeMap;
use std::time::Duration;

pub(super) const SIGNATURE: &str = "run/time-limit";

/// `delayed` is the time for which the simulator has delayed a member or a call.
pub(super) fn finding(plan: &Plan, delayed: Duration) -> Verdict {
    let signature = SIGNATURE.to_owned();
    Verdict {
        signature,
        ..classify(plan, delayed)
    }
}

fn classify(plan: &Plan, delayed: Duration) -> Verdict {
    let limit = plan.limit_ms;
    let sentence = format!("the run did not finish within {limit} ms of virtual time (limit_ms)");
    if let Some(problem) = plan.unsuitable_setting() {
        return Verdict::undecided(Property::P17, format!("{sentence}; {problem}"));
    }
    let needed =
        Duration::from_millis(needed_ms(plan, delayed)) + LivenessCheckTimeouts::of(plan).service;
    if needed < Duration::from_millis(limit) {
        return Verdict::stuck(sentence);
    }
    let advice = format!(
        "the steps with their pauses and timeouts, and the final check, can take {} ms, so raise limit_ms",
        needed.as_millis()
    );
    Verdict::undecided(Property::P17, format!("{sentence}; {advice}"))
}

/// Returns the time that a correct cluster may need before the liveness check, and for the delays that outlast the clients.
fn needed_ms(plan: &Plan, delayed: Duration) -> u64 {
    let limits = plan.time_limits();
    let faults = plan.faults.iter().map(|fault| match fault.when.for_ms {
        None if fault.kind.lasts() => plan.limit_ms,
        length => length.map_or(0, |it| it.high) + limits.recovery_ms,
    });
    let disturbed_ms = faults.sum::<u64>() + u64::try_from(delayed.as_millis()).unwrap_or(0);
    let answered_ms = chain_ms(plan, limits.response_ms) + disturbed_ms;
    // Without retries, a call ends at its timeout, however long a fault lasts.
    let clients_ms = match plan.clients.iter().any(|it| it.retry) {
        true => answered_ms,
        false => answered_ms.min(chain_ms(plan, u64::MAX)),
    };
    let setup_ms = plan.setup_calls() * limits.response_ms;
    2 * plan.cluster.election_ms + setup_ms + clients_ms + plan.longest_delay_ms()
}

/// Returns the duration of the longest chain of steps, if the cluster answers within `response_ms`.
fn chain_ms(plan: &Plan, response_ms: u64) -> u64 {
    let maintenance_ms = plan.time_limits().maintenance_ms.unwrap_or(u64::MAX);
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
                let timeout_ms = step.when.timeout_ms.unwrap_or(TIMEOUT_MS);
                let call_ms = match step.op {
                    Op::Lock { .. }
                    | Op::Campaign { .. }
                    | Op::Observe { .. }
                    | Op::V2 {
                        ask: V2Ask::Watch { .. },
                        ..
                    } => timeout_ms,
                    Op::Defragment {} | Op::Snapshot {} => {
                        timeout_ms.min(response_ms.saturating_add(maintenance_ms))
                    }
                    _ => timeout_ms.min(response_ms),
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

#[cfg(test)]
mod tests {
    use super::*;
    use gatehouse_judge::verdict::VerdictKind::{Stuck, Undecided};

    #[test]
    fn run_is_stuck_only_if_its_plan_leaves_enough_time() {
        let pause = "fault = [{ kind = 'pause', member = 1";
        for (settings, step, delayed_s, kind) in [
            ("", "'get', key = 'k', repeat = 99", 0, Stuck),
            ("", "'get', key = 'k', repeat = 99", 60, Undecided),
            ("", "'get', key = 'k', after_ms = 119000", 0, Undecided),
            (
                "",
                "'lock', name = 'k', lease = 1, repeat = 99",
                0,
                Undecided,
            ),
            ("", "'defragment', repeat = 9, timeout_ms = 60000", 0, Stuck),
            (
                "tuning.blob_truncation_bytes = 1024",
                "'defragment', repeat = 40, timeout_ms = 60000",
                0,
                Undecided,
            ),
            (
                "cluster.sync_ms = 999",
                "'get', key = 'k', repeat = 99",
                0,
                Undecided,
            ),
            (
                &format!("{pause}, for_ms = 999 }}]"),
                "'get', key = 'k', repeat = 99",
                0,
                Stuck,
            ),
            (
                &format!("{pause} }}]"),
                "'get', key = 'k', repeat = 99",
                0,
                Undecided,
            ),
            (
                &format!("{pause} }}]"),
                "'get', key = 'k', repeat = 9",
                0,
                Stuck,
            ),
        ] {
            let text = format!(
                "version = 1\nname = 'p'\n{settings}\nclient = [{{ name = 'c', steps = [{{ do = {step} }}] }}]"
            );
            let found = finding(
                &toml::from_str(&text).unwrap(),
                Duration::from_secs(delayed_s),
            );
            assert_eq!(found.kind, kind, "{text}");
        }
    }
}
