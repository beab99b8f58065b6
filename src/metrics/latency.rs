//! Latency statistics for the v2 API: latest value, mean, standard deviation, minimum and maximum.

use super::Counter;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// Latency statistics, such as the mean and the maximum, which are updated with each new sample. All durations are
/// stored in microseconds.
#[derive(Debug)]
pub(crate) struct LatencyStats {
    count: Counter,
    sum: Counter,
    /// Sum of the squares of all latency samples. It is used to compute the standard deviation.
    squares: Counter,
    last: AtomicU64,
    min: AtomicU64,
    max: Counter,
}

impl Default for LatencyStats {
    fn default() -> LatencyStats {
        LatencyStats {
            count: Counter::default(),
            sum: Counter::default(),
            squares: Counter::default(),
            last: AtomicU64::new(0),
            min: AtomicU64::new(u64::MAX),
            max: Counter::default(),
        }
    }
}

impl LatencyStats {
    pub(crate) fn observe(&self, time: Duration) {
        let micros = u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        self.count.add(1);
        self.sum.add(micros);
        self.squares.add(micros.saturating_mul(micros));
        self.last.store(micros, Ordering::Relaxed);
        self.min.fetch_min(micros, Ordering::Relaxed);
        self.max.raise_to(micros);
    }

    pub(crate) fn count(&self) -> u64 {
        self.count.get()
    }

    /// Returns the latency statistics as pairs of name and value. The names are the field names that etcd uses, such as
    /// `average`, and the values are in milliseconds. All values are 0 until the first sample is recorded.
    pub(crate) fn named_values(&self) -> [(&'static str, f64); 5] {
        let count = self.count.get().max(1) as f64;
        let average = self.sum.get() as f64 / count;
        let variance = self.squares.get() as f64 / count - average * average;
        let least = self.min.load(Ordering::Relaxed).min(self.max.get());
        [
            ("current", self.last.load(Ordering::Relaxed) as f64),
            ("average", average),
            ("standardDeviation", variance.max(0.0).sqrt()),
            ("minimum", least as f64),
            ("maximum", self.max.get() as f64),
        ]
        .map(|(name, micros)| (name, micros / 1000.0))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latency_statistics_match_recorded_samples() {
        let latency = LatencyStats::default();
        assert_eq!(latency.named_values().map(|(_, millis)| millis), [0.0; 5]);
        for millis in [2, 8, 2, 8, 5] {
            latency.observe(Duration::from_millis(millis));
        }
        let [current, average, deviation, least, most] =
            latency.named_values().map(|(_, value)| value);
        assert_eq!([current, average, least, most], [5.0, 5.0, 2.0, 8.0]);
        assert!((deviation - 7.2_f64.sqrt()).abs() < 1e-9, "{deviation}");
    }
}
