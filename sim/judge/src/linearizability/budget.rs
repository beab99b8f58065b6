//! Resource limits of a search.

/// Limits after which a search gives up. They count work instead of time, so that the same history always gets the same
/// result.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    /// Maximum number of attempts to place a call.
    pub steps: u64,
    /// Maximum number of memoised states.
    pub states: usize,
}
