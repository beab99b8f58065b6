//! Performs a million logins at one member. Each login creates a token, a log entry and a hash, none of which may be
//! kept forever: the member's memory must stay bounded, and writes must be no slower afterwards.

use crate::client::GrpcTestClient;
use crate::harness::{GatehouseCluster, GatehouseMember};
use crate::{block_on, check_below};
use gatehouse::pb::etcdserverpb as pb;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// Number of logins between two memory measurements. There are ten such batches.
const BATCH_LOGINS: usize = 100_000;

/// Number of logins before the first memory measurement.
const WARM_UP: usize = 5_000;

/// Number of connections. Each sends its next login as soon as the previous one returns.
const CONNECTIONS: usize = 64;

/// Number of users that log in. The number is small enough that every user reaches the server's limit on tokens per
/// user, while the total stays below the cluster-wide limit on tokens.
const USERS: usize = 16;

/// Pause between two puts, so that the client that measures put latency adds little load.
const PAUSE: Duration = Duration::from_millis(10);

/// Maximum growth of the member's memory during the million logins, in MiB. The growth is measured from the end of the
/// first [`WARM_UP`] logins.
const GROWTH_MAX: f64 = 256.0;

/// Maximum p99 put latency during the last batch of logins, as a multiple of the p99 put latency during the first
/// batch.
const P99_RATIO_MAX: f64 = 2.0;

pub(crate) fn run() -> bool {
    let cluster = GatehouseCluster::start(1, &["--bcrypt-cost=4"]);
    let member = &cluster.members[0];
    let (grown, p99_ratio) = block_on(async {
        let root = crate::grants::enable_auth(&member.address()).await;
        let connections = connections(&root, &member.address()).await;
        log_in(&connections, WARM_UP).await;
        let before = mebibytes(member);
        println!("after {WARM_UP} logins: {before:.0} MiB");
        let mut latencies = Vec::new();
        for batch in 1..=10 {
            let start = Instant::now();
            let p99 =
                p99_put_latency_during(root.clone(), log_in(&connections, BATCH_LOGINS)).await;
            println!(
                "after {} more logins: {:.0} MiB, {:.0} logins per second, p99 put latency {:.2} ms",
                batch * BATCH_LOGINS,
                mebibytes(member),
                BATCH_LOGINS as f64 / start.elapsed().as_secs_f64(),
                p99 * 1e3
            );
            latencies.push(p99);
        }
        (mebibytes(member) - before, latencies[9] / latencies[0])
    });
    let memory_ok = check_below(
        "memory growth after a million logins, in MiB",
        grown,
        GROWTH_MAX,
    );
    check_below(
        "ratio of p99 put latency, last batch to first",
        p99_ratio,
        P99_RATIO_MAX,
    ) && memory_ok
}

#[expect(clippy::cast_precision_loss, reason = "the value is only displayed")]
fn mebibytes(member: &GatehouseMember) -> f64 {
    member.memory_bytes("VmRSS") as f64 / f64::from(1 << 20)
}

/// Creates the users and opens the connections for the benchmark. Returns each connection together with the name of the
/// user who will log in over it.
async fn connections(root: &GrpcTestClient, address: &str) -> Vec<(String, GrpcTestClient)> {
    let name = |number| format!("user{number}");
    for number in 0..USERS {
        let add = pb::AuthUserAddRequest {
            name: name(number),
            password: "password".to_owned(),
            ..Default::default()
        };
        root.user_add(add).await.unwrap();
    }
    let connection = |number| (name(number % USERS), GrpcTestClient::anonymous(address));
    (0..CONNECTIONS).map(connection).collect()
}

/// Performs `times` logins in total, spread evenly over the connections.
async fn log_in(connections: &[(String, GrpcTestClient)], times: usize) {
    let each = connections.iter().cloned().map(|(name, client)| {
        tokio::spawn(async move {
            for _ in 0..times / CONNECTIONS {
                client.login(&name, "password").await.unwrap();
            }
        })
    });
    for connection in each.collect::<Vec<_>>() {
        connection.await.unwrap();
    }
}

/// Returns the p99 latency of `client`'s puts while the future `load` runs, in seconds.
async fn p99_put_latency_during(client: GrpcTestClient, load: impl Future<Output = ()>) -> f64 {
    let done = Arc::new(AtomicBool::new(false));
    let is_done = Arc::clone(&done);
    let puts = tokio::spawn(async move {
        let mut latencies = Vec::new();
        while !is_done.load(Ordering::Relaxed) {
            let start = Instant::now();
            client.set("key", "value").await.unwrap();
            latencies.push(start.elapsed());
            tokio::time::sleep(PAUSE).await;
        }
        latencies.sort_unstable();
        latencies[latencies.len() * 99 / 100].as_secs_f64()
    });
    load.await;
    done.store(true, Ordering::Relaxed);
    puts.await.unwrap()
}
