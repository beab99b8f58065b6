//! Tests of leadership transfer.

use super::cluster::{Cluster, simulate, write};
use crate::node::NodeError;
use futures_util::future::join;
use std::time::Duration;
use tokio::time::Instant;

fn soon() -> Instant {
    Instant::now() + Duration::from_secs(7)
}

#[test]
fn leadership_goes_where_it_is_sent_and_no_write_is_lost_on_the_way() {
    for seed in 300..310 {
        simulate(seed, 0.0, move || async move {
            let cluster = Cluster::start(3, seed);
            for round in 0..6 {
                let leader = cluster.leader().await;
                let to = leader % 3 + 1;
                let node = cluster.node(leader).await;
                let client = cluster.node(round % 3 + 1).await;
                let key = format!("k{round}");
                let (moved, written) =
                    join(node.move_leader(to, soon()), write(&client, &key, "1")).await;
                moved.unwrap();
                written.unwrap();
                assert_eq!(cluster.leader().await, to);
            }
            cluster.converge().await;
        });
    }
}

#[test]
fn a_member_that_nobody_reaches_does_not_lead_and_the_leader_goes_on() {
    simulate(310, 0.0, || async {
        let cluster = Cluster::start(3, 310);
        let leader = cluster.leader().await;
        let away = leader % 3 + 1;
        cluster.cut_off(away);
        let node = cluster.node(leader).await;
        let refused = node.move_leader(away, soon()).await;
        assert_eq!(refused, Err(NodeError::TransferTimeout));
        write(&node, "k", "1").await.unwrap();
        assert_eq!(node.status().leader, leader);
        cluster.heal(away);
        cluster.converge().await;
    });
}
