//! Starts a cluster and fills it with keys, for the benchmarks of compaction, defragmentation and deletion.

use crate::client::GrpcTestClient;
use crate::relay::NetworkLinkConfig;
use crate::relayed_cluster::{SlowNetworkCluster, SlowNetworkClusterConfig};
use futures_util::future::join_all;
use gatehouse::pb::etcdserverpb as pb;
use std::process::Command;

/// Prefix of all keys that [`fill`] writes.
pub(crate) const KEY_PREFIX: &str = "key-";

const VALUE_BYTES: usize = 64;
const PUTS_PER_TXN: usize = 100;
const WRITERS: usize = 8;

/// Starts `members` members with a fast network. Returns the cluster and the position of its leader.
pub(crate) async fn start(
    program: fn() -> Command,
    members: usize,
) -> Option<(SlowNetworkCluster, usize)> {
    let setup = SlowNetworkClusterConfig {
        members,
        ..SlowNetworkClusterConfig::with_link(NetworkLinkConfig::with_round_trip_ms(0))
    };
    let cluster = SlowNetworkCluster::start(program, setup);
    let leader = cluster.wait_for_leader().await?;
    Some((cluster, leader))
}

/// Writes `versions` versions, spread over `keys` keys. The keys are attached to `lease`, unless it is 0.
pub(crate) async fn fill(client: &GrpcTestClient, versions: usize, keys: usize, lease: i64) {
    let put = |number: usize| pb::RequestOp {
        request: Some(pb::request_op::Request::RequestPut(pb::PutRequest {
            key: format!("{KEY_PREFIX}{}", number % keys).into(),
            value: vec![b'v'; VALUE_BYTES].into(),
            lease,
            ..Default::default()
        })),
    };
    let write_share = async |writer: usize| {
        let firsts = (0..versions).step_by(PUTS_PER_TXN);
        for first in firsts.skip(writer).step_by(WRITERS) {
            let txn = pb::TxnRequest {
                success: (first..first + PUTS_PER_TXN).map(put).collect(),
                ..Default::default()
            };
            client.txn(txn).await.unwrap();
        }
    };
    join_all((0..WRITERS).map(write_share)).await;
}
