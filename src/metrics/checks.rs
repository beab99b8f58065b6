//! Metrics of health check results.

use super::Counter;
use std::sync::atomic::{AtomicBool, Ordering};

/// Results of all health checks since the member started.
#[derive(Debug, Default)]
pub(crate) struct HealthCheckMetrics {
    /// Results of the requests to the `/health` endpoint.
    pub(crate) all: HealthCheckResults,
    /// Results of the individual health checks. The outer index selects the endpoint, which is `/livez` or `/readyz`.
    /// The inner index selects one of the checks.
    pub(crate) probes: [[HealthCheckResults; 4]; 2],
}

/// Results of one health check: how often it has passed, how often it has failed, and whether it passed the last time.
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

    /// Returns whether the health check passed the last time that it ran, or `None` if it has never run.
    pub(crate) fn last(&self) -> Option<bool> {
        let has_run = self.successes.get() + self.failures.get() > 0;
        has_run.then(|| self.was_healthy.load(Ordering::Relaxed))
    }
}
