//! Tests of leases: any member accepts renewals, and the current leader revokes expired leases.

use super::health::metric;
use super::test_cluster::{TestClient, TestCluster, error_code_and_text, simulate};
use futures_util::future::join_all;
use gatehouse::pb::etcdserverpb as pb;
use pb::kv_client::KvClient;
use pb::lease_client::LeaseClient;
use std::time::Duration;
use tokio::time::sleep;

impl TestClient {
    fn lease(&self) -> LeaseClient<gatehouse::platform::Channel> {
        LeaseClient::new(self.channel.clone())
    }

    async fn grant(&self, id: i64, ttl: i64) -> Result<pb::LeaseGrantResponse, tonic::Status> {
        let request = self.build_request(pb::LeaseGrantRequest { id, ttl });
        let response = self.lease().lease_grant(request).await?;
        Ok(response.into_inner())
    }

    /// Opens a new keep-alive stream, renews lease `id` once on it, and returns the TTL that the server reports.
    async fn keep_alive(&self, id: i64) -> Result<i64, tonic::Status> {
        let messages = tokio_stream::iter([pb::LeaseKeepAliveRequest { id }]);
        let request = self.build_request(messages);
        let mut responses = self.lease().lease_keep_alive(request).await?.into_inner();
        let response = responses
            .message()
            .await?
            .expect("each keep-alive request gets one response");
        assert_eq!(response.id, id);
        Ok(response.ttl)
    }

    async fn time_to_live(&self, id: i64) -> pb::LeaseTimeToLiveResponse {
        let request = self.build_request(pb::LeaseTimeToLiveRequest { id, keys: true });
        let response = self.lease().lease_time_to_live(request).await.unwrap();
        response.into_inner()
    }

    async fn put_leased(&self, key: &'static str, lease: i64) -> Result<(), tonic::Status> {
        let request = pb::PutRequest {
            key: key.into(),
            lease,
            ..Default::default()
        };
        let mut kv = KvClient::new(self.channel.clone());
        kv.put(self.build_request(request)).await.map(|_| ())
    }
}

#[test]
fn lease_expires_only_after_renewals_stop() {
    simulate(1, None, |cluster: TestCluster| async move {
        cluster.enable_auth().await;
        // Create one logged-in client per member, so that the test uses every member.
        let mut clients = Vec::new();
        for at in 0..3 {
            let token = cluster.client(at).login("alice", "alicepw").await.unwrap();
            clients.push(cluster.client(at).with("token", &token));
        }
        let granted = clients[0].grant(0, 1).await.unwrap();
        assert_eq!(
            granted.ttl, 2,
            "the minimum lease TTL is longer than an election timeout"
        );
        let lease = clients[1].grant(7, 4).await.unwrap().id;
        assert_eq!(lease, 7);
        clients[2].put_leased("leased", lease).await.unwrap();
        for round in 0..6 {
            sleep(Duration::from_secs(2)).await;
            assert_eq!(clients[round % 3].keep_alive(lease).await.unwrap(), 4);
        }
        let left = clients[1].time_to_live(lease).await;
        assert!((3..=4).contains(&left.ttl), "{left:?}");
        assert_eq!((left.granted_ttl, left.keys.len()), (4, 1));
        assert_eq!(clients[0].time_to_live(granted.id).await.ttl, -1);
        sleep(Duration::from_secs(5)).await;
        assert_eq!(clients[2].time_to_live(lease).await.ttl, -1);
        assert_eq!(clients[2].keep_alive(lease).await.unwrap(), 0);
        let rejected = clients[0].put_leased("leased", lease).await;
        assert_eq!(
            error_code_and_text(&rejected),
            Some((5, "etcdserver: requested lease not found"))
        );
    });
}

#[test]
fn lease_expires_despite_leader_changes() {
    for seed in 2..5 {
        simulate(seed, None, |cluster: TestCluster| async move {
            let root = cluster.enable_auth().await;
            root.grant(7, 5).await.unwrap();
            root.put_leased("leased", 7).await.unwrap();
            // One of the members is the leader. Each is isolated for longer than an election takes.
            for at in 0..3 {
                cluster.isolate(at);
                sleep(Duration::from_secs(4)).await;
                cluster.heal(at);
            }
            // The last leader has given the lease its full TTL again.
            sleep(Duration::from_secs(8)).await;
            assert_eq!(root.time_to_live(7).await.ttl, -1);
        });
    }
}

#[test]
fn anonymous_writes_add_no_log_entries() {
    simulate(1, None, |cluster: TestCluster| async move {
        cluster.enable_auth().await;
        let anonymous = cluster.client(0);
        let applied = async || metric(0, "etcd_server_proposals_applied_total").await;
        sleep(Duration::from_secs(1)).await;
        let before = applied().await;
        let renewals = tokio_stream::iter([pb::LeaseKeepAliveRequest { id: 1 }; 100]);
        let renewals = anonymous.lease().lease_keep_alive(renewals).await;
        let results = [
            anonymous.set("k", "v").await,
            anonymous.grant(1, 5).await.map(drop),
            renewals.unwrap().into_inner().message().await.map(drop),
        ];
        for result in &results {
            assert_eq!(
                error_code_and_text(result),
                Some((3, "etcdserver: user name is empty"))
            );
        }
        assert_eq!(applied().await - before, 0.0);
    });
}

#[test]
fn lease_is_renewed_while_its_user_is_at_the_limit_on_writes() {
    simulate(1, None, |cluster| async move {
        // The members have not started yet.
        gatehouse::platform::scale_limits(1_000);
        let root = cluster.enable_auth().await;
        root.grant(7, 60).await.unwrap();
        let flood = |_| async {
            let mut refused = 0;
            for _ in 0..20 {
                refused += u32::from(root.set("k", "v").await.is_err());
            }
            refused
        };
        let renewals = async {
            for _ in 0..5 {
                assert_eq!(root.keep_alive(7).await.unwrap(), 60);
            }
        };
        let (refused, ()) = tokio::join!(join_all((0..50).map(flood)), renewals);
        // The writes beyond the limit wait for their turn.
        assert_eq!(refused.iter().sum::<u32>(), 0);
    });
}
