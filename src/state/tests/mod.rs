//! Tests of the state machine, using an in-memory store, transcripts, random logs and random permissions.

pub(super) mod alphabet;
mod decisions;
pub(super) mod folded_store;
mod random_log;
mod transcript;
