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
        self.check_client_label("race.from", race.from.as_ref())?;
        self.check_client_label("race.until", race.until.as_ref())
    }

    pub(super) fn check_client_label(&self, field: &str, label: Option<&String>) -> CheckResult {
        let mut steps = self.clients.iter().flat_map(|client| &client.steps);
        match label {
            Some(name) if !steps.any(|step| step.when.label.as_ref() == label) => {
                invalid(field, format!("no step of a client is labelled \"{name}\""))
            }
            _ => Ok(()),
        }
    }
}
