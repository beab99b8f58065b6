//! Generates correct histories of any size without a server. A fake three-member cluster executes the calls of
//! concurrent clients on the reference model. The histories are used to measure how large a history the checker and the
//! linearization search can handle, and to test both for false positives.
//!
//! In the histories of [`generate`], most calls access keys, some are denied, a few log in, and about one in a hundred
//! changes users, roles or permissions. Members lag each other by a few entries, a password change invalidates the
//! user's tokens, and some responses are lost.
//!
//! [`workload`] and the checker's tests run the same generator with other options:
//! - [`options`] defines the options, and one preset for each use.
//! - [`operations`] chooses operations, and [`client`] the credentials that they are sent with.
//! - [`scheduler`] interleaves calls and faults in virtual time.
//! - [`cluster`] holds the log and the members, and [`call`] takes a call through them.
//! - [`recorder`] writes the history.

mod call;
mod client;
mod cluster;
mod operations;
mod options;
mod recorder;
mod scheduler;
pub mod workload;

#[cfg(test)]
mod tests;

pub(crate) use options::HistoryGeneratorOptions;
pub(crate) use scheduler::generate_with;

use crate::record::History;

/// Generates a history without violations that has at least `calls` calls. Every call in it returns to its client. The
/// same seed always gives the same history.
pub fn generate(calls: u64, seed: u64) -> History {
    generate_with(seed, &HistoryGeneratorOptions::large(calls)).0
}
