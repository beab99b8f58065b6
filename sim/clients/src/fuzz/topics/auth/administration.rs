//! A workload of unusual users, roles and administrative requests.

use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::rng::Rng;

/// Adds the workload to a focused plan.
pub(in crate::fuzz) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    crate::fuzz::topics::auth::add_focused(builder, rng);
}
