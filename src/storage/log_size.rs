//! Tracks the size of the raft log to within about a megabyte. It keeps one sample per megabyte instead of the size of
//! every entry, so it needs little memory.

use std::collections::VecDeque;

/// Number of bytes by which the raft log must grow before `RaftLogSizeTracker` records another sample of the log's cumulative
/// size.
const SAMPLE_BYTES: u64 = 1 << 20;

/// Tracks the approximate size of the raft log in bytes. Instead of the size of every entry, it records the log's
/// cumulative size about once per megabyte.
#[derive(Clone, Debug, Default)]
pub(crate) struct RaftLogSizeTracker {
    /// Total size in bytes of all log entries that have been added so far. It includes the entries that have since been
    /// truncated.
    total: u64,
    /// Total size in bytes of the entries that have been removed from the start of the raft log.
    truncated: u64,
    /// Samples of the raft log's cumulative size. Each sample holds a log index, and the total size in bytes of all
    /// entries up to and including that index.
    samples: VecDeque<(u64, u64)>,
}

impl RaftLogSizeTracker {
    /// Returns the approximate size in bytes of the entries in the log.
    pub(crate) fn bytes(&self) -> u64 {
        self.total - self.truncated
    }

    /// Adds a new log entry to the tracked size. The entry is at `index` and is `bytes` bytes long. If the log already
    /// has entries at or after `index`, they are treated as overwritten.
    pub(crate) fn add(&mut self, index: u64, bytes: usize) {
        while self
            .samples
            .pop_back_if(|(sample, _)| *sample >= index)
            .is_some()
        {
            self.total = self.last_sample_bytes();
        }
        self.total += bytes as u64;
        if self.total - self.last_sample_bytes() >= SAMPLE_BYTES {
            self.samples.push_back((index, self.total));
        }
        self.check_precision();
    }

    fn check_precision(&self) {
        assert!(
            !cfg!(simulated) || self.total - self.last_sample_bytes() < SAMPLE_BYTES,
            "every megabyte of the log must have a sample"
        );
    }

    /// Returns the cumulative size of the raft log, in bytes, that the most recent sample recorded. If there is no
    /// sample, returns the size of the truncated entries.
    fn last_sample_bytes(&self) -> u64 {
        self.samples
            .back()
            .map_or(self.truncated, |(_, bytes)| *bytes)
    }

    /// Records that the entries before `first` have been truncated.
    pub(crate) fn truncate_before(&mut self, first: u64) {
        while let Some((_, bytes)) = self.samples.pop_front_if(|(index, _)| *index < first) {
            self.truncated = bytes;
        }
        self.check_precision();
    }

    /// Returns the index of the first raft log entry to keep, so that at most `bytes` bytes of entries remain.
    ///
    /// Returns 0 if the log is already small enough. The tracker knows the log's size only at sampled indexes, so up
    /// to a megabyte may remain even if `bytes` is less. Only a simulation has such small limits.
    pub(crate) fn first_within(&self, bytes: u64) -> u64 {
        if self.bytes() <= bytes {
            return 0;
        }
        let enough = self.total - bytes;
        let sample = self.samples.iter().find(|(_, before)| *before >= enough);
        let sample = sample.or(self.samples.back());
        sample.map_or(0, |(index, _)| index + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_size_estimate_follows_changes_to_the_raft_log() {
        let mut size = RaftLogSizeTracker::default();
        (1..=100).for_each(|index| size.add(index, 500_000));
        assert_eq!(size.bytes(), 50_000_000);
        let first = size.first_within(10_000_000);
        assert!((81..=84).contains(&first), "{first}");
        size.truncate_before(first);
        assert!((8_000_000..=10_000_000).contains(&size.bytes()));
        // Overwrite the last ten entries with entries of half the size.
        (91..=100).for_each(|index| size.add(index, 250_000));
        assert!((6_000_000..=8_000_000).contains(&size.bytes()), "{size:?}");
        assert_eq!(size.first_within(u64::MAX), 0);
    }
}
