//! Generators of random calls. The workloads of generated plans build their steps from these calls.

pub(super) mod admin;
pub(super) mod auth;
pub(super) mod key_value;
pub(super) mod mix;
pub(super) mod requests;
pub(super) mod whole_api;
