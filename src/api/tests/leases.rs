//! Tests of leases: any member accepts renewals, and the current leader revokes expired leases.

use super::world::{Client, World, refusal, simulate};
use crate::pb::etcdserverpb as pb;
use pb::kv_client::KvClient;
use pb::lease_client::LeaseClient;
use std::time::Duration;
use tokio::time::sleep;

impl Client {
    fn lease(&self) -> LeaseClient<crate::platform::Channel> {
        LeaseClient::new(self.channel.clone())
    }

    async fn grant(&self, id: i64, ttl: i64) -> Result<pb::LeaseGrantResponse, tonic::Status> {
        let request = self.signed(pb::LeaseGrantRequest { id, ttl });
        let answer = self.lease().lease_grant(request).await?;
        Ok(answer.into_inner())
    }

    /// Renews a lease once on a new keep-alive stream, and returns its TTL.
    async fn keep_alive(&self, id: i64) -> Result<i64, tonic::Status> {
        let messages = tokio_stream::iter([pb::LeaseKeepAliveRequest { id }]);
        let request = self.signed(messages);
        let mut answers = self.lease().lease_keep_alive(request).await?.into_inner();
        let answer = answers
            .message()
            .await?
            .expect("one answer for one message");
        assert_eq!(answer.id, id);
        Ok(answer.ttl)
    }

    async fn time_to_live(&self, id: i64) -> pb::LeaseTimeToLiveResponse {
        let request = self.signed(pb::LeaseTimeToLiveRequest { id, keys: true });
        let answer = self.lease().lease_time_to_live(request).await.unwrap();
        answer.into_inner()
    }

    async fn put_leased(&self, key: &'static str, lease: i64) -> Result<(), tonic::Status> {
        let request = pb::PutRequest {
            key: key.into(),
            lease,
            ..Default::default()
        };
        let mut kv = KvClient::new(self.channel.clone());
        kv.put(self.signed(request)).await.map(|_| ())
    }
}

#[test]
fn a_lease_lives_while_it_is_kept_alive_and_takes_its_keys_with_it() {
    simulate(1, None, |world: World| async move {
        world.guard().await;
        // Create one logged-in client per member, so that the test uses every member.
        let mut clients = Vec::new();
        for at in 0..3 {
            let token = world.client(at).login("alice", "alicepw").await.unwrap();
            clients.push(world.client(at).with("token", &token));
        }
        let granted = clients[0].grant(0, 1).await.unwrap();
        assert_eq!(granted.ttl, 2, "no lease is shorter than an election");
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
        let refused = clients[0].put_leased("leased", lease).await;
        assert_eq!(
            refusal(&refused),
            Some((5, "etcdserver: requested lease not found"))
        );
    });
}

#[test]
fn whoever_leads_next_ends_what_is_due() {
    for seed in 2..5 {
        simulate(seed, None, |world: World| async move {
            let root = world.guard().await;
            root.grant(7, 5).await.unwrap();
            root.put_leased("leased", 7).await.unwrap();
            // One of the members is the leader. Each is isolated for longer than an election takes.
            for at in 0..3 {
                world.isolate(at);
                sleep(Duration::from_secs(4)).await;
                world.heal(at);
            }
            sleep(Duration::from_secs(4)).await;
            assert_eq!(root.time_to_live(7).await.ttl, -1);
        });
    }
}
