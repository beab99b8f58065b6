//! State shared by the tasks of a mirror's run: the two clusters and the evidence.

use super::process_faults::ProcessFaults;
use crate::run::cluster::SimulatedCluster;
use crate::run::recorder::HistoryRecorder;
use crate::support::session::Session;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::{Channel, with_deadline};
use gatehouse_judge::workloads::mirror_evidence::{ClusterHistory, MirrorEvidence};
use gatehouse_plans::plan::{MirrorSide, MirrorSpec};
use madsim::time::TimeHandle;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;
use tokio::time::sleep;

pub(super) const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// Pause before the simulator repeats a call or checks a condition again.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// A simulated cluster, with a channel to each member for the machine of the clients.
pub(super) struct MirroredCluster {
    pub(super) members: SimulatedCluster,
    pub(super) channels: Vec<Channel>,
    /// The token of the simulator's own calls, once authentication is on.
    pub(super) token: Mutex<Option<String>>,
}

impl MirroredCluster {
    pub(super) fn token(&self) -> MutexGuard<'_, Option<String>> {
        self.token.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn session(&self, channel: &Channel) -> Session {
        Session {
            channel: channel.clone(),
            token: self.token().clone(),
        }
    }
}

/// A start or a progress report of the mirror. It is not preparing a transaction at that moment.
#[derive(Clone, Copy, Default)]
pub(super) struct QuietMoment {
    pub(super) time: Duration,
    /// A revision that the destination had reached. The watch that tells it can lag.
    pub(super) reached: i64,
    pub(super) is_comparing: bool,
}

pub(super) struct MirrorContext {
    pub(super) spec: MirrorSpec,
    pub(super) clusters: [MirroredCluster; 2],
    pub(super) recorder: HistoryRecorder,
    pub(super) evidence: Mutex<MirrorEvidence>,
    pub(super) mirror_faults: Mutex<ProcessFaults>,
    pub(super) last_report: Mutex<QuietMoment>,
    /// Time that the first comparison may need for the keys that never change.
    pub(super) idle_copy: Duration,
    /// Time of the last report of the first comparison that was not killed.
    pub(super) first_compared: OnceLock<Duration>,
    /// Time at which the simulator began to enable authentication.
    pub(super) auth_enabled: OnceLock<Duration>,
    /// The error with which the mirror exited.
    pub(super) exit: OnceLock<String>,
}

impl MirrorContext {
    pub(super) fn cluster(&self, side: MirrorSide) -> &MirroredCluster {
        &self.clusters[usize::from(side == MirrorSide::Destination)]
    }

    pub(super) fn evidence(&self) -> MutexGuard<'_, MirrorEvidence> {
        // A panic ends the whole simulation, so nobody reads a poisoned value.
        self.evidence.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn mirror_faults(&self) -> MutexGuard<'_, ProcessFaults> {
        self.mirror_faults
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn last_report(&self) -> MutexGuard<'_, QuietMoment> {
        self.last_report
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn with_history<T>(
        &self,
        side: MirrorSide,
        access: impl FnOnce(&mut ClusterHistory) -> T,
    ) -> T {
        access(self.evidence().cluster(side == MirrorSide::Destination))
    }

    /// Returns a cluster's revision from a linearizable read, which is repeated until it succeeds.
    pub(super) async fn revision(&self, side: MirrorSide) -> i64 {
        let channels = &self.cluster(side).channels;
        let mut turn = 0;
        loop {
            let read = pb::RangeRequest {
                key: "revision".into(),
                ..Default::default()
            };
            let session = self.cluster(side).session(&channels[turn % channels.len()]);
            let send = async |read| session.kv().range(session.authorise(read)).await;
            if let Ok(response) = with_deadline(CALL_TIMEOUT, read, send).await {
                return response.into_inner().header.unwrap_or_default().revision;
            }
            turn += 1;
            sleep(RETRY_PAUSE).await;
        }
    }

    /// Waits until the mirror reports `0 revisions behind` from a measurement that begins after this call, with at
    /// most `expiring_max` leases left to expire. Returns early if the mirror has exited.
    pub(super) async fn wait_for_zero_lag(&self, expiring_max: usize) {
        let start = now();
        let is_reported = || {
            let evidence = self.evidence();
            self.exit.get().is_some()
                || evidence.zeros.last().is_some_and(|zero| {
                    zero.measured > start && zero.expiring_leases <= expiring_max
                })
        };
        while !is_reported() {
            sleep(RETRY_PAUSE).await;
        }
    }
}

/// Returns the virtual time since the start of the simulation.
pub(super) fn now() -> Duration {
    TimeHandle::current().elapsed()
}
