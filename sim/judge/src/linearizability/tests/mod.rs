//! Tests of the linearizability checker.

mod brute;
mod small;
mod verdicts;
