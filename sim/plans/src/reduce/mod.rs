//! Derives smaller and simpler variants of a plan. The minimisers of `gatehouse-sim` and `gatehouse-live` run these
//! variants, and keep those that still fail. This module does not run plans.

mod fields;
pub mod removal;
pub mod simplification;
