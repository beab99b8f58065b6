//! Tests of the linearizability checker.

mod brute_force;
mod random_histories;
mod verdicts;
