//! Tests of the Lock and Election services: interoperation with Debian's `etcdctl`, and comparison with Debian's
//! `etcd`.

use crate::client::{GrpcTestClient, block_on};
use crate::etcd::{EtcdCluster, EtcdVersion};
use crate::etcdctl::EtcdctlRunner;
use crate::harness::GatehouseCluster;
use gatehouse::pb::authpb::{Permission, permission::Type};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::pb::v3electionpb::{
    CampaignRequest, LeaderKey, LeaderRequest, ProclaimRequest, ResignRequest,
};
use gatehouse::pb::v3lockpb::{LockRequest, UnlockRequest};
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tonic::Status;

/// Enables auth, and returns clients for the users `alice` and `bob`. The user `alice` may read and write every key
/// under `a/`. The user `bob` has no permissions.
async fn set_up_users(anonymous: &GrpcTestClient) -> (GrpcTestClient, GrpcTestClient) {
    let (role, user) = ("root".to_owned(), "root".to_owned());
    for name in ["root", "alice", "bob"] {
        let user = pb::AuthUserAddRequest {
            name: name.to_owned(),
            password: format!("{name}pw"),
            ..Default::default()
        };
        anonymous.user_add(user).await.unwrap();
    }
    for name in ["root", "app"] {
        let name = name.to_owned();
        let add = pb::AuthRoleAddRequest { name };
        anonymous.role_add(add).await.unwrap();
    }
    let permission = Permission {
        perm_type: Type::Readwrite.into(),
        key: "a/".into(),
        range_end: "a0".into(),
    };
    let grant = pb::AuthRoleGrantPermissionRequest {
        name: "app".to_owned(),
        perm: Some(permission),
    };
    anonymous.role_grant_permission(grant).await.unwrap();
    let app = pb::AuthUserGrantRoleRequest {
        user: "alice".to_owned(),
        role: "app".to_owned(),
    };
    for grant in [pb::AuthUserGrantRoleRequest { user, role }, app] {
        anonymous.user_grant_role(grant).await.unwrap();
    }
    anonymous
        .auth_enable(pb::AuthEnableRequest {})
        .await
        .unwrap();
    (
        anonymous.logged_in("alice", "alicepw").await,
        anonymous.logged_in("bob", "bobpw").await,
    )
}

fn lock_request(name: &str, lease: i64) -> LockRequest {
    let name = name.to_owned().into();
    LockRequest { name, lease }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

/// Formats a response of the Lock or Election service, so that it can be compared between Gatehouse and etcd. A
/// successful response is formatted by `show`. For an error, only the message is kept, because etcd returns the same
/// gRPC code for all errors of these two services.
fn describe<T>(response: Result<T, Status>, show: impl FnOnce(T) -> String) -> String {
    match response {
        Ok(response) => show(response),
        Err(status) => format!("refused: {}", status.message()),
    }
}

/// Sends a fixed series of calls to the Lock service and then to the Election service, and returns the formatted
/// results.
async fn lock_and_election_results(address: &str) -> Vec<String> {
    let anonymous = GrpcTestClient::anonymous(address);
    let (alice, bob) = set_up_users(&anonymous).await;
    let (id, ttl) = (0xab_cdef, 600);
    alice
        .lease_grant(pb::LeaseGrantRequest { id, ttl })
        .await
        .unwrap();
    let mut results = Vec::new();
    for (client, name, lease) in [
        (&alice, "a/x", id),
        (&alice, "a/x", id),
        (&alice, "a/y", 4711),
        (&alice, "b", id),
        (&bob, "a/x", id),
        (&anonymous, "a/x", id),
        (&anonymous.with_token("token", "none"), "a/x", id),
    ] {
        let response = client.lock(lock_request(name, lease)).await;
        results.push(describe(response, |response| text(&response.key)));
    }
    for (client, key) in [
        (&alice, ""),
        (&alice, "a/none"),
        (&alice, "b/x"),
        (&bob, "a/x/abcdef"),
        (&alice, "a/x/abcdef"),
    ] {
        let key = key.to_owned().into();
        let response = client.unlock(UnlockRequest { key }).await;
        results.push(describe(response, |response| {
            format!("unlocked {}", response.header.is_some())
        }));
    }
    results.push(format!("{:?}", alice.get("a/x/abcdef").await.unwrap()));
    results.extend(election_results(&alice, &bob, id).await);
    results
}

async fn election_results(alice: &GrpcTestClient, bob: &GrpcTestClient, lease: i64) -> Vec<String> {
    let name = || "a/e".into();
    let mut results = Vec::new();
    let leader = async || {
        let response = alice.leader(LeaderRequest { name: name() }).await;
        describe(response, |response| {
            let kv = response.kv.unwrap();
            format!("{} {} {}", text(&kv.key), text(&kv.value), kv.lease)
        })
    };
    results.push(leader().await);
    let mut elected = None;
    for (client, value) in [(bob, "b"), (alice, "1"), (alice, "2")] {
        let campaign = CampaignRequest {
            name: name(),
            lease,
            value: value.into(),
        };
        let response = client.campaign(campaign).await;
        results.push(describe(response, |response| {
            let leader = response.leader.unwrap();
            let fields = (text(&leader.name), text(&leader.key), leader.lease);
            elected = Some(leader);
            format!("{fields:?}")
        }));
        results.push(leader().await);
    }
    let elected = elected.unwrap();
    let mut observed = alice.observe("a/e").await.unwrap();
    let wrong_revision = LeaderKey {
        rev: elected.rev + 1,
        ..elected.clone()
    };
    let keyless = LeaderKey::default();
    let leaders = [None, Some(keyless), Some(wrong_revision), Some(elected)];
    for leader in &leaders {
        for client in [bob, alice] {
            let proclaim = ProclaimRequest {
                leader: leader.clone(),
                value: "3".into(),
            };
            results.push(describe(client.proclaim(proclaim).await, |_| {
                "proclaimed".to_owned()
            }));
        }
    }
    for _ in 0..2 {
        let response = timeout(Duration::from_secs(10), observed.message()).await;
        let kv = response.unwrap().unwrap().unwrap().kv.unwrap();
        results.push(format!("observed {} {}", text(&kv.key), text(&kv.value)));
    }
    for leader in leaders {
        for client in [bob, alice] {
            let resign = ResignRequest {
                leader: leader.clone(),
            };
            results.push(describe(client.resign(resign).await, |_| {
                "resigned".to_owned()
            }));
        }
    }
    results.push(leader().await);
    results
}

#[test]
fn lock_and_election_responses_match_etcd() {
    let cluster = GatehouseCluster::start(1, &["--bcrypt-cost=4"]);
    let ours = block_on(lock_and_election_results(&cluster.members[0].address()));
    // Check the basic results directly, so that the test is useful without etcd too.
    assert_eq!(ours[0], "a/x/abcdef");
    assert_eq!(ours[4], "refused: etcdserver: permission denied");
    assert!(ours.iter().any(|result| result == "observed a/e/abcdef 3"));
    if EtcdVersion::installed().is_some() {
        let etcd = EtcdCluster::start();
        assert_eq!(ours, block_on(lock_and_election_results(&etcd.address())));
    }
}

#[test]
fn etcdctl_lock_command_and_lock_rpc_are_mutually_exclusive() {
    let cluster = GatehouseCluster::start(3, &["--bcrypt-cost=4"]);
    let address = |at: usize| cluster.members[at].address();
    block_on(async {
        let (alice, _) = set_up_users(&GrpcTestClient::anonymous(&address(0))).await;
        let held = alice.lock(lock_request("a/x", 0)).await.unwrap().key;
        let etcdctl = EtcdctlRunner::user(&address(1), "alice:alicepw");
        let mut other = etcdctl.run_in_background("lock --ttl=5 a/x");
        // A second key under the prefix shows that `etcdctl` is waiting for the lock.
        while keys(&alice, "a/x/").await.len() < 2 {
            sleep(Duration::from_millis(20)).await;
        }
        assert!(!other.has_output());
        let key = held.clone();
        alice.unlock(UnlockRequest { key }).await.unwrap();
        let theirs = other.next_line();
        assert_eq!(keys(&alice, "a/x/").await, std::slice::from_ref(&theirs));
        // When `etcdctl` is killed, its lease expires and the next waiter gets the lock.
        let third = GrpcTestClient::anonymous(&address(2));
        let third = third.logged_in("alice", "alicepw").await;
        let waiting = third.lock(lock_request("a/x", 0));
        let timed_out = timeout(
            Duration::from_millis(500),
            alice.lock(lock_request("a/x", 0)),
        );
        assert!(timed_out.await.is_err());
        drop(other);
        let ours = text(&waiting.await.unwrap().key);
        while keys(&alice, "a/x/").await != [ours.clone()] {
            sleep(Duration::from_millis(20)).await;
        }
        assert_ne!(ours, theirs);
    });
}

#[test]
fn etcdctl_elect_command_competes_with_the_campaign_rpc_in_one_election() {
    let cluster = GatehouseCluster::start(1, &["--bcrypt-cost=4"]);
    let address = cluster.members[0].address();
    block_on(async {
        let (alice, _) = set_up_users(&GrpcTestClient::anonymous(&address)).await;
        let etcdctl = EtcdctlRunner::user(&address, "alice:alicepw");
        let campaign = CampaignRequest {
            name: "a/e".into(),
            lease: 0,
            value: "ours".into(),
        };
        let leader = alice.campaign(campaign).await.unwrap().leader;
        let mut listener = etcdctl.run_in_background("elect -l a/e");
        assert_eq!(listener.next_line(), text(&leader.as_ref().unwrap().key));
        assert_eq!(listener.next_line(), "ours");
        let mut observed = alice.observe("a/e").await.unwrap();
        let mut candidate = etcdctl.run_in_background("elect a/e theirs");
        while keys(&alice, "a/e/").await.len() < 2 {
            sleep(Duration::from_millis(20)).await;
        }
        assert!(!candidate.has_output());
        alice.resign(ResignRequest { leader }).await.unwrap();
        let theirs = candidate.next_line();
        assert_eq!(candidate.next_line(), "theirs");
        assert_eq!(
            (listener.next_line(), listener.next_line()),
            (theirs, "theirs".to_owned())
        );
        for expected in ["ours", "theirs"] {
            let response = observed.message().await.unwrap().unwrap();
            assert_eq!(text(&response.kv.unwrap().value), expected);
        }
        let request = LeaderRequest { name: "a/e".into() };
        let leader = alice.leader(request).await.unwrap().kv.unwrap();
        assert_eq!(text(&leader.value), "theirs");
    });
}

/// Returns all keys that begin with `prefix`, which must end with a slash.
async fn keys(client: &GrpcTestClient, prefix: &str) -> Vec<String> {
    let request = pb::RangeRequest {
        key: prefix.to_owned().into(),
        range_end: format!("{}0", prefix.trim_end_matches('/')).into(),
        ..Default::default()
    };
    let found = client.range(request).await.unwrap().kvs;
    found.iter().map(|kv| text(&kv.key)).collect()
}
