//! Tests of the state machine, using an in-memory store, transcripts, random logs and random permissions.

mod authorization;
pub(super) mod memory_store;
mod random_log;
pub(super) mod small_keys;
mod transcript;
