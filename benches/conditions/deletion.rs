//! Measures how long other calls wait while one call deletes 500,000 keys, and whether the leader changes. The
//! measurement includes the next sync of the database file, which writes the deletion's tombstones.

use crate::bulk_load::{KEY_PREFIX, fill, start};
use crate::client::GrpcTestClient;
use crate::longest_call::{longest_call_ms, spawn_timed};
use gatehouse::pb::etcdserverpb as pb;
use pb::kv_client::KvClient;
use pb::lease_client::LeaseClient;
use std::cell::Cell;
use std::process::Command;
use std::time::Duration;

const KEYS: usize = 500_000;

/// Number of puts after the deletion. They fill Gatehouse's journal, so that it syncs its database file.
const LATER_PUTS: usize = 50_000;

const TTL_S: i64 = 3_600;

/// Pause between two reads or renewals, which leaves the CPU to the servers.
const PAUSE: Duration = Duration::from_millis(2);

/// The call that deletes the keys.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deletion {
    DeleteRange,
    LeaseRevoke,
}

pub(crate) async fn measure(
    program: fn() -> Command,
    deletion: Deletion,
    members: usize,
) -> Option<String> {
    let (cluster, leader) = start(program, members).await?;
    let client = cluster.client(leader);
    let lease = match deletion {
        Deletion::DeleteRange => 0,
        Deletion::LeaseRevoke => grant(&client).await,
    };
    fill(&client, KEYS, KEYS, lease).await;
    let (renewed, term_before) = (grant(&client).await, term(&client).await);
    let channel = cluster.channel(leader);
    let deleting = spawn_timed(async move {
        if deletion == Deletion::LeaseRevoke {
            let request = pb::LeaseRevokeRequest { id: lease };
            let response = LeaseClient::new(channel).lease_revoke(request).await;
            return response.map_or_else(report_failure, drop);
        }
        let request = pb::DeleteRangeRequest {
            key: KEY_PREFIX.into(),
            range_end: format!("{KEY_PREFIX}~").into(),
            ..Default::default()
        };
        match KvClient::new(channel).delete_range(request).await {
            Ok(response) => assert_eq!(usize::try_from(response.into_inner().deleted), Ok(KEYS)),
            Err(status) => report_failure(status),
        }
    });
    let writer = cluster.client(leader);
    let operation = tokio::spawn(async move {
        let seconds = deleting.await.unwrap();
        fill(&writer, LATER_PUTS, LATER_PUTS, 0).await;
        seconds
    });
    let failures = Cell::new(0);
    let count = |failed: bool| failures.set(failures.get() + u32::from(failed));
    let (put, get, renewal) = tokio::join!(
        longest_call_ms(&operation, async || {
            count(client.set("other", "v").await.is_err());
        }),
        longest_call_ms(&operation, async || {
            tokio::time::sleep(PAUSE).await;
            count(client.get("other").await.is_err());
        }),
        longest_call_ms(&operation, async || {
            tokio::time::sleep(PAUSE).await;
            count(client.lease_keep_alive(renewed).await.is_err());
        }),
    );
    let (seconds, failures) = (operation.await.unwrap(), failures.get());
    let elections = term(&client).await - term_before;
    Some(format!(
        "longest put {put:.0} ms, get {get:.0} ms, renewal {renewal:.0} ms in {seconds:.2} s; {failures} calls failed, \
         {elections} elections"
    ))
}

/// A server that needs longer than its request timeout fails the call, but still applies the deletion.
fn report_failure(status: tonic::Status) {
    eprintln!("the deletion failed: {}", status.message());
}

async fn grant(client: &GrpcTestClient) -> i64 {
    let request = pb::LeaseGrantRequest { ttl: TTL_S, id: 0 };
    client.lease_grant(request).await.unwrap().id
}

async fn term(client: &GrpcTestClient) -> u64 {
    client.status(pb::StatusRequest {}).await.unwrap().raft_term
}
