//! Validates the `[race]` section of a plan.

use super::value::{CheckResult, invalid};
use crate::plan::Plan;

/// Maximum value of the plan field `race.delay_ms`, the length of each delay that the `explore` command injects. The
/// history does not record these delays as faults, so the checker does not extend its time limits for them. A delay
/// must therefore be short enough not to make a correct server miss those limits.
const DELAY_MS_MAX: u64 = 500;

impl Plan {
    pub(super) fn check_race(&self) -> CheckResult {
        let race = &self.race;
        if !(1..=DELAY_MS_MAX).contains(&race.delay_ms) {
            return invalid(
                "race.delay_ms",
                format!("must be 1 to {DELAY_MS_MAX}, not {}", race.delay_ms),
            );
        }
        for (field, label) in [("race.from", &race.from), ("race.until", &race.until)] {
            let mut steps = self.clients.iter().flat_map(|client| &client.steps);
            if let Some(name) = label
                && !steps.any(|step| step.when.label == *label)
            {
                return invalid(field, format!("no step of a client is labelled \"{name}\""));
            }
        }
        Ok(())
    }
}
