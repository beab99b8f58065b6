//! The workloads of a run.

pub(super) mod greedy;
pub(super) mod mirror;
