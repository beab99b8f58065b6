//! Tests of the linearizability checker.

mod brute_force;
mod growth;
mod maelstrom_histories;
mod random_histories;
mod verdicts;
