//! Checks for the rows of `docs/differences.md` about locks and elections.

use super::EtcdDifferenceTest;
use super::fixture::{AuthFixture, describe};
use crate::client::GrpcTestClient;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::pb::v3electionpb::{CampaignRequest, LeaderRequest, ResignRequest};
use gatehouse::pb::v3lockpb::LockRequest;
use std::time::Duration;
use tokio::time::timeout;

pub(super) static ROWS: &[EtcdDifferenceTest] = &[
    EtcdDifferenceTest {
        id: "lock-refused",
        run: |guarded| Box::pin(denial_codes(guarded)),
        explains: None,
    },
    EtcdDifferenceTest {
        id: "observe-refused",
        run: |guarded| {
            Box::pin(async {
                let told = async { guarded.alice.observe("x").await?.message().await };
                match timeout(Duration::from_secs(1), told).await {
                    Ok(answer) => describe(answer),
                    Err(_) => "no answer".to_owned(),
                }
            })
        },
        explains: None,
    },
    EtcdDifferenceTest {
        id: "lock-again",
        run: |guarded| {
            Box::pin(async {
                let lease = grant(&guarded.alice).await;
                let lock = || LockRequest {
                    name: "a".into(),
                    lease,
                };
                let first = guarded.alice.lock(lock()).await.unwrap();
                let second = guarded.alice.lock(lock()).await.unwrap();
                assert_eq!(first.key, second.key);
                let revisions = [first, second].map(|answer| answer.header.unwrap().revision);
                let is_same = revisions[0] == revisions[1];
                let which = if is_same { "the same" } else { "a new" };
                format!("{which} revision")
            })
        },
        explains: None,
    },
    EtcdDifferenceTest {
        id: "campaign-without-lease",
        run: |guarded| Box::pin(campaign_with_revoked_lease(guarded)),
        explains: None,
    },
];

async fn grant(client: &GrpcTestClient) -> i64 {
    let grant = pb::LeaseGrantRequest { id: 0, ttl: 60 };
    client.lease_grant(grant).await.unwrap().id
}

/// Calls the Lock, Campaign and Leader RPCs, first as a user without permission and then without a token. All these
/// calls fail. Returns the names of their distinct gRPC status codes, joined by "or".
async fn denial_codes(fixture: &AuthFixture) -> String {
    let mut codes = Vec::new();
    for (client, text) in [
        (&fixture.alice, "etcdserver: permission denied"),
        (&fixture.anonymous, "etcdserver: user name is empty"),
    ] {
        let name = || "x".into();
        let lock = LockRequest {
            name: name(),
            lease: 0,
        };
        let campaign = CampaignRequest {
            name: name(),
            ..CampaignRequest::default()
        };
        for status in [
            client.lock(lock).await.unwrap_err(),
            client.campaign(campaign).await.unwrap_err(),
            client
                .leader(LeaderRequest { name: name() })
                .await
                .unwrap_err(),
        ] {
            assert_eq!(status.message(), text);
            codes.push(format!("{:?}", status.code()));
        }
    }
    codes.dedup();
    codes.join(" or ")
}

async fn campaign_with_revoked_lease(fixture: &AuthFixture) -> String {
    let alice = &fixture.alice;
    let leases = [grant(alice).await, grant(alice).await];
    let campaign = |lease| {
        alice.campaign(CampaignRequest {
            name: "a".into(),
            lease,
            value: "x".into(),
        })
    };
    let leader = campaign(leases[0]).await.unwrap().leader;
    let end = async {
        let key = format!("a/{:x}", leases[1]);
        while alice.get(&key).await.unwrap().is_none() {
            tokio::task::yield_now().await;
        }
        let end = pb::LeaseRevokeRequest { id: leases[1] };
        alice.lease_revoke(end).await.unwrap();
        alice.resign(ResignRequest { leader }).await.unwrap();
    };
    describe(tokio::join!(campaign(leases[1]), end).0)
}
