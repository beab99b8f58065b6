//! Tests that a long deletion causes no election, whichever members are slow, and that it does not let renewals come too
//! late.

use super::cluster::{NodeTestCluster, put, read, simulate};
use crate::node::Node;
use crate::platform::{Clock, set_row_costs};
use crate::state::{
    Caller, Command, DeleteRange, KeyAndRangeEnd, LeaseGrant, Op, Range, Txn, TxnOp, v2,
};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const KEYS: u32 = 20;
const DELETION_TIME: Duration = Duration::from_secs(10);

async fn propose(node: &Node, op: Op) {
    let command = Command {
        request_id: node.next_request_id(),
        caller: Caller::ANONYMOUS,
        op,
    };
    let deadline = Instant::now() + 3 * DELETION_TIME;
    node.propose(command, deadline).await.unwrap();
}

async fn fill(node: &Node, prefix: &str) {
    for key in 0..KEYS {
        propose(node, put(node, &format!("{prefix}{key}"), "v").op).await;
    }
}

fn delete_all(prefix: &str) -> Op {
    let range = KeyAndRangeEnd {
        key: prefix.to_owned().into(),
        range_end: format!("{prefix}~").into(),
    };
    let prev_kv = false;
    Op::DeleteRange(DeleteRange { range, prev_kv })
}

/// Returns a write that gives the v2 key `/lock` two more seconds. With `must_exist`, it fails for an expired key.
fn write_v2_key(must_exist: bool) -> Op {
    let mut write = v2::KeyWrite::new(v2::V2WriteMethod::Put, v2::Path::new("/lock").unwrap());
    write.expires = Some(Clock::system().unix_nanos() + 2_000_000_000);
    write.conditions.exists = Some(must_exist);
    let (caller, op) = (v2::Caller::Guest, v2::Op::Write(write));
    Op::V2(Box::new(v2::Command { caller, op }))
}

/// Applies `op` to all keys, which takes either the leader or both followers [`DELETION_TIME`]. Returns the number of new
/// terms.
fn elections_during(op: Op, is_leader_slow: bool) -> u64 {
    simulate(1, 0.0, move || async move {
        let cluster = NodeTestCluster::start(3, 1);
        let leader = cluster.leader().await;
        let node = cluster.node(leader).await;
        fill(&node, "k").await;
        cluster.converge().await;
        let term = node.status().term;
        let is_slow = |id| (id == leader) == is_leader_slow;
        let cost = |id| DELETION_TIME / KEYS * u32::from(is_slow(id));
        set_row_costs(cluster.ids().map(cost).collect());
        let deletes = matches!(op, Op::DeleteRange(_));
        propose(&node, op).await;
        sleep(2 * DELETION_TIME).await;
        assert_eq!(read(&node, "k0").is_none(), deletes);
        node.status().term - term
    })
}

#[test]
fn leader_that_is_busy_with_a_deletion_is_not_replaced() {
    assert_eq!(elections_during(delete_all("k"), true), 0);
}

#[test]
fn leader_does_not_step_down_while_its_followers_are_busy_with_a_deletion() {
    assert_eq!(elections_during(delete_all("k"), false), 0);
}

#[test]
fn leader_that_is_busy_with_the_reads_of_a_transaction_is_not_replaced() {
    let range = KeyAndRangeEnd {
        key: "k".into(),
        range_end: "l".into(),
    };
    let success = vec![TxnOp::Range(Range {
        range,
        ..Range::default()
    })];
    assert_eq!(
        elections_during(
            Op::Txn(Txn {
                success,
                ..Txn::default()
            }),
            true
        ),
        0
    );
}

/// The deletion is shorter than an election timeout, so the leader does not take it for a pause of its process.
#[test]
fn lease_and_v2_key_survive_if_their_renewals_wait_for_a_deletion_at_the_leader() {
    simulate(1, 0.0, || async {
        let cluster = NodeTestCluster::start(1, 1);
        let node = cluster.node(cluster.leader().await).await;
        let remaining = || {
            let state = node.view().state.clone();
            (state.leases().len(), state.v2().next_expiry().is_some())
        };
        fill(&node, "k").await;
        propose(&node, Op::LeaseGrant(LeaseGrant { id: 7, ttl: 2 })).await;
        propose(&node, write_v2_key(false)).await;
        sleep(Duration::from_millis(1_500)).await;
        set_row_costs(vec![Duration::from_millis(700) / KEYS]);
        let renew = async |op| {
            sleep(Duration::from_millis(200)).await;
            propose(&node, op).await;
        };
        tokio::join!(
            propose(&node, delete_all("k")),
            renew(Op::LeaseRenew(7)),
            renew(write_v2_key(true)),
        );
        sleep(Duration::from_millis(500)).await;
        assert_eq!(remaining(), (1, true));
        sleep(Duration::from_secs(3)).await;
        assert_eq!(remaining(), (0, false));
    });
}

/// The follower answers a renewal only after it has applied all earlier deletions, and the client renews again a third of
/// the TTL after that answer.
#[test]
fn lease_survives_if_its_follower_lags_behind_a_series_of_deletions() {
    simulate(1, 0.0, || async {
        let cluster = NodeTestCluster::start(3, 1);
        let leader = cluster.leader().await;
        let follower = cluster.ids().find(|id| *id != leader).unwrap();
        let (node, slow_node) = (cluster.node(leader).await, cluster.node(follower).await);
        let prefixes = ["a", "b", "c"];
        for prefix in prefixes {
            fill(&node, prefix).await;
        }
        propose(&node, Op::LeaseGrant(LeaseGrant { id: 7, ttl: 2 })).await;
        cluster.converge().await;
        let cost = |id| Duration::from_millis(if id == follower { 2_400 } else { 300 }) / KEYS;
        set_row_costs(cluster.ids().map(cost).collect());
        let delete = async {
            for prefix in prefixes {
                propose(&node, delete_all(prefix)).await;
                sleep(Duration::from_millis(1_200)).await;
            }
        };
        let renew = async {
            for _ in 0..4 {
                sleep(Duration::from_millis(660)).await;
                propose(&slow_node, Op::LeaseRenew(7)).await;
            }
        };
        tokio::join!(delete, renew);
        assert_eq!(node.view().state.leases().len(), 1);
    });
}
