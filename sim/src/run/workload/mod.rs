//! The workloads of a run: the plan's clients, the mirror, or greedy clients.

pub(super) mod clients;
pub(super) mod greedy;
pub(super) mod mirror;
mod phases;

pub(super) use phases::{Workload, WorkloadEnvironment};
