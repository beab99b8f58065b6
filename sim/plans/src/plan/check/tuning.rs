//! Validates a plan's tuning values.

use super::value::{CheckResult, invalid};
use crate::plan::Plan;
use crate::plan::suggestions::nearest;
use gatehouse::tuning::{ALL, Tunable};

impl Plan {
    pub(super) fn check_tuning(&self) -> CheckResult {
        for (name, value) in &self.tuning {
            let problem = match ALL.iter().find(|tunable| tunable.name == name) {
                Some(Tunable { min, real, .. }) if (min..=real).contains(&value) => continue,
                Some(Tunable { min, real, .. }) => format!("must be {min} to {real}, not {value}"),
                None => {
                    let nearest = nearest(name, ALL.iter().map(|tunable| tunable.name));
                    let nearest = nearest.unwrap_or_default();
                    format!("there is no such tuning value; the most similar one is {nearest}")
                }
            };
            return invalid(format!("tuning.{name}"), problem);
        }
        Ok(())
    }
}
