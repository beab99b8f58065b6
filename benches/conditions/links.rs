//! Measures clusters whose members are connected by a network with low bandwidth or high latency.

use crate::relay::NetworkLinkConfig;
use crate::relayed_cluster::{SlowNetworkCluster, SlowNetworkClusterConfig};
use futures_util::future::join_all;
use std::process::Command;
use std::time::{Duration, Instant};

/// Number of concurrent writers in [`throughput`].
const WRITERS: usize = 64;
const VALUE_BYTES: usize = 256 << 10;

const DURATION: Duration = Duration::from_secs(8);

/// Measures the latency of one 1 MB put at the leader, with a bandwidth of 2 Mbit/s between members.
pub(crate) async fn large_put(program: fn() -> Command) -> Option<String> {
    let link = NetworkLinkConfig {
        bits_per_second: Some(2_000_000),
        ..NetworkLinkConfig::with_round_trip_ms(10)
    };
    let setup = SlowNetworkClusterConfig {
        election_ms: 5_000,
        ..SlowNetworkClusterConfig::with_link(link)
    };
    let cluster = SlowNetworkCluster::start(program, setup);
    let leader = cluster.client(cluster.wait_for_leader().await?);
    let start = Instant::now();
    let put = leader.set("large", &"v".repeat(1_000_000)).await;
    let seconds = start.elapsed().as_secs_f64();
    Some(match put {
        Ok(_) => format!("{seconds:.1} s"),
        Err(status) => format!("fails after {seconds:.1} s: {}", status.message()),
    })
}

/// Measures how long a new three-member cluster takes to form: the time from the start until each member has served a
/// linearizable read. Members connect to each other over TLS, with a round-trip time of 600 ms.
pub(crate) async fn forming(program: fn() -> Command) -> Option<String> {
    let setup = SlowNetworkClusterConfig {
        election_ms: 5_000,
        peer_tls: true,
        ..SlowNetworkClusterConfig::with_link(NetworkLinkConfig::with_round_trip_ms(600))
    };
    let start = Instant::now();
    SlowNetworkCluster::start(program, setup)
        .wait_for_leader()
        .await?;
    Some(format!("{:.1} s", start.elapsed().as_secs_f64()))
}

/// Measures the write throughput at the leader, in MB of values per second. The round trip between members takes 100
/// ms.
pub(crate) async fn throughput(program: fn() -> Command) -> Option<String> {
    let setup = SlowNetworkClusterConfig {
        election_ms: 5_000,
        ..SlowNetworkClusterConfig::with_link(NetworkLinkConfig::with_round_trip_ms(100))
    };
    let cluster = SlowNetworkCluster::start(program, setup);
    let leader = cluster.wait_for_leader().await?;
    let value = "v".repeat(VALUE_BYTES);
    let start = Instant::now();
    let write = async |writer: usize| {
        let (client, key) = (cluster.client(leader), format!("key-{writer}"));
        let mut bytes = 0;
        while start.elapsed() < DURATION {
            bytes += client.set(&key, &value).await.map_or(0, |_| VALUE_BYTES);
        }
        bytes
    };
    let bytes: usize = join_all((0..WRITERS).map(write)).await.into_iter().sum();
    let rate = bytes as f64 / 1e6 / start.elapsed().as_secs_f64();
    Some(format!("{rate:.1} MB/s"))
}
