//! Rate limit for warnings that the other side of a connection can cause at will.

use std::collections::BTreeSet;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// Period in which a warning is not repeated.
const WINDOW: Duration = Duration::from_secs(60);
/// Maximum number of different warnings in one [`WINDOW`].
const WARNINGS_MAX: usize = 20;

/// Admits each warning once a minute, and at most [`WARNINGS_MAX`] different ones.
#[derive(Debug, Default)]
pub(super) struct WarningRateLimiter(Mutex<RateLimitWindow>);

#[derive(Debug, Default)]
struct RateLimitWindow {
    start: Option<Instant>,
    admitted: BTreeSet<String>,
    suppressed: u64,
}

impl WarningRateLimiter {
    /// Decides whether the warning identified by `key` may be logged at the time `now`. If so, returns the number of
    /// warnings that were suppressed since the last admitted one.
    pub(super) fn admit(&self, key: String, now: Instant) -> Option<u64> {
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
    fn repeated_and_excess_warnings_are_counted_until_the_next_window() {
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
