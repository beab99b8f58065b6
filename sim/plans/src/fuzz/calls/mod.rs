//! Generators of random calls. The workloads of generated plans build their steps from these calls.

pub(super) mod admin;
pub(super) mod auth;
pub(super) mod extremes;
pub(super) mod mix;
pub(super) mod requests;
