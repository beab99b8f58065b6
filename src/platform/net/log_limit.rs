//! Rate limit for warnings that the other side of a connection can cause at will.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// Length of one period of the rate limit for warnings. The same warning is logged at most once per period.
const WINDOW: Duration = Duration::from_secs(60);
/// Maximum number of different warnings that are logged in one period of the rate limit ([`WINDOW`]).
const WARNINGS_MAX: usize = 20;

/// Rate limiter for logging warnings. In each minute, it allows the same warning only once, and at most
/// [`WARNINGS_MAX`] different warnings.
#[derive(Debug, Default)]
pub(crate) struct WarningRateLimiter(Mutex<RateLimitWindow>);

#[derive(Debug, Default)]
struct RateLimitWindow {
    start: Option<Instant>,
    admitted: BTreeSet<String>,
    suppressed: u64,
}

impl WarningRateLimiter {
    /// Decides whether the warning identified by `key` may be logged at the time `now`. Returns `None` if it must be
    /// suppressed. Otherwise returns the number of warnings that were suppressed since a warning was last logged.
    pub(crate) fn admit(&self, key: String, now: Instant) -> Option<u64> {
        let mut window = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if window.start.is_none_or(|start| now >= start + WINDOW) {
            window.start = Some(now);
            window.admitted.clear();
        }
        if window.admitted.len() < WARNINGS_MAX && window.admitted.insert(key) {
            return Some(std::mem::take(&mut window.suppressed));
        }
        window.suppressed += 1;
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_limiter_suppresses_and_counts_excess_warnings() {
        let (limit, start) = (WarningRateLimiter::default(), Instant::now());
        let admit = |key: usize, after| limit.admit(key.to_string(), start + after);
        assert_eq!(admit(0, Duration::ZERO), Some(0));
        assert_eq!(admit(0, WINDOW / 2), None);
        assert_eq!(admit(1, WINDOW / 2), Some(1));
        let admitted = (2..WARNINGS_MAX + 5).filter_map(|key| admit(key, WINDOW / 2));
        assert_eq!(admitted.count(), WARNINGS_MAX - 2);
        assert_eq!(admit(0, WINDOW), Some(5));
    }
}
