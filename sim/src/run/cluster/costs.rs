//! Installs a plan's simulated costs (bandwidth and CPU time) in the simulation on the current thread.

use super::MemberKind;
use crate::run::recorder::HistoryRecorder;
use gatehouse::platform::{limit_bandwidth, observe_apply_costs, set_row_costs};
use gatehouse_plans::plan::Plan;
use gatehouse_plans::rng::{Rng, RngPurpose};
use std::time::Duration;

/// Makes the members as slow as the plan specifies. The plan can set the network bandwidth and the CPU time per
/// database row. Must be called before the members boot.
pub(crate) fn install(plan: &Plan, seed: u64, recorder: &HistoryRecorder) {
    if let Some(kbit) = plan.network.bandwidth_kbit {
        limit_peer_bandwidth(plan, kbit * 1_000 / 8);
    }
    if let Some(span) = plan.cluster.row_us {
        let mut rng = Rng::new(seed, RngPurpose::Processors);
        let cost = |_| Duration::from_micros(rng.between(span.low, span.high));
        set_row_costs((0..plan.cluster.machines()).map(cost).collect());
        let recorder = recorder.clone();
        observe_apply_costs(move |raft_id, time| {
            recorder.note_busy(recorder.machine(raft_id), time, "to apply changes");
        });
    }
}

pub(crate) fn limit_peer_bandwidth(plan: &Plan, bytes_per_second: u64) {
    let addresses = (1..=plan.cluster.machines()).map(|it| MemberKind::Gatehouse.address(it));
    for from in addresses.clone() {
        for to in addresses.clone() {
            limit_bandwidth(from, to, bytes_per_second);
        }
    }
}
