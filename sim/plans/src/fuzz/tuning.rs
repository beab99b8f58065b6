//! Selects the tuning values of a generated plan.

use crate::plan::Plan;
use crate::rng::Rng;
use gatehouse::tuning::{ALL, Tunable};

/// Probabilities that a plan changes one particular value. With few changes, one tiny value is seldom hidden by another.
const SHARES: [f64; 3] = [0.05, 0.2, 0.6];

/// Sets a random selection of tuning values in `plan`.
pub(super) fn add(plan: &mut Plan, rng: &mut Rng) {
    // The time limits of a healthy cluster (P22, P23) are calculated for the default values.
    if plan.is_healthy() {
        return;
    }
    let share = rng.one_of(&SHARES);
    for &Tunable {
        name,
        min,
        default,
        real,
        ..
    } in ALL
    {
        // Slow CPUs stand in for a large store, so they need steps that are as much smaller.
        let max = plan.cluster.row_us.map_or(real, |_| default);
        let value = pick(min, max, rng);
        if rng.chance(share) && value != default {
            plan.tuning.entry(name.to_owned()).or_insert(value);
        }
    }
}

/// Returns `min`, `max`, or a value between them. Each order of magnitude up to 1,024 times `min` is equally likely.
fn pick(min: usize, max: usize, rng: &mut Rng) -> usize {
    match rng.between(1, 4) {
        1 => min,
        2 => max,
        _ => {
            let doublings = rng.between(0, (max / min).ilog2().min(9).into());
            let low = (min as u64) << doublings;
            usize::try_from(rng.between(low, 2 * low)).map_or(max, |value| value.min(max))
        }
    }
}
