//! Tests of the checks for real clusters, on short hand-written histories.

mod decisions;
mod responses;
mod script;
mod summaries;
mod tolerances;
