//! Metrics of health check results.

use super::Counter;
use std::sync::atomic::{AtomicBool, Ordering};

/// Results of all health checks since the member started.
#[derive(Debug, Default)]
pub(crate) struct HealthCheckMetrics {
    /// Results for `/health`.
    pub(crate) all: HealthCheckResults,
    /// Results of the individual checks, indexed by endpoint (`/livez` or `/readyz`) and then by check.
    pub(crate) probes: [[HealthCheckResults; 4]; 2],
}

/// Success and failure counts of one health check, and its latest result.
#[derive(Debug, Default)]
pub(crate) struct HealthCheckResults {
    pub(crate) successes: Counter,
    pub(crate) failures: Counter,
    was_healthy: AtomicBool,
}

impl HealthCheckResults {
    pub(crate) fn add(&self, is_healthy: bool) {
        let counter = if is_healthy {
            &self.successes
        } else {
            &self.failures
        };
        counter.add(1);
        self.was_healthy.store(is_healthy, Ordering::Relaxed);
    }

    /// Returns the latest result, or `None` if the check has never run.
    pub(crate) fn last(&self) -> Option<bool> {
        let has_run = self.successes.get() + self.failures.get() > 0;
        has_run.then(|| self.was_healthy.load(Ordering::Relaxed))
    }
}
