//! Validates the `[race]` section of a plan.

use super::value::{CheckResult, invalid};
use crate::plan::Plan;

/// Maximum length of a delay that the `explore` command injects (the plan field `race.delay_ms`), in milliseconds.
///
/// These delays are not recorded as faults, so the checker's time limits make no allowance for them. A longer delay
/// could make a correct server miss those limits.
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
