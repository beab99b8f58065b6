//! Tracks the size of the raft log to within about a megabyte. It keeps one sample per megabyte instead of the size of
//! every entry, so it needs little memory.

use std::collections::VecDeque;

/// Minimum growth of the raft log, in bytes, before its cumulative size is sampled again.
const SAMPLE_BYTES: u64 = 1 << 20;

/// Approximate size of the raft log in bytes, tracked with one sample per megabyte.
#[derive(Clone, Debug, Default)]
pub(crate) struct LogSize {
    /// Total bytes of all entries counted so far, including truncated ones.
    total: u64,
    /// Bytes of the entries that have been truncated.
    truncated: u64,
    /// Samples of the cumulative log size: pairs of a log index and the value of `total` at that index.
    samples: VecDeque<(u64, u64)>,
}

impl LogSize {
    /// Returns the approximate size in bytes of the entries in the log.
    pub(crate) fn bytes(&self) -> u64 {
        self.total - self.truncated
    }

    /// Accounts for a new log entry of `bytes` bytes at `index`. Any existing entries from `index` on are treated as
    /// overwritten.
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
    }

    /// Returns the value of `total` at the last sample.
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
    }

    /// Returns the first log index to keep so that at most `bytes` bytes of log remain after truncation. Returns 0 if
    /// the log is already small enough, or if no sampled index would make it so.
    pub(crate) fn first_within(&self, bytes: u64) -> u64 {
        if self.bytes() <= bytes {
            return 0;
        }
        let enough = self.total - bytes;
        let sample = self.samples.iter().find(|(_, before)| *before >= enough);
        sample.map_or(0, |(index, _)| index + 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tracked_log_size_follows_appends_truncation_and_overwrites() {
        let mut size = LogSize::default();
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
