//! Shrinks a failing plan by running smaller variants of it on a real cluster.
//!
//! A real cluster is not deterministic, so a variant can pass by chance or fail by chance. The search therefore runs
//! variants more than once, and ends by measuring how often the shrunk plan fails.

mod search;
mod sequence;
mod setup;

pub(crate) use search::{FailedRun, ShrinkCandidateRunner, ShrunkPlan, shrink};
pub(crate) use sequence::{make_loadable, recorded_calls};

#[cfg(test)]
mod tests;
