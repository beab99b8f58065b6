//! A workload that outlasts the lifetime of its simple tokens.

use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::rng::Rng;

/// Adds the workload to a focused plan.
pub(in crate::fuzz) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    crate::fuzz::topics::tokens::add_focused(builder, rng);
}
