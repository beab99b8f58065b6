//! Generates random histories of a correct fake cluster, for the tests and benchmarks of the search.
//!
//! Each call takes effect according to the model at one point between its request and its response, unless the response
//! is lost. The histories contain only client observations.

use super::{HistoryGeneratorOptions, generate_with};
use crate::record::History;

/// Parameters of a generated history.
#[derive(Clone, Copy, Debug)]
pub struct WorkloadParams {
    /// Number of concurrent clients. Every fourth client is an administrator: the first, the fifth, the ninth and so
    /// on.
    pub clients: u64,
    /// Total number of calls, excluding the setup.
    pub calls: u64,
    /// Percentage of responses that are lost.
    pub unknown_percent: u64,
    /// Whether the generated history should contain one violation. The violation is a put in the second half of the
    /// history that succeeds, although it should have been rejected.
    pub wrong: bool,
}

/// Generates the history for a seed.
pub fn generate(seed: u64, params: WorkloadParams) -> History {
    generate_with_order(seed, params).0
}

/// Generates the history for `seed`. Also returns the call numbers in the order in which the fake cluster executed the
/// calls. That list contains every answered call, and every call that took effect although its response was lost.
pub fn generate_with_order(seed: u64, params: WorkloadParams) -> (History, Vec<u64>) {
    let mut options =
        HistoryGeneratorOptions::client_only(params.clients, params.calls, params.unknown_percent);
    options.accepts_rejected_put = params.wrong;
    generate_with(seed, &options)
}
