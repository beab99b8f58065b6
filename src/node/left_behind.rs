//! Detects that a call should stop waiting at this member, because its client can still succeed at another.

use super::Node;

impl Node {
    /// Waits until this member is unlikely to get an entry committed although other members may: it has had no leader, or
    /// has been stuck, for two election timeouts. The first check comes after one.
    pub(crate) async fn wait_until_left_behind(&self) {
        let election = self.config().election;
        let mut had_leader = true;
        loop {
            tokio::time::sleep(election).await;
            let has_leader = self.status().leader != 0;
            let is_stuck = self.shared().stall.elapsed() >= election * 2;
            if (is_stuck || !has_leader && !had_leader) && self.view().state.members().count() > 1 {
                return;
            }
            had_leader = has_leader;
        }
    }
}
