//! Asks the model what it would answer if a history were different: without a removal of access, or with another fate of
//! the calls that got no answer. The answers say what a run has tested. They are no part of the history's verdict.
//!
//! The history must be one of the simulator, with the log of Gatehouse or of etcd.

mod effects;
mod lost_calls;
mod removals;
mod rights;

pub use lost_calls::LostCalls;
pub use removals::{TestedRemovals, tested_removals};
