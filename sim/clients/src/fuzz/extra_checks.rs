//! Selects the optional checks of a generated plan.

use crate::plan::{ExtraCheck, Plan};
use crate::rng::Rng;

/// Probability that a plan has one particular check.
const SHARE: f64 = 0.2;

/// Adds a random selection of checks to `plan`.
pub(super) fn add(plan: &mut Plan, rng: &mut Rng) {
    // Few plans use certificates or key files, and both have log lines of their own.
    let signed = plan.cluster.signed_tokens.as_ref();
    let has_rare_credentials = signed.is_some_and(|signed| signed.key_files.is_some())
        || plan
            .clients
            .iter()
            .any(|client| client.certificate.is_some());
    for check in [
        ExtraCheck::Backups,
        ExtraCheck::Metrics,
        ExtraCheck::Log,
        ExtraCheck::InvalidRequests,
    ] {
        if rng.chance(SHARE) || check == ExtraCheck::Log && has_rare_credentials {
            plan.checks.push(check);
        }
    }
}
