//! Tests of the checks for real clusters and simulated etcd, on short hand-written histories.

mod decisions;
mod log;
mod responses;
mod script;
mod summaries;
mod tolerances;
