//! Health checks. They need no credentials, so they reveal only the member's health and never read a stored value.

use super::Api;
use super::startup::STARTING;
use crate::metrics::CheckResults;
use crate::node::View;
use crate::pb::etcdserverpb as pb;
use crate::state::{Alarm, Caller};
use crate::wire::request;
use bytes::Bytes;
use std::sync::Arc;
use tokio::time::Instant;

/// A single named health check of `/livez` or `/readyz`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::api) enum Check {
    /// Passes if no CORRUPT alarm is active.
    DataCorruption,
    /// Passes if this member can read from its local state.
    SerializableRead,
    /// Passes if a linearizable read succeeds, which requires a quorum.
    LinearizableRead,
    /// Passes if this member is not a learner.
    NonLearner,
}

/// A health endpoint that runs a group of checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::api) enum Probe {
    /// Liveness probe (`/livez`). If it fails, a restart may help.
    Live,
    /// Readiness probe (`/readyz`). If it fails, clients should not send requests to this member.
    Ready,
}

impl Probe {
    pub(super) const ALL: [Probe; 2] = [Probe::Live, Probe::Ready];

    pub(in crate::api) fn checks(self) -> &'static [Check] {
        match self {
            Probe::Live => &[Check::SerializableRead],
            Probe::Ready => &[
                Check::DataCorruption,
                Check::SerializableRead,
                Check::LinearizableRead,
                Check::NonLearner,
            ],
        }
    }

    /// Returns etcd's name for the probe.
    pub(super) fn name(self) -> &'static str {
        match self {
            Probe::Live => "livez",
            Probe::Ready => "readyz",
        }
    }
}

impl Check {
    /// Returns etcd's name for the check.
    pub(in crate::api) fn name(self) -> &'static str {
        match self {
            Check::DataCorruption => "data_corruption",
            Check::SerializableRead => "serializable_read",
            Check::LinearizableRead => "linearizable_read",
            Check::NonLearner => "non_learner",
        }
    }
}

impl Api {
    /// Records the result of a `/health` request in the metrics.
    pub(in crate::api) fn answered_health(&self, is_well: bool) {
        self.health_checks.all.add(is_well);
    }

    /// Whether the gRPC health service reports the member as serving. It does not until the member has caught up, nor,
    /// if so configured, during defragmentation.
    pub(in crate::api) fn is_serving(&self) -> bool {
        self.has_caught_up() && !(self.yields_to_defragment && self.node.defragments().get())
    }

    /// Waits until the serving status differs from `told`, the status last reported, and returns the new one. Returns
    /// `None` if the member stops first.
    pub(in crate::api) async fn serving_other_than(&self, told: Option<bool>) -> Option<bool> {
        if told.is_none() && !self.has_caught_up() {
            return Some(false);
        }
        self.caught_up().await?;
        let yields = self.yields_to_defragment;
        let is_news = |defragments: &bool| Some(!(yields && *defragments)) != told;
        let defragments = self.node.defragments().wait_for(is_news).await?;
        Some(!(yields && defragments))
    }

    /// Runs `check` as part of `probe` and records the result in the metrics.
    ///
    /// # Errors
    /// Returns the reason why the check failed.
    pub(in crate::api) async fn probe(&self, probe: Probe, check: Check) -> Result<(), String> {
        // A starting member is not ready. The linearizable read needs no special case, because it waits for the member
        // to catch up. Liveness is unaffected, because a restart would not help.
        let result =
            if probe == Probe::Ready && check != Check::LinearizableRead && !self.has_caught_up() {
                Err(STARTING.to_owned())
            } else {
                self.check(check).await
            };
        self.results(probe, check).add(result.is_ok());
        result
    }

    /// Returns the recorded results of `check` within `probe`.
    pub(super) fn results(&self, probe: Probe, check: Check) -> &CheckResults {
        &self.health_checks.probes[probe as usize][check as usize]
    }

    /// Runs one health check.
    ///
    /// # Errors
    /// Returns the reason why the check failed.
    pub(in crate::api) async fn check(&self, check: Check) -> Result<(), String> {
        match check {
            Check::DataCorruption if self.sounds(Alarm::Corrupt) => {
                Err("alarm activated: CORRUPT".to_owned())
            }
            Check::NonLearner if self.is_learner() => Err("the member has no vote yet".to_owned()),
            Check::SerializableRead => self.reads(&self.node.view()),
            Check::LinearizableRead => {
                let deadline = Instant::now() + self.node.config().request_timeout();
                let view = self.node.barrier(deadline).await;
                self.reads(&view.map_err(|error| format!("etcdserver: {error}"))?)
            }
            Check::DataCorruption | Check::NonLearner => Ok(()),
        }
    }

    /// Whether `alarm` is active for any member.
    pub(in crate::api) fn sounds(&self, alarm: Alarm) -> bool {
        let view = self.node.view();
        view.state.alarms().any(|(_, sounding)| sounding == alarm)
    }

    fn reads(&self, view: &Arc<View>) -> Result<(), String> {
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
