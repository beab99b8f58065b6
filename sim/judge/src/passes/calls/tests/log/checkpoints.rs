//! Tests of the checks of lease checkpoints.

use super::Cluster;
use crate::record::{CommittedEntry, HistoryEventKind};
use serde_json::json;

impl Cluster {
    /// Returns a cluster that has just granted lease 1 for 30 s.
    fn with_lease(checkpoint_ms: u64) -> Cluster {
        let mut cluster = Cluster::new();
        let header = &mut cluster.history.header;
        header.timing.as_mut().unwrap().lease_checkpoint_ms = Some(checkpoint_ms);
        header.tokens.ttl_ms = 1_000_000;
        let grant = json!({"do": "lease-grant", "lease": 1, "ttl": 30});
        cluster.call(&grant, &json!({"ttl": 30}));
        cluster
    }

    fn checkpoint(&mut self, seconds: i64) -> &mut Cluster {
        self.index += 1;
        let entry = Box::new(CommittedEntry {
            index: self.index,
            checkpoints: vec![(1, seconds)],
            ..CommittedEntry::default()
        });
        self.push(HistoryEventKind::Committed { entry });
        self.reach(1, false).reach(2, false)
    }

    fn elect(&mut self) -> &mut Cluster {
        let (member, term, leader) = (1, 2, true);
        self.push(HistoryEventKind::Role {
            member,
            term,
            leader,
        });
        self
    }

    /// Lets lease 1 end in a revocation.
    fn revoke(&mut self) -> &mut Cluster {
        self.ok(&json!({"do": "lease-revoke", "lease": 1}))
    }
}

#[test]
fn new_leader_continues_from_the_checkpoint() {
    let mut cluster = Cluster::with_lease(20_000);
    cluster.wait(20).checkpoint(10).wait(1).elect().wait(1);
    let ask = json!({"do": "lease-time-to-live", "lease": 1});
    for (remaining, signature) in [(9, ""), (29, "lease/wrong-ttl/checkpoint-lost/after-fault")] {
        let reply = json!({"ttl": 30, "remaining_ttl": remaining});
        cluster.clone().call(&ask, &reply).finds(signature);
    }
    for (seconds, signature) in [(10, ""), (15, "lease/overdue/checkpoint-lost")] {
        cluster.clone().wait(seconds).revoke().finds(signature);
    }
}

#[test]
fn every_leader_makes_checkpoints() {
    let mut cluster = Cluster::with_lease(5_000);
    let missing = "lease/overdue/checkpoint-missing";
    cluster.clone().wait(9).revoke().finds(missing);
    cluster.wait(5).checkpoint(25).wait(4).elect().wait(5);
    cluster.clone().wait(4).revoke().finds(missing);
    cluster.checkpoint(21).wait(4).revoke().finds("");
}
