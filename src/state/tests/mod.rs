//! Tests of the state machine. They use an in-memory store, text files of commands with expected results (transcripts),
//! random logs and random permissions.

mod authorization;
pub(super) mod memory_store;
mod random_log;
pub(super) mod small_keys;
mod transcript;
