//! The interface between a run and its workload.

use crate::run::cluster::EtcdMembers;
use crate::run::delay_windows::InjectedDelayTracker;
use crate::run::recorder::HistoryRecorder;
use crate::support::captured_log::CapturedLog;
use gatehouse_plans::plan::Plan;
use std::sync::Arc;

/// The parts of a run that exist before its cluster does.
pub(in crate::run) struct WorkloadEnvironment {
    pub(crate) plan: Arc<Plan>,
    pub(crate) seed: u64,
    pub(crate) recorder: HistoryRecorder,
    pub(crate) delays: InjectedDelayTracker,
    pub(crate) log: CapturedLog,
    pub(crate) etcd: Option<Arc<EtcdMembers>>,
}

/// The simulated phases of a run. None returns a result: calls and findings go to the recorder.
pub(in crate::run) trait Workload {
    /// Starts the machines.
    async fn boot(environment: WorkloadEnvironment) -> Self;

    /// Makes the calls, and injects the faults.
    async fn work(&mut self);

    /// Ends the faults, and waits until the system has recovered. A workload without faults has nothing to do.
    async fn heal(&mut self) {}

    /// Probes the members, and shuts the machines down.
    async fn collect(self);
}
