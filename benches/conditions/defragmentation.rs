//! Measures the highest put latency while a single member defragments a store with a million keys.

use crate::bulk_load::{fill, start};
use crate::longest_call::longest_put_during;
use gatehouse::pb::etcdserverpb as pb;
use pb::maintenance_client::MaintenanceClient;
use std::process::Command;

const KEYS: usize = 1_000_000;

pub(crate) async fn measure(program: fn() -> Command) -> Option<String> {
    let (cluster, leader) = start(program, 1).await?;
    let client = cluster.client(leader);
    fill(&client, KEYS, KEYS, 0).await;
    let mut maintenance = MaintenanceClient::new(cluster.channel(leader));
    let defragmentation = async move {
        let request = pb::DefragmentRequest {};
        maintenance.defragment(request).await.unwrap();
    };
    Some(longest_put_during(&client, defragmentation).await)
}
