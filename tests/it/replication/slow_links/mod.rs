//! Tests of clusters with high latency or low bandwidth between members.

pub(crate) mod relay;
mod relayed_cluster;

use crate::client::block_on;
use crate::harness::gatehouse;
use gatehouse::pb::etcdserverpb as pb;
use relay::NetworkLinkConfig;
use relayed_cluster::{SlowNetworkCluster, SlowNetworkClusterConfig};

#[test]
fn slow_replication_of_a_large_put_triggers_no_election() {
    let link = NetworkLinkConfig {
        bits_per_second: Some(2_000_000),
        ..NetworkLinkConfig::with_round_trip_ms(10)
    };
    let cluster = SlowNetworkCluster::start(gatehouse, SlowNetworkClusterConfig::with_link(link));
    block_on(async {
        let leader = cluster.client(cluster.wait_for_leader().await.expect("the cluster forms"));
        let term = async || leader.status(pb::StatusRequest {}).await.unwrap().raft_term;
        let term_before = term().await;
        leader.set("large", &"v".repeat(750_000)).await.unwrap();
        leader.set("small", "v").await.unwrap();
        assert_eq!(term().await, term_before);
    });
}

#[test]
fn cluster_forms_over_tls_when_connecting_takes_over_a_second() {
    let setup = SlowNetworkClusterConfig {
        election_ms: 2_000,
        peer_tls: true,
        ..SlowNetworkClusterConfig::with_link(NetworkLinkConfig::with_round_trip_ms(400))
    };
    let cluster = SlowNetworkCluster::start(gatehouse, setup);
    block_on(async {
        let leader = cluster.wait_for_leader().await.expect("the cluster forms");
        let follower = cluster.client((leader + 1) % setup.members);
        follower.set("key", "value").await.unwrap();
    });
}
