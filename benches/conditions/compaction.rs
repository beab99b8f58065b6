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
pub(crate) const WRITERS: usize = 8;

pub(crate) async fn measure(program: fn() -> Command) -> Option<String> {
    let setup = SlowNetworkClusterConfig {
        members: 1,
        ..SlowNetworkClusterConfig::with_link(NetworkLinkConfig::with_round_trip_ms(0))
    };
    let cluster = SlowNetworkCluster::start(program, setup);
    let client = cluster.client(cluster.wait_for_leader().await?);
    join_all((0..WRITERS).map(|writer| fill(&client, writer, KEYS))).await;
    let revision = client.set("other", "v").await.unwrap().header?.revision;
    let mut compactor = KvClient::new(cluster.channel(0));
    let compaction = async move {
        let physical = true;
        let request = pb::CompactionRequest { revision, physical };
        compactor.compact(request).await.unwrap();
    };
    Some(longest_put_during(&client, compaction).await)
}

/// Sends one put after another while `operation` runs. Returns a description of the highest put latency and of the
/// operation's duration.
pub(crate) async fn longest_put_during(
    client: &GrpcTestClient,
    operation: impl Future<Output = ()> + Send + 'static,
) -> String {
    let (start, operation) = (Instant::now(), tokio::spawn(operation));
    let mut longest = Duration::ZERO;
    while !operation.is_finished() {
        let sent = Instant::now();
        client.set("other", "v").await.unwrap();
        longest = longest.max(sent.elapsed());
    }
    operation.await.unwrap();
    let (ms, seconds) = (longest.as_secs_f64() * 1e3, start.elapsed().as_secs_f64());
    format!("longest put {ms:.1} ms in {seconds:.1} s")
}

/// Sends one concurrent writer's share of the puts that fill the store. `writer` is the index of that writer. All
/// writers together send `VERSIONS` puts, spread over `keys` different keys.
pub(crate) async fn fill(client: &GrpcTestClient, writer: usize, keys: usize) {
    let put = |number: usize| pb::RequestOp {
        request: Some(pb::request_op::Request::RequestPut(pb::PutRequest {
            key: format!("key-{}", number % keys).into(),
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
