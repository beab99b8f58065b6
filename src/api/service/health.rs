//! Health checks. They need no credentials, so they reveal only the member's health and never read a stored value.

use super::Api;
use super::startup::STILL_STARTING_REASON;
use crate::metrics::HealthCheckResults;
use crate::node::ReadView;
use crate::pb::etcdserverpb as pb;
use crate::state::{Alarm, Caller};
use crate::wire::request;
use bytes::Bytes;
use std::sync::Arc;
use tokio::time::Instant;

/// A single named health check of `/livez` or `/readyz`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::api) enum HealthCheck {
    /// Passes if no CORRUPT alarm is active.
    DataCorruption,
    /// Passes if this member can read from its local state.
    SerializableRead,
    /// Passes if a linearizable read succeeds, which requires a quorum.
    LinearizableRead,
    /// Passes if this member is not a learner.
    NonLearner,
}

/// A health endpoint (`/livez` or `/readyz`), each of which runs a group of health checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::api) enum HealthProbe {
    /// Liveness probe (`/livez`). If it fails, a restart may help.
    Live,
    /// Readiness probe (`/readyz`). If it fails, clients should not send requests to this member.
    Ready,
}

impl HealthProbe {
    pub(super) const ALL: [HealthProbe; 2] = [HealthProbe::Live, HealthProbe::Ready];

    pub(in crate::api) fn checks(self) -> &'static [HealthCheck] {
        match self {
            HealthProbe::Live => &[HealthCheck::SerializableRead],
            HealthProbe::Ready => &[
                HealthCheck::DataCorruption,
                HealthCheck::SerializableRead,
                HealthCheck::LinearizableRead,
                HealthCheck::NonLearner,
            ],
        }
    }

    /// Returns etcd's name for this health endpoint.
    pub(super) fn name(self) -> &'static str {
        match self {
            HealthProbe::Live => "livez",
            HealthProbe::Ready => "readyz",
        }
    }
}

impl HealthCheck {
    /// Returns etcd's name for this health check.
    pub(in crate::api) fn name(self) -> &'static str {
        match self {
            HealthCheck::DataCorruption => "data_corruption",
            HealthCheck::SerializableRead => "serializable_read",
            HealthCheck::LinearizableRead => "linearizable_read",
            HealthCheck::NonLearner => "non_learner",
        }
    }
}

impl Api {
    pub(in crate::api) fn record_health_result(&self, is_healthy: bool) {
        self.health_checks.all.add(is_healthy);
    }

    /// Whether the gRPC health service reports the member as serving. The result is false in two cases:
    ///
    /// - The member has not yet caught up with the cluster since it started.
    /// - A defragmentation is running, and `not_serving_during_defrag` is set.
    pub(in crate::api) fn is_serving(&self) -> bool {
        self.has_caught_up() && !(self.not_serving_during_defrag && self.node.defragments().get())
    }

    /// Waits until the member's gRPC health status (serving or not) differs from `last_reported`, and returns the new
    /// status. Returns `None` if the member stops first.
    pub(in crate::api) async fn wait_for_serving_change(
        &self,
        last_reported: Option<bool>,
    ) -> Option<bool> {
        if last_reported.is_none() && !self.has_caught_up() {
            return Some(false);
        }
        self.caught_up().await?;
        let pauses = self.not_serving_during_defrag;
        let has_changed =
            |is_defragmenting: &bool| Some(!(pauses && *is_defragmenting)) != last_reported;
        let is_defragmenting = self.node.defragments().wait_for(has_changed).await?;
        Some(!(pauses && is_defragmenting))
    }

    /// Runs one health check for the endpoint `probe` (`/livez` or `/readyz`) and records the result in the metrics.
    pub(in crate::api) async fn run_and_record_check(
        &self,
        probe: HealthProbe,
        check: HealthCheck,
    ) -> Result<(), String> {
        // A starting member is not ready. The linearizable read waits for the member to catch up, but not for the
        // corruption check. Liveness is unaffected, because a restart would not help.
        let result = if probe == HealthProbe::Ready
            && (check != HealthCheck::LinearizableRead || !self.verified.get())
            && !self.has_caught_up()
        {
            Err(STILL_STARTING_REASON.to_owned())
        } else {
            self.check(check).await
        };
        self.check_results(probe, check).add(result.is_ok());
        result
    }

    /// Returns the pass and failure counts of the health check `check` at the endpoint `probe`. The endpoints `/livez`
    /// and `/readyz` have separate counts.
    pub(super) fn check_results(
        &self,
        probe: HealthProbe,
        check: HealthCheck,
    ) -> &HealthCheckResults {
        &self.health_checks.probes[probe as usize][check as usize]
    }

    /// Runs one health check of `/livez` or `/readyz`. Unlike `run_and_record_check`, this method does not record the
    /// result in the metrics.
    pub(in crate::api) async fn check(&self, check: HealthCheck) -> Result<(), String> {
        match check {
            HealthCheck::DataCorruption if self.is_alarm_active(Alarm::Corrupt) => {
                Err("alarm activated: CORRUPT".to_owned())
            }
            HealthCheck::NonLearner if self.is_learner() => {
                Err("the member is a learner".to_owned())
            }
            HealthCheck::SerializableRead => self.check_read(&self.node.view()),
            HealthCheck::LinearizableRead => {
                let deadline = Instant::now() + self.node.config().request_timeout();
                let view = self.node.barrier(deadline).await;
                self.check_read(&view.map_err(|error| format!("etcdserver: {error}"))?)
            }
            HealthCheck::DataCorruption | HealthCheck::NonLearner => Ok(()),
        }
    }

    /// Whether `alarm` is active for any member.
    pub(in crate::api) fn is_alarm_active(&self, alarm: Alarm) -> bool {
        let view = self.node.view();
        view.state.alarms().any(|(_, active)| active == alarm)
    }

    fn check_read(&self, view: &Arc<ReadView>) -> Result<(), String> {
        let message = pb::RangeRequest {
            key: Bytes::from_static(b"health"),
            count_only: true,
            ..pb::RangeRequest::default()
        };
        let range = request::range_from_pb(message).map_err(|error| error.to_string())?;
        let found = view.state.range(&Caller::INTERNAL, &range, &view.values);
        found.map(drop).map_err(|error| error.to_string())
    }
}
