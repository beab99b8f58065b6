//! Resource limits of the search for a linearization.

/// Limits after which the search for a linearization gives up. They count work instead of time, so that the same
/// history always gets the same result.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    /// Maximum number of search steps. A step is one attempt to append a call to the linearization, or a similar amount
    /// of other work.
    pub steps: u64,
    /// Maximum number of visited states that the search may keep in memory.
    pub states: usize,
}
