//! Measures the highest put latency while a single member compacts a million key versions.

use crate::client::GrpcTestClient;
use crate::relay::NetworkLinkConfig;
use crate::relayed_cluster::{SlowNetworkCluster, SlowNetworkClusterConfig};
use futures_util::future::join_all;
use gatehouse::pb::etcdserverpb as pb;
use pb::kv_client::KvClient;
use std::process::Command;
use std::time::{Duration, Instant};

const VERSIONS: usize = 1_000_000;
const KEYS: usize = 10_000;
const VALUE_BYTES: usize = 64;
const PUTS_PER_TXN: usize = 100;
const WRITERS: usize = 8;

/// Revision of a small compaction that runs before the main one. The small compaction removes about 20,000 obsolete key
/// versions, which is enough to make the member sync its store to disk.
const EARLY_REVISION: usize = 3 * KEYS / PUTS_PER_TXN + 2 * WRITERS;

pub(crate) async fn measure(program: fn() -> Command) -> Option<String> {
    let setup = SlowNetworkClusterConfig {
        members: 1,
        ..SlowNetworkClusterConfig::with_link(NetworkLinkConfig::with_round_trip_ms(0))
    };
    let cluster = SlowNetworkCluster::start(program, setup);
    let client = cluster.client(cluster.wait_for_leader().await?);
    join_all((0..WRITERS).map(|writer| fill(&client, writer))).await;
    // The first sync of the store after the bulk load writes all pages that the load left unsynced, whatever triggers it.
    // A small compaction triggers it here, so that the two costs are reported separately.
    let (first, _) = compact(&cluster, i64::try_from(EARLY_REVISION).unwrap()).await;
    let revision = client.set("other", "v").await.unwrap().header?.revision;
    let (longest, duration) = compact(&cluster, revision).await;
    Some(format!(
        "longest put {:.1} ms in {:.1} s; {:.1} ms in a small compaction right after the load",
        longest.as_secs_f64() * 1e3,
        duration.as_secs_f64(),
        first.as_secs_f64() * 1e3,
    ))
}

/// Runs a physical compaction. Returns the highest put latency during the compaction, and the compaction's duration.
async fn compact(cluster: &SlowNetworkCluster, revision: i64) -> (Duration, Duration) {
    let (client, mut compactor) = (cluster.client(0), KvClient::new(cluster.channel(0)));
    let (start, physical) = (Instant::now(), true);
    let request = pb::CompactionRequest { revision, physical };
    let compaction = tokio::spawn(async move { compactor.compact(request).await.unwrap() });
    let mut longest = Duration::ZERO;
    while !compaction.is_finished() {
        let sent = Instant::now();
        client.set("other", "v").await.unwrap();
        longest = longest.max(sent.elapsed());
    }
    compaction.await.unwrap();
    (longest, start.elapsed())
}

/// Sends the share of the puts that belongs to writer number `writer`. All writers together create `VERSIONS` key
/// versions.
async fn fill(client: &GrpcTestClient, writer: usize) {
    let put = |number: usize| pb::RequestOp {
        request: Some(pb::request_op::Request::RequestPut(pb::PutRequest {
            key: format!("key-{}", number % KEYS).into(),
            value: vec![b'v'; VALUE_BYTES].into(),
            ..Default::default()
        })),
    };
    let firsts = (0..VERSIONS).step_by(PUTS_PER_TXN);
    for first in firsts.skip(writer).step_by(WRITERS) {
        let txn = pb::TxnRequest {
            success: (first..first + PUTS_PER_TXN).map(put).collect(),
            ..Default::default()
        };
        client.txn(txn).await.unwrap();
    }
}
