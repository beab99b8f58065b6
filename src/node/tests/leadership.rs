//! Tests of elections and leadership transfer.

use super::cluster::{ELECTION, NodeTestCluster, simulate, write};
use crate::node::NodeError;
use futures_util::future::join;
use std::time::Duration;
use tokio::time::{Instant, sleep};

fn deadline() -> Instant {
    Instant::now() + Duration::from_secs(7)
}

/// raft-rs draws its election timeouts with a raw system call, which madsim alone does not intercept.
#[test]
fn seed_determines_the_winner_and_duration_of_an_election() {
    let elect = |seed| {
        simulate(seed, 0.0, move || async move {
            let start = Instant::now();
            let cluster = NodeTestCluster::start(3, seed);
            cluster.isolate(cluster.leader().await);
            let mut leaders = Vec::new();
            sleep(5 * ELECTION).await;
            for id in cluster.ids() {
                leaders.push(cluster.node(id).await.status().leader);
            }
            (leaders, start.elapsed())
        })
    };
    for seed in 0..8 {
        assert_eq!(elect(seed), elect(seed), "seed {seed}");
    }
}

#[test]
fn writes_succeed_while_leadership_is_transferred_to_another_member() {
    for seed in 300..310 {
        simulate(seed, 0.0, move || async move {
            let cluster = NodeTestCluster::start(3, seed);
            for round in 0..6 {
                let leader = cluster.leader().await;
                let to = leader % 3 + 1;
                let node = cluster.node(leader).await;
                let client = cluster.node(round % 3 + 1).await;
                let key = format!("k{round}");
                let (moved, written) =
                    join(node.move_leader(to, deadline()), write(&client, &key, "1")).await;
                moved.unwrap();
                written.unwrap();
                assert_eq!(cluster.leader().await, to);
            }
            cluster.converge().await;
        });
    }
}

#[test]
fn leader_stays_in_place_when_the_transfer_target_is_unreachable() {
    simulate(310, 0.0, || async {
        let cluster = NodeTestCluster::start(3, 310);
        let leader = cluster.leader().await;
        let unreachable = leader % 3 + 1;
        cluster.isolate(unreachable);
        let node = cluster.node(leader).await;
        let result = node.move_leader(unreachable, deadline()).await;
        assert_eq!(result, Err(NodeError::TransferTimeout));
        write(&node, "k", "1").await.unwrap();
        assert_eq!(node.status().leader, leader);
        cluster.heal(unreachable);
        cluster.converge().await;
    });
}
