//! Tests of the linearization search: agreement with brute force, soundness of the pruning, and the explanations of
//! violations.

mod agreement;
mod brute_force;
mod minimisation;
mod pruning;
mod small_histories;
