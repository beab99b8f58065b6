//! The writes that the leader has appended, and that the store does not count yet.

use std::collections::VecDeque;

/// The space that the leader's unapplied entries of one term may take.
#[derive(Default)]
pub(super) struct PendingGrowth {
    term: u64,
    entries: VecDeque<PendingEntry>,
    /// Sum of the entries' `bytes_max`.
    bytes: u64,
    /// Sum of the entries' `copied_max`.
    copied: u64,
    /// Sum of the entries' `len`.
    len: u64,
    /// Upper bound on the `len` of each entry.
    largest: u64,
}

pub(super) struct PendingEntry {
    pub(super) index: u64,
    /// Upper bound on what the entry adds to the store.
    pub(super) bytes_max: u64,
    /// The part of `bytes_max` that is for copied values.
    pub(super) copied_max: u64,
    /// Size of the entry itself, whose values a later one may copy.
    pub(super) len: u64,
}

impl PendingGrowth {
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn copied(&self) -> u64 {
        self.copied
    }

    /// Returns an upper bound on what `copies` puts of different keys can copy from the pending entries.
    pub(super) fn copied_bytes_max(&self, copies: u64) -> u64 {
        copies.saturating_mul(self.largest).min(self.len)
    }

    pub(super) fn push(&mut self, entry: PendingEntry) {
        self.bytes += entry.bytes_max;
        self.copied += entry.copied_max;
        self.len += entry.len;
        self.largest = self.largest.max(entry.len);
        self.entries.push_back(entry);
    }

    /// Forgets the entries of terms other than `term`, and those up to the index `applied`.
    pub(super) fn release_applied(&mut self, term: u64, applied: u64) {
        if self.term != term {
            *self = PendingGrowth {
                term,
                ..PendingGrowth::default()
            };
        }
        while let Some(entry) = self.entries.pop_front_if(|it| it.index <= applied) {
            self.release(&entry);
        }
    }

    /// Forgets the entries after the index `last`.
    pub(super) fn release_after(&mut self, last: u64) {
        while let Some(entry) = self.entries.pop_back_if(|it| it.index > last) {
            self.release(&entry);
        }
    }

    fn release(&mut self, entry: &PendingEntry) {
        self.bytes -= entry.bytes_max;
        self.copied -= entry.copied_max;
        self.len -= entry.len;
        self.largest = self.largest.min(self.len);
    }
}
