//! Measures the highest put latency while a single member defragments a store with a million keys.

use crate::compaction::{WRITERS, fill, longest_put_during};
use crate::relay::NetworkLinkConfig;
use crate::relayed_cluster::{SlowNetworkCluster, SlowNetworkClusterConfig};
use futures_util::future::join_all;
use gatehouse::pb::etcdserverpb as pb;
use pb::maintenance_client::MaintenanceClient;
use std::process::Command;

const KEYS: usize = 1_000_000;

pub(crate) async fn measure(program: fn() -> Command) -> Option<String> {
    let setup = SlowNetworkClusterConfig {
        members: 1,
        ..SlowNetworkClusterConfig::with_link(NetworkLinkConfig::with_round_trip_ms(0))
    };
    let cluster = SlowNetworkCluster::start(program, setup);
    let client = cluster.client(cluster.wait_for_leader().await?);
    join_all((0..WRITERS).map(|writer| fill(&client, writer, KEYS))).await;
    let mut maintenance = MaintenanceClient::new(cluster.channel(0));
    let defragmentation = async move {
        let request = pb::DefragmentRequest {};
        maintenance.defragment(request).await.unwrap();
    };
    Some(longest_put_during(&client, defragmentation).await)
}
