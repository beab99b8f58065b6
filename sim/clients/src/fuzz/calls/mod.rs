//! Generators of random calls, from which the topics and the main clients build their steps.

pub(super) mod admin;
pub(super) mod auth;
pub(super) mod key_value;
pub(super) mod mix;
pub(super) mod requests;
