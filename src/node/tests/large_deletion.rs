//! Tests that a deletion which takes several election timeouts causes no election, whichever members are slow.

use super::cluster::{NodeTestCluster, put, read, simulate};
use crate::platform::set_row_costs;
use crate::state::{Caller, Command, DeleteRange, KeyAndRangeEnd, Op};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const KEYS: u32 = 20;
const DELETION_TIME: Duration = Duration::from_secs(10);

/// Deletes all keys, which takes either the leader or both followers [`DELETION_TIME`]. Returns the number of new terms.
fn elections_during_deletion(is_leader_slow: bool) -> u64 {
    simulate(1, 0.0, move || async move {
        let cluster = NodeTestCluster::start(3, 1);
        let leader = cluster.leader().await;
        let node = cluster.node(leader).await;
        let deadline = Instant::now() + 3 * DELETION_TIME;
        for key in 0..KEYS {
            let put = put(&node, &format!("k{key}"), "v");
            node.propose(put, deadline).await.unwrap();
        }
        cluster.converge().await;
        let term = node.status().term;
        let is_slow = |id| (id == leader) == is_leader_slow;
        let cost = |id| DELETION_TIME / KEYS * u32::from(is_slow(id));
        set_row_costs(cluster.ids().map(cost).collect());
        let range = KeyAndRangeEnd {
            key: "k".into(),
            range_end: "l".into(),
        };
        let prev_kv = false;
        let deletion = Command {
            request_id: node.next_request_id(),
            caller: Caller::ANONYMOUS,
            op: Op::DeleteRange(DeleteRange { range, prev_kv }),
        };
        node.propose(deletion, deadline).await.unwrap();
        sleep(2 * DELETION_TIME).await;
        assert_eq!(read(&node, "k0"), None);
        node.status().term - term
    })
}

#[test]
fn leader_that_is_busy_with_a_deletion_is_not_replaced() {
    assert_eq!(elections_during_deletion(true), 0);
}

#[test]
fn leader_does_not_step_down_while_its_followers_are_busy_with_a_deletion() {
    assert_eq!(elections_during_deletion(false), 0);
}
