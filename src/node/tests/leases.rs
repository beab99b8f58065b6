//! Tests of lease deadlines on members that lag or have a slow disk.

use super::cluster::{HEARTBEAT, NodeTestCluster, SNAPSHOT_COUNT, TIMEOUT, simulate, write};
use crate::node::Node;
use crate::state::{Caller, Command, LeaseGrant, Op};
use futures_util::future::join_all;
use std::time::Duration;
use tokio::time::{Instant, sleep, sleep_until};

const SECOND: Duration = Duration::from_secs(1);
const LEASE: i64 = 7;
const LONG_TTL: i64 = 1000;

/// Time after a grant by which its first checkpoint has been committed.
const FIRST_CHECKPOINT: Duration = Duration::from_secs(301);

async fn grant(node: &Node, id: i64, ttl: i64) {
    let command = Command {
        request_id: node.next_request_id(),
        caller: Caller::ANONYMOUS,
        op: Op::LeaseGrant(LeaseGrant { id, ttl }),
    };
    let outcome = node.propose(command, Instant::now() + TIMEOUT).await;
    outcome.unwrap().result.unwrap();
}

fn assert_same_deadline(leader: &Node, follower: &Node) {
    let [exact, followed] = [leader, follower].map(|node| node.lease_time_left(LEASE).unwrap());
    assert!(
        followed.abs_diff(exact) < 10 * SECOND,
        "{followed:?} instead of {exact:?}"
    );
}

#[test]
fn former_leader_with_uncommitted_entries_follows_checkpoints() {
    simulate(1, 0.0, || async {
        let cluster = NodeTestCluster::start_with_checkpoints(3, 1);
        let former = cluster.leader().await;
        cluster.converge().await;
        cluster.isolate(former);
        let former_node = cluster.node(former).await;
        join_all((0..20).map(|_| write(&former_node, "lost", ""))).await;
        let others: Vec<u64> = cluster.ids().filter(|id| *id != former).collect();
        let leader = cluster.node(cluster.leader_among(&others).await).await;
        grant(&leader, LEASE, LONG_TTL).await;
        sleep(FIRST_CHECKPOINT).await;
        cluster.heal(former);
        cluster.converge().await;
        assert_same_deadline(&leader, &former_node);
    });
}

#[test]
fn member_follows_checkpoints_after_a_snapshot() {
    simulate(2, 0.0, || async {
        let cluster = NodeTestCluster::start_with_checkpoints(3, 2);
        let leader = cluster.leader().await;
        let follower = leader % 3 + 1;
        let leader = cluster.node(leader).await;
        cluster.converge().await;
        // A partition would hold back appends, from which the follower could tell that it lags.
        cluster.crash(follower);
        for _ in 0..3 * SNAPSHOT_COUNT {
            write(&leader, "key", "").await.unwrap();
        }
        grant(&leader, LEASE, LONG_TTL).await;
        let granted = Instant::now();
        sleep(100 * SECOND).await;
        cluster.restart(follower);
        cluster.converge().await;
        assert_eq!(cluster.observer.installed(), 1);
        sleep_until(granted + FIRST_CHECKPOINT).await;
        assert_same_deadline(&leader, &cluster.node(follower).await);
    });
}

#[test]
fn lease_expires_although_every_sync_takes_longer_than_an_election_timeout() {
    simulate(4, 0.0, || async {
        let cluster = NodeTestCluster::start(1, 4);
        let node = cluster.node(cluster.leader().await).await;
        grant(&node, LEASE, 3).await;
        cluster.members[0]
            .disk
            .set_latency(SECOND * 3 / 2..2 * SECOND);
        for _ in 0..60 {
            let node = node.clone();
            tokio::spawn(async move { write(&node, "key", "").await });
            sleep(SECOND / 2).await;
        }
        assert_eq!(node.lease_time_left(LEASE), None);
    });
}

#[test]
fn writes_proceed_while_every_tick_expires_a_lease_on_a_slow_disk() {
    simulate(5, 0.0, || async {
        let cluster = NodeTestCluster::start(1, 5);
        let node = cluster.node(cluster.leader().await).await;
        let first_expiry = Instant::now() + 10 * SECOND;
        for id in 1..=80 {
            grant(&node, id, 10).await;
            sleep(HEARTBEAT).await;
        }
        let disk = &cluster.members[0].disk;
        disk.set_latency(2 * HEARTBEAT..3 * HEARTBEAT);
        sleep_until(first_expiry + SECOND).await;
        let start = Instant::now();
        write(&node, "key", "").await.unwrap();
        assert!(start.elapsed() < 2 * SECOND, "{:?}", start.elapsed());
    });
}

#[test]
fn remaining_time_after_a_rolling_restart_does_not_wait_for_a_member_that_is_down() {
    simulate(6, 0.0, || async {
        let cluster = NodeTestCluster::start_with_checkpoints(3, 6);
        grant(&cluster.node(cluster.leader().await).await, LEASE, LONG_TTL).await;
        for id in cluster.ids() {
            cluster.crash(id);
            cluster.restart(id);
            cluster.converge().await;
        }
        cluster.isolate(3);
        sleep(5 * SECOND).await;
        for id in [1, 2] {
            let (node, start) = (cluster.node(id).await, Instant::now());
            let call = async move { node.corrected_lease_times(LEASE).await };
            assert!(cluster.run_on(id, call).await.is_some());
            assert!(start.elapsed() < 2 * HEARTBEAT, "{:?}", start.elapsed());
        }
    });
}

#[test]
fn restarted_member_corrects_the_remaining_times_of_a_burst_of_leases() {
    simulate(7, 0.0, || async {
        let cluster = NodeTestCluster::start(3, 7);
        let leader = cluster.leader().await;
        let (node, follower, leases) = (cluster.node(leader).await, leader % 3 + 1, 1..=600);
        join_all(leases.clone().map(|id| grant(&node, id, 60))).await;
        sleep(40 * SECOND).await;
        cluster.crash(follower);
        cluster.restart(follower);
        let node = cluster.node(follower).await;
        node.barrier(Instant::now() + TIMEOUT).await.unwrap();
        let burst = async move { join_all(leases.map(|id| node.corrected_lease_times(id))).await };
        let times = cluster.run_on(follower, burst).await;
        let longest = times.into_iter().map(|it| it.unwrap().1).max().unwrap();
        assert!(longest < 21 * SECOND, "{longest:?}");
    });
}

#[test]
fn long_lease_expires_although_the_leader_keeps_changing() {
    for restarts_all in [false, true] {
        simulate(8, 0.0, move || async move {
            let cluster = NodeTestCluster::start(3, 8);
            grant(&cluster.node(cluster.leader().await).await, LEASE, 400).await;
            // The first election is the only one that could give the lease a minute.
            for (wait, expected) in [(FIRST_CHECKPOINT, 85..=100), (50 * SECOND, 35..=50)] {
                sleep(wait).await;
                let leader = cluster.leader().await;
                // After these entries, a restart no longer replays the start of the term.
                for id in 0..20 {
                    let id = LEASE + id + i64::try_from(wait.as_secs()).unwrap();
                    grant(&cluster.node(leader).await, id, 5).await;
                }
                let ids = cluster.ids().filter(|id| restarts_all || *id == leader);
                ids.clone().for_each(|id| cluster.crash(id));
                ids.for_each(|id| cluster.restart(id));
                sleep(3 * SECOND).await;
                cluster.leader().await;
                let node = cluster.node(leader).await;
                let corrected = async move {
                    node.barrier(Instant::now() + TIMEOUT).await.unwrap();
                    node.corrected_lease_times(LEASE).await
                };
                let left = cluster.run_on(leader, corrected).await.unwrap().1.as_secs();
                let is_reset = restarts_all && (85..=100).contains(&left);
                assert!(expected.contains(&left) || is_reset, "{left}");
            }
            sleep(101 * SECOND).await;
            assert_eq!(cluster.node(1).await.lease_time_left(LEASE), None);
        });
    }
}
