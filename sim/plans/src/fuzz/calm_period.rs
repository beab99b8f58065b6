//! Keeps watches and waiters open beyond a plan's faults and its other calls, and all calls beyond their deadlines, so that
//! what is overdue shows.

use crate::plan::{ClientSpec, FaultKind, Plan, TIME_MS_MAX, TIMEOUT_MS};
use crate::rng::Rng;
use gatehouse_judge::record::{Op, WatchRequest};

/// Share of the waiters that outlast the faults. The others keep their timeouts, and test the cleanup of their keys.
const PATIENT_SHARE: f64 = 0.5;

/// Limit on the time for which a call is kept open, because every simulated second costs CPU time.
const END_MS_MAX: u64 = 12_000;

/// Least duration of a watch, in margins of a delivery. In a shorter one, most events may still be on their way.
const DELIVERIES_PER_WATCH: u64 = 8;

/// A shorter timeout is meant to end calls early.
const EXTENDED_TIMEOUT_MS_MIN: u64 = 300;

/// Number of times that a call may be delayed at each of the plan's delay windows.
const DELAYS_PER_CALL: u64 = 4;

pub(super) fn add(plan: &mut Plan, rng: &mut Rng) {
    let faults = plan
        .faults
        .iter()
        .map(|it| it.when.at_ms.high + it.when.for_ms.map_or(0, |span| span.high));
    let busy_ms = faults
        .chain(plan.clients.iter().map(pauses_ms))
        .max()
        .unwrap_or(0);
    let limits = plan.time_limits();
    let end_ms = END_MS_MAX.min(busy_ms + 2 * limits.response_ms);
    extend_timeouts(plan, limits.response_ms);
    for client in &mut plan.clients {
        // Other steps may wait for one with a label.
        let steps = client
            .steps
            .iter_mut()
            .rev()
            .take_while(|step| step.when.label.is_none());
        for (later_steps, step) in steps.enumerate() {
            match &mut step.op {
                Op::Watch(WatchRequest { for_ms, .. }) | Op::Observe { for_ms, .. } => {
                    let least_ms = if later_steps == 0 && step.when.repeat.is_none() {
                        end_ms
                    } else {
                        DELIVERIES_PER_WATCH * limits.delivery_ms
                    };
                    *for_ms = least_ms.min(end_ms).max(*for_ms);
                }
                Op::Lock { .. } | Op::Campaign { .. } => {
                    let timeout_ms = rng.chance(PATIENT_SHARE).then_some(end_ms.max(TIMEOUT_MS));
                    step.when.timeout_ms = step.when.timeout_ms.max(timeout_ms);
                    break;
                }
                _ => {}
            }
        }
    }
}

fn extend_timeouts(plan: &mut Plan, response_ms: u64) {
    let delays_ms: u64 = plan
        .windows
        .iter()
        .map(|it| DELAYS_PER_CALL * it.ms.high)
        .sum();
    // The additional quarter covers clock drift.
    let least_ms = END_MS_MAX.min(response_ms * 5 / 4 + delays_ms);
    // A client may spend all attempts of every step on a machine that stays silent, or in a fault without a fixed end.
    let may_use_all_attempts = plan.faults.iter().any(|it| {
        matches!(
            it.kind,
            FaultKind::DiskRot { .. } | FaultKind::DiskLoss { .. }
        ) || it.kind.lasts() && it.when.for_ms.is_none()
    }) || plan.cluster.spares > 0;
    plan.limit_ms = match may_use_all_attempts {
        true => TIME_MS_MAX,
        false => plan.limit_ms * least_ms.max(TIMEOUT_MS) / TIMEOUT_MS,
    };
    for step in plan.steps_mut().filter(|step| step.op.place().is_none()) {
        if (EXTENDED_TIMEOUT_MS_MIN..least_ms).contains(&step.when.timeout_ms.unwrap_or(TIMEOUT_MS))
        {
            step.when.timeout_ms = Some(least_ms);
        }
    }
}

/// Returns the expected sum of the pauses of `client`.
fn pauses_ms(client: &ClientSpec) -> u64 {
    let pauses = client
        .steps
        .iter()
        .filter_map(|step| Some((step.when.after_ms?, step.times())));
    pauses
        .map(|(pause, times)| pause.low.midpoint(pause.high) * times)
        .sum()
}
