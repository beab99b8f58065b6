//! The writes that the leader has appended, and that the store does not count yet.

use std::collections::VecDeque;

/// The space that the leader's unapplied entries of `term` may take.
#[derive(Default)]
pub(super) struct PendingGrowth {
    pub(super) term: u64,
    /// The index of each entry, and an upper bound on its size.
    pub(super) entries: VecDeque<(u64, u64)>,
    pub(super) bytes: u64,
    /// Size of the largest of these entries, whose value a later one may copy.
    pub(super) largest: usize,
}
