//! Whether a member is well, asked by programs that have no credential: nothing is told but that, and no key is read that holds
//! anything.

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

/// One thing that must be so.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::api) enum Check {
    /// No member has said that its data differs.
    DataCorruption,
    /// This member answers from what it has.
    SerializableRead,
    /// A majority answers.
    LinearizableRead,
    /// This member has a vote.
    NonLearner,
}

/// Checks that are asked for together.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::api) enum Probe {
    /// Whether a restart could help.
    Live,
    /// Whether requests should be sent here.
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

    /// Its name, as in etcd.
    pub(super) fn name(self) -> &'static str {
        match self {
            Probe::Live => "livez",
            Probe::Ready => "readyz",
        }
    }
}

impl Check {
    /// Its name, as in etcd.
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
    /// Takes note of an answer to `/health`.
    pub(in crate::api) fn answered_health(&self, is_well: bool) {
        self.health_checks.all.add(is_well);
    }

    /// Whether calls are served: not before the member has caught up, and not during a defragmentation if it was told to say so.
    pub(in crate::api) fn is_serving(&self) -> bool {
        self.has_caught_up() && !(self.yields_to_defragment && self.node.defragments().get())
    }

    /// Waits until whether calls are served is not what the caller was `told`; `None` if the member ends before.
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

    /// Looks whether it is so, for whoever asks for these checks.
    ///
    /// # Errors
    /// What is wrong.
    pub(in crate::api) async fn probe(&self, probe: Probe, check: Check) -> Result<(), String> {
        // A linearizable read waits for the member to catch up by itself; a restart would not help a member that waits.
        let result =
            if probe == Probe::Ready && check != Check::LinearizableRead && !self.has_caught_up() {
                Err(STARTING.to_owned())
            } else {
                self.check(check).await
            };
        self.results(probe, check).add(result.is_ok());
        result
    }

    /// What came of it so far.
    pub(super) fn results(&self, probe: Probe, check: Check) -> &CheckResults {
        &self.health_checks.probes[probe as usize][check as usize]
    }

    /// Looks whether it is so.
    ///
    /// # Errors
    /// What is wrong.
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

    /// Whether any member has raised this alarm.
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
