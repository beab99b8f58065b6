//! Measures the longest put while a single member compacts a million versions.

use crate::client::Client;
use crate::relay::Link;
use crate::relayed_cluster::{RelayedCluster, Setup};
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

/// Time for which puts are measured without a compaction, for comparison.
const BASELINE: Duration = Duration::from_secs(3);

pub(crate) async fn measure(program: fn() -> Command) -> Option<String> {
    let setup = Setup {
        members: 1,
        ..Setup::over(Link::with_round_trip_ms(0))
    };
    let cluster = RelayedCluster::start(program, setup);
    let client = cluster.client(cluster.formed().await?);
    join_all((0..WRITERS).map(|writer| fill(&client, writer))).await;
    let start = Instant::now();
    let before = longest_put(&client, || start.elapsed() >= BASELINE).await;
    let revision = client.set("other", "v").await.unwrap().header?.revision;
    let channel = cluster.channel(0);
    let start = Instant::now();
    let compaction = tokio::spawn(async move {
        let physical = true;
        let request = pb::CompactionRequest { revision, physical };
        KvClient::new(channel).compact(request).await.unwrap();
    });
    let during = longest_put(&client, || compaction.is_finished()).await;
    compaction.await.unwrap();
    Some(format!(
        "longest put {:.1} ms ({:.1} ms before); the compaction takes {:.1} s",
        during.as_secs_f64() * 1e3,
        before.as_secs_f64() * 1e3,
        start.elapsed().as_secs_f64()
    ))
}

/// Writes one writer's share of the versions.
async fn fill(client: &Client, writer: usize) {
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

async fn longest_put(client: &Client, is_over: impl Fn() -> bool) -> Duration {
    let mut longest = Duration::ZERO;
    while !is_over() {
        let start = Instant::now();
        client.set("other", "v").await.unwrap();
        longest = longest.max(start.elapsed());
    }
    longest
}
