//! Tests of clusters with high latency or low bandwidth between members.

mod relay;
mod relayed_cluster;

use crate::client::block_on;
use crate::harness::gatehouse;
use gatehouse::pb::etcdserverpb as pb;
use relay::Link;
use relayed_cluster::{RelayedCluster, Setup};

#[test]
fn a_put_that_occupies_the_links_for_several_election_timeouts_succeeds_without_an_election() {
    let link = Link {
        bits_per_second: Some(2_000_000),
        ..Link::with_round_trip_ms(10)
    };
    let cluster = RelayedCluster::start(gatehouse, Setup::over(link));
    block_on(async {
        let leader = cluster.client(cluster.formed().await.expect("the cluster forms"));
        let term = async || leader.status(pb::StatusRequest {}).await.unwrap().raft_term;
        let term_before = term().await;
        leader.set("large", &"v".repeat(750_000)).await.unwrap();
        leader.set("small", "v").await.unwrap();
        assert_eq!(term().await, term_before);
    });
}

#[test]
fn a_cluster_forms_over_tls_although_opening_a_stream_takes_more_than_a_second() {
    let setup = Setup {
        election_ms: 2_000,
        peer_tls: true,
        ..Setup::over(Link::with_round_trip_ms(400))
    };
    let cluster = RelayedCluster::start(gatehouse, setup);
    block_on(async {
        let leader = cluster.formed().await.expect("the cluster forms");
        let follower = cluster.client((leader + 1) % setup.members);
        follower.set("key", "value").await.unwrap();
    });
}
