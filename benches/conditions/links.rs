//! Measures clusters on narrow and on long links.

use crate::relay::Link;
use crate::relayed_cluster::{RelayedCluster, Setup};
use futures_util::future::join_all;
use std::process::Command;
use std::time::{Duration, Instant};

/// Clients that write at the same time in [`throughput`], and the size of their values.
const WRITERS: usize = 64;
const VALUE_BYTES: usize = 256 << 10;

const DURATION: Duration = Duration::from_secs(8);

/// One put of 1 MB at the leader, over links of 2 Mbit/s.
pub(crate) async fn large_put(program: fn() -> Command) -> Option<String> {
    let link = Link {
        bits_per_second: Some(2_000_000),
        ..Link::with_round_trip_ms(10)
    };
    let setup = Setup {
        election_ms: 5_000,
        ..Setup::over(link)
    };
    let cluster = RelayedCluster::start(program, setup);
    let leader = cluster.client(cluster.formed().await?);
    let start = Instant::now();
    let put = leader.set("large", &"v".repeat(1_000_000)).await;
    let seconds = start.elapsed().as_secs_f64();
    Some(match put {
        Ok(_) => format!("{seconds:.1} s"),
        Err(status) => format!("fails after {seconds:.1} s: {}", status.message()),
    })
}

/// Time from the start of three members with TLS, 600 ms apart, until each has served a linearizable read.
pub(crate) async fn forming(program: fn() -> Command) -> Option<String> {
    let setup = Setup {
        election_ms: 5_000,
        peer_tls: true,
        ..Setup::over(Link::with_round_trip_ms(600))
    };
    let start = Instant::now();
    RelayedCluster::start(program, setup).formed().await?;
    Some(format!("{:.1} s", start.elapsed().as_secs_f64()))
}

/// Bytes of values written in a second at the leader, with members 100 ms apart.
pub(crate) async fn throughput(program: fn() -> Command) -> Option<String> {
    let setup = Setup {
        election_ms: 5_000,
        ..Setup::over(Link::with_round_trip_ms(100))
    };
    let cluster = RelayedCluster::start(program, setup);
    let leader = cluster.formed().await?;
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
