//! Measures the highest put latency while a single member compacts a million key versions.

use crate::bulk_load::{fill, start};
use crate::longest_call::longest_put_during;
use gatehouse::pb::etcdserverpb as pb;
use pb::kv_client::KvClient;
use std::process::Command;

const VERSIONS: usize = 1_000_000;
const KEYS: usize = 10_000;

pub(crate) async fn measure(program: fn() -> Command) -> Option<String> {
    let (cluster, leader) = start(program, 1).await?;
    let client = cluster.client(leader);
    fill(&client, VERSIONS, KEYS, 0).await;
    let revision = client.set("other", "v").await.unwrap().header?.revision;
    let mut compactor = KvClient::new(cluster.channel(leader));
    let compaction = async move {
        let physical = true;
        let request = pb::CompactionRequest { revision, physical };
        compactor.compact(request).await.unwrap();
    };
    Some(longest_put_during(&client, compaction).await)
}
