//! Renews 600 leases with a TTL of 5 s over one keep-alive stream, as the Go client does. The round trip between
//! members takes 10 ms.

use crate::relay::NetworkLinkConfig;
use crate::relayed_cluster::{SlowNetworkCluster, SlowNetworkClusterConfig};
use futures_util::future::join_all;
use gatehouse::pb::etcdserverpb as pb;
use pb::lease_client::LeaseClient;
use std::process::Command;
use std::time::{Duration, Instant};
use tokio::sync::mpsc;
use tokio_stream::wrappers::UnboundedReceiverStream;

const LEASES: usize = 600;
const TTL_S: i64 = 5;

/// Duration of the measurement. It is more than twice the lease TTL.
const DURATION: Duration = Duration::from_secs(12);

pub(crate) async fn measure(program: fn() -> Command) -> Option<String> {
    let setup = SlowNetworkClusterConfig::with_link(NetworkLinkConfig::with_round_trip_ms(10));
    let cluster = SlowNetworkCluster::start(program, setup);
    let leader = cluster.wait_for_leader().await?;
    let at_leader = renew(&cluster, leader).await;
    let at_follower = renew(&cluster, (leader + 1) % setup.members).await;
    Some(format!("leader: {at_leader}; follower: {at_follower}"))
}

/// Keeps renewing all leases through `member`. Each lease is renewed again as soon as its previous renewal returns.
/// Returns a line of text that reports the renewal rate and the number of leases that expired.
async fn renew(cluster: &SlowNetworkCluster, member: usize) -> String {
    let client = cluster.client(member);
    let grant = pb::LeaseGrantRequest { ttl: TTL_S, id: 0 };
    let granted = join_all((0..LEASES).map(|_| client.lease_grant(grant))).await;
    let ids: Vec<i64> = granted.into_iter().map(|lease| lease.unwrap().id).collect();
    let (requests, outgoing) = mpsc::unbounded_channel();
    for &id in &ids {
        requests.send(pb::LeaseKeepAliveRequest { id }).unwrap();
    }
    let channel = cluster.channel(member);
    let mut leases = LeaseClient::new(channel);
    let opened = leases.lease_keep_alive(UnboundedReceiverStream::new(outgoing));
    let mut responses = opened.await.unwrap().into_inner();
    let (start, mut renewals) = (Instant::now(), 0_u32);
    while start.elapsed() < DURATION
        && let Ok(Ok(Some(response))) = tokio::time::timeout(DURATION, responses.message()).await
    {
        if response.ttl > 0 {
            renewals += 1;
            let id = response.id;
            requests.send(pb::LeaseKeepAliveRequest { id }).unwrap();
        }
    }
    let rate = f64::from(renewals) / start.elapsed().as_secs_f64();
    let alive = client
        .lease_leases(pb::LeaseLeasesRequest {})
        .await
        .unwrap()
        .leases;
    let lost = ids
        .iter()
        .filter(|id| alive.iter().all(|lease| lease.id != **id));
    format!("{rate:.0} renewals/s, {} of {LEASES} lost", lost.count())
}
