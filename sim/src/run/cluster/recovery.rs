//! The fault `force-new-cluster`: an operator gives up the cluster, and recovers from the disk of one member.

use super::SimulatedCluster;
use super::effect::EffectId;
use std::sync::atomic::Ordering;

impl SimulatedCluster {
    /// Cuts the power of all members, and restarts `survivor` with `--force-new-cluster`.
    ///
    /// The other members are not part of the new cluster. Returns those that can boot again with their old data, each
    /// with its outage, or `None` if `survivor` has no usable data.
    ///
    /// A spare machine that never belonged to the old cluster can still be added to the new one.
    pub(crate) fn force_new_cluster(&self, survivor: u64) -> Option<Vec<(u64, EffectId)>> {
        let has_data = match self.etcd() {
            Some(_) => self.recorder.is_established_voter(survivor),
            None => self.recorder.applied_index(survivor) > 0,
        };
        if self.is_out_of_service(survivor) || !has_data {
            return None;
        }
        let is_former =
            |member: &u64| *member != survivor && self.recorder.raft_id(*member).is_some();
        let former: Vec<u64> = (1..=self.size()).filter(is_former).collect();
        let mut returning = Vec::new();
        for member in &former {
            let outage = self.begin_destructive_outage(*member);
            if !self.is_out_of_service(*member) {
                returning.push((*member, outage));
            }
            let server = self.server(*member);
            server.out_of_service.store(true, Ordering::Relaxed);
            server.spare.store(false, Ordering::Relaxed);
        }
        self.kill(survivor);
        self.recorder.begin_recovery(survivor, &former);
        if let Some(etcd) = self.etcd() {
            etcd.force_new_cluster(survivor);
        }
        self.restart(survivor);
        Some(returning)
    }
}
