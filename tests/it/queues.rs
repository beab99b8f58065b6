//! Tests of the Lock and Election services: interoperation with Debian's `etcdctl`, and comparison with Debian's
//! `etcd`.

use crate::client::{Client, block_on};
use crate::etcd::{Etcd, Version};
use crate::etcdctl::Etcdctl;
use crate::harness::Cluster;
use gatehouse::pb::authpb::{Permission, permission::Type};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::pb::v3electionpb::{
    CampaignRequest, LeaderKey, LeaderRequest, ProclaimRequest, ResignRequest,
};
use gatehouse::pb::v3lockpb::{LockRequest, UnlockRequest};
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tonic::Status;

/// Enables auth and returns clients for `alice`, who may read and write every key under `a/`, and `bob`, who has no
/// permissions.
async fn guard(anyone: &Client) -> (Client, Client) {
    let (role, user) = ("root".to_owned(), "root".to_owned());
    for name in ["root", "alice", "bob"] {
        let user = pb::AuthUserAddRequest {
            name: name.to_owned(),
            password: format!("{name}pw"),
            ..Default::default()
        };
        anyone.user_add(user).await.unwrap();
    }
    for name in ["root", "app"] {
        let name = name.to_owned();
        let add = pb::AuthRoleAddRequest { name };
        anyone.role_add(add).await.unwrap();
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
    anyone.role_grant_permission(grant).await.unwrap();
    let app = pb::AuthUserGrantRoleRequest {
        user: "alice".to_owned(),
        role: "app".to_owned(),
    };
    for grant in [pb::AuthUserGrantRoleRequest { user, role }, app] {
        anyone.user_grant_role(grant).await.unwrap();
    }
    anyone.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
    (
        anyone.logged_in("alice", "alicepw").await,
        anyone.logged_in("bob", "bobpw").await,
    )
}

fn lock_of(name: &str, lease: i64) -> LockRequest {
    let name = name.to_owned().into();
    LockRequest { name, lease }
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

/// Formats a response for comparison. An error is reduced to its message, because etcd uses one code for all errors of
/// these services.
fn shown<T>(answer: Result<T, Status>, show: impl FnOnce(T) -> String) -> String {
    match answer {
        Ok(answer) => show(answer),
        Err(status) => format!("refused: {}", status.message()),
    }
}

/// Sends a fixed series of Lock calls and then Election calls, and returns the formatted results.
async fn answers(address: &str) -> Vec<String> {
    let anyone = Client::anonymous(address);
    let (alice, bob) = guard(&anyone).await;
    let (id, ttl) = (0xab_cdef, 600);
    alice
        .lease_grant(pb::LeaseGrantRequest { id, ttl })
        .await
        .unwrap();
    let mut told = Vec::new();
    for (client, name, lease) in [
        (&alice, "a/x", id),
        (&alice, "a/x", id),
        (&alice, "a/y", 4711),
        (&alice, "b", id),
        (&bob, "a/x", id),
        (&anyone, "a/x", id),
        (&anyone.presenting("token", "none"), "a/x", id),
    ] {
        let answer = client.lock(lock_of(name, lease)).await;
        told.push(shown(answer, |answer| text(&answer.key)));
    }
    for (client, key) in [
        (&alice, ""),
        (&alice, "a/none"),
        (&alice, "b/x"),
        (&bob, "a/x/abcdef"),
        (&alice, "a/x/abcdef"),
    ] {
        let key = key.to_owned().into();
        let answer = client.unlock(UnlockRequest { key }).await;
        told.push(shown(answer, |answer| {
            format!("unlocked {}", answer.header.is_some())
        }));
    }
    told.push(format!("{:?}", alice.get("a/x/abcdef").await.unwrap()));
    told.extend(elections(&alice, &bob, id).await);
    told
}

async fn elections(alice: &Client, bob: &Client, lease: i64) -> Vec<String> {
    let name = || "a/e".into();
    let mut told = Vec::new();
    let leader = async || {
        let answer = alice.leader(LeaderRequest { name: name() }).await;
        shown(answer, |answer| {
            let kv = answer.kv.unwrap();
            format!("{} {} {}", text(&kv.key), text(&kv.value), kv.lease)
        })
    };
    told.push(leader().await);
    let mut elected = None;
    for (client, value) in [(bob, "b"), (alice, "1"), (alice, "2")] {
        let campaign = CampaignRequest {
            name: name(),
            lease,
            value: value.into(),
        };
        let answer = client.campaign(campaign).await;
        told.push(shown(answer, |answer| {
            let leader = answer.leader.unwrap();
            let shown = (text(&leader.name), text(&leader.key), leader.lease);
            elected = Some(leader);
            format!("{shown:?}")
        }));
        told.push(leader().await);
    }
    let elected = elected.unwrap();
    let mut observed = alice.observe("a/e").await.unwrap();
    let late = LeaderKey {
        rev: elected.rev + 1,
        ..elected.clone()
    };
    let keyless = LeaderKey::default();
    let leaders = [None, Some(keyless), Some(late), Some(elected)];
    for leader in &leaders {
        for client in [bob, alice] {
            let proclaim = ProclaimRequest {
                leader: leader.clone(),
                value: "3".into(),
            };
            told.push(shown(client.proclaim(proclaim).await, |_| {
                "proclaimed".to_owned()
            }));
        }
    }
    for _ in 0..2 {
        let answer = timeout(Duration::from_secs(10), observed.message()).await;
        let kv = answer.unwrap().unwrap().unwrap().kv.unwrap();
        told.push(format!("observed {} {}", text(&kv.key), text(&kv.value)));
    }
    for leader in leaders {
        for client in [bob, alice] {
            let resign = ResignRequest {
                leader: leader.clone(),
            };
            told.push(shown(client.resign(resign).await, |_| {
                "resigned".to_owned()
            }));
        }
    }
    told.push(leader().await);
    told
}

#[test]
fn locks_and_elections_are_answered_as_by_etcd() {
    let cluster = Cluster::start(1, &["--bcrypt-cost=4"]);
    let ours = block_on(answers(&cluster.members[0].address()));
    // Check the basic results directly, so that the test is useful without etcd too.
    assert_eq!(ours[0], "a/x/abcdef");
    assert_eq!(ours[4], "refused: etcdserver: permission denied");
    assert!(ours.iter().any(|told| told == "observed a/e/abcdef 3"));
    if Version::installed().is_some() {
        let etcd = Etcd::start();
        assert_eq!(ours, block_on(answers(&etcd.address())));
    }
}

#[test]
fn locks_of_etcdctl_and_of_the_service_exclude_each_other() {
    let cluster = Cluster::start(3, &["--bcrypt-cost=4"]);
    let address = |at: usize| cluster.members[at].address();
    block_on(async {
        let (alice, _) = guard(&Client::anonymous(&address(0))).await;
        let held = alice.lock(lock_of("a/x", 0)).await.unwrap().key;
        let etcdctl = Etcdctl::user(&address(1), "alice:alicepw");
        let mut other = etcdctl.watch("lock --ttl=5 a/x");
        // A second key under the prefix shows that `etcdctl` is waiting for the lock.
        while keys(&alice, "a/x/").await.len() < 2 {
            sleep(Duration::from_millis(20)).await;
        }
        assert!(!other.has_told());
        let key = held.clone();
        alice.unlock(UnlockRequest { key }).await.unwrap();
        let theirs = other.line();
        assert_eq!(keys(&alice, "a/x/").await, std::slice::from_ref(&theirs));
        // When `etcdctl` is killed, its lease expires and the next waiter gets the lock.
        let third = Client::anonymous(&address(2));
        let third = third.logged_in("alice", "alicepw").await;
        let waits = third.lock(lock_of("a/x", 0));
        let gives_up = timeout(Duration::from_millis(500), alice.lock(lock_of("a/x", 0)));
        assert!(gives_up.await.is_err());
        drop(other);
        let ours = text(&waits.await.unwrap().key);
        while keys(&alice, "a/x/").await != [ours.clone()] {
            sleep(Duration::from_millis(20)).await;
        }
        assert_ne!(ours, theirs);
    });
}

#[test]
fn elections_of_etcdctl_and_of_the_service_are_one() {
    let cluster = Cluster::start(1, &["--bcrypt-cost=4"]);
    let address = cluster.members[0].address();
    block_on(async {
        let (alice, _) = guard(&Client::anonymous(&address)).await;
        let etcdctl = Etcdctl::user(&address, "alice:alicepw");
        let campaign = CampaignRequest {
            name: "a/e".into(),
            lease: 0,
            value: "ours".into(),
        };
        let leader = alice.campaign(campaign).await.unwrap().leader;
        let mut listener = etcdctl.watch("elect -l a/e");
        assert_eq!(listener.line(), text(&leader.as_ref().unwrap().key));
        assert_eq!(listener.line(), "ours");
        let mut observed = alice.observe("a/e").await.unwrap();
        let mut candidate = etcdctl.watch("elect a/e theirs");
        while keys(&alice, "a/e/").await.len() < 2 {
            sleep(Duration::from_millis(20)).await;
        }
        assert!(!candidate.has_told());
        alice.resign(ResignRequest { leader }).await.unwrap();
        let theirs = candidate.line();
        assert_eq!(candidate.line(), "theirs");
        assert_eq!(
            (listener.line(), listener.line()),
            (theirs, "theirs".to_owned())
        );
        for expected in ["ours", "theirs"] {
            let told = observed.message().await.unwrap().unwrap();
            assert_eq!(text(&told.kv.unwrap().value), expected);
        }
        let question = LeaderRequest { name: "a/e".into() };
        let leader = alice.leader(question).await.unwrap().kv.unwrap();
        assert_eq!(text(&leader.value), "theirs");
    });
}

/// Returns all keys that begin with `prefix`, which must end with a slash.
async fn keys(client: &Client, prefix: &str) -> Vec<String> {
    let request = pb::RangeRequest {
        key: prefix.to_owned().into(),
        range_end: format!("{}0", prefix.trim_end_matches('/')).into(),
        ..Default::default()
    };
    let found = client.range(request).await.unwrap().kvs;
    found.iter().map(|kv| text(&kv.key)).collect()
}
