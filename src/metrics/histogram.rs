//! Latency histograms. The bucket bounds are the same as etcd's, so that quantiles from both servers are comparable.

use super::Counter;
use std::time::Duration;

/// Bucket bounds of the histograms of disk latency, which measure syncs of the write-ahead log (WAL) and commits of the
/// store. They range from 1 ms to 8 s.
pub(super) const DISK_BUCKETS: [Duration; 14] = doubling(1_000_000);

/// Bucket bounds of the histogram of round-trip times to a peer. They range from 0.1 ms to 3 s.
pub(super) const ROUND_TRIP_BUCKETS: [Duration; 16] = doubling(100_000);

/// Bucket bounds of the histogram of the time that it takes to receive a raft snapshot. They range from 0.1 s to 51 s.
pub(super) const SNAPSHOT_BUCKETS: [Duration; 10] = doubling(100_000_000);

/// Bucket bounds of the histograms of the time that it takes to read a range of keys. They range from 0.1 ms to 52 s.
pub(super) const RANGE_BUCKETS: [Duration; 20] = doubling(100_000);

/// Bucket bounds of the histogram of gRPC call durations. They range from 5 ms to 10 s.
pub(super) const GRPC_CALL_BUCKETS: [Duration; 11] = [
    Duration::from_millis(5),
    Duration::from_millis(10),
    Duration::from_millis(25),
    Duration::from_millis(50),
    Duration::from_millis(100),
    Duration::from_millis(250),
    Duration::from_millis(500),
    Duration::from_secs(1),
    Duration::from_millis(2_500),
    Duration::from_secs(5),
    Duration::from_secs(10),
];

const fn doubling<const N: usize>(first_nanos: u64) -> [Duration; N] {
    let mut bounds = [Duration::ZERO; N];
    let mut at = 0;
    while at < N {
        bounds[at] = Duration::from_nanos(first_nanos << at);
        at += 1;
    }
    bounds
}

#[derive(Debug)]
pub(crate) struct Histogram {
    /// Inclusive upper bounds of the buckets, in ascending order.
    bounds: &'static [Duration],
    /// Number of samples in each bucket. There is one count for each bucket bound, and one extra count for the samples
    /// that exceed the highest bound.
    counts: Box<[Counter]>,
    sum_nanos: Counter,
}

impl Histogram {
    pub(super) fn new(bounds: &'static [Duration]) -> Histogram {
        let counts = (0..=bounds.len()).map(|_| Counter::default());
        Histogram {
            bounds,
            counts: counts.collect(),
            sum_nanos: Counter::default(),
        }
    }

    pub(crate) fn observe(&self, time: Duration) {
        let bucket = self.bounds.iter().position(|bound| time <= *bound);
        self.counts[bucket.unwrap_or(self.bounds.len())].add(1);
        let nanos = u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        self.sum_nanos.add(nanos);
    }

    /// Returns the cumulative counts of the histogram. Each item holds the upper bound of one bucket, and the number of
    /// samples that are less than or equal to that bound.
    pub(super) fn cumulative(&self) -> impl Iterator<Item = (Duration, u64)> {
        let counts = self.bounds.iter().zip(&self.counts);
        counts.scan(0, |sum, (bound, count)| {
            *sum += count.get();
            Some((*bound, *sum))
        })
    }

    pub(crate) fn count(&self) -> u64 {
        self.counts.iter().map(Counter::get).sum()
    }

    pub(super) fn sum(&self) -> Duration {
        Duration::from_nanos(self.sum_nanos.get())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn histogram_bucket_upper_bound_is_inclusive() {
        let histogram = Histogram::new(&GRPC_CALL_BUCKETS);
        for millis in [5, 6, 10_000, 10_001] {
            histogram.observe(Duration::from_millis(millis));
        }
        let cumulative: Vec<u64> = histogram.cumulative().map(|(_, count)| count).collect();
        assert_eq!(cumulative, [1, 2, 2, 2, 2, 2, 2, 2, 2, 2, 3]);
        assert_eq!(histogram.count(), 4);
        assert_eq!(histogram.sum(), Duration::from_millis(20_012));
    }

    #[test]
    fn last_bucket_of_each_exponential_histogram_has_the_expected_bound() {
        assert_eq!(DISK_BUCKETS[13], Duration::from_millis(8_192));
        assert_eq!(ROUND_TRIP_BUCKETS[15], Duration::from_micros(3_276_800));
        assert_eq!(SNAPSHOT_BUCKETS[9], Duration::from_millis(51_200));
    }
}
