//! The fault `force-new-cluster`: an operator gives up the cluster, and recovers from the disk of one member.

use super::SimulatedCluster;
use crate::run::recorder::LinkOrMemberOutage;
use std::sync::atomic::Ordering;
use std::time::Duration;

impl SimulatedCluster {
    /// Cuts the power of all members, and restarts `survivor` with `--force-new-cluster`.
    ///
    /// The other members are not part of the new cluster. If `former_return_after` is set, they boot again with their
    /// old data after that time.
    ///
    /// A spare machine that never belonged to the old cluster can still be added to the new one.
    pub(crate) async fn force_new_cluster(
        &self,
        survivor: u64,
        former_return_after: Option<Duration>,
    ) {
        if self.is_out_of_service(survivor) || self.recorder.applied_index(survivor) == 0 {
            return;
        }
        let is_former =
            |member: &u64| *member != survivor && self.recorder.raft_id(*member).is_some();
        let former: Vec<u64> = (1..=self.size()).filter(is_former).collect();
        let mut returning = former.clone();
        returning.retain(|member| !self.is_out_of_service(*member));
        for member in &former {
            self.kill(*member);
            let server = self.server(*member);
            server.out_of_service.store(true, Ordering::Relaxed);
            server.spare.store(false, Ordering::Relaxed);
        }
        self.kill(survivor);
        self.recorder.begin_recovery(survivor, &former);
        self.restart(survivor);
        let Some(delay) = former_return_after else {
            return;
        };
        tokio::time::sleep(delay).await;
        for member in returning {
            self.recorder.fault(format!("restart n{member}"));
            self.recorder
                .end_outage(LinkOrMemberOutage::DownOrPaused(member));
            self.machine(member).start();
        }
    }
}
