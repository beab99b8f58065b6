//! Tests of the Lock service: long waits, cancellation, retries and loss of permission.

use super::world::{Client, World, refusal, simulate_with};
use crate::pb::authpb::{Permission, permission};
use crate::pb::etcdserverpb as pb;
use crate::pb::v3lockpb::{LockRequest, LockResponse, UnlockRequest, lock_client::LockClient};
use pb::kv_client::KvClient;
use pb::lease_client::LeaseClient;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tonic::Status;

/// Token TTL for these tests. It is much shorter than the lock waits, so tokens expire while clients wait.
const TOKEN_TTL: Duration = Duration::from_secs(5);

const SECOND: Duration = Duration::from_secs(1);

async fn lock(client: &Client, lease: i64) -> Result<LockResponse, Status> {
    let name = "q".into();
    let mut request = client.signed(LockRequest { name, lease });
    request.metadata_mut().remove("grpc-timeout");
    let mut service = LockClient::new(client.channel.clone());
    Ok(service.lock(request).await?.into_inner())
}

/// Starts a `Lock` call in the background and asserts that it blocks.
async fn waiting(client: &Client, lease: i64) -> JoinHandle<Result<LockResponse, Status>> {
    let client = client.clone();
    let waiting = tokio::spawn(async move { lock(&client, lease).await });
    sleep(SECOND).await;
    assert!(!waiting.is_finished());
    waiting
}

async fn unlock(client: &Client, held: LockResponse) {
    let request = client.signed(UnlockRequest { key: held.key });
    let mut service = LockClient::new(client.channel.clone());
    service.unlock(request).await.unwrap();
}

async fn grant(client: &Client, id: i64) {
    let request = client.signed(pb::LeaseGrantRequest { id, ttl: 3000 });
    let mut service = LeaseClient::new(client.channel.clone());
    service.lease_grant(request).await.unwrap();
}

/// Returns the number of keys in the lock's queue, counting the holder and all waiters.
async fn places(client: &Client) -> i64 {
    let request = client.signed(pb::RangeRequest {
        key: "q/".into(),
        range_end: "q0".into(),
        count_only: true,
        ..Default::default()
    });
    let mut service = KvClient::new(client.channel.clone());
    service.range(request).await.unwrap().into_inner().count
}

/// Enables auth and returns clients for `root` on member 0 and `bob` on member 1. `bob` may only use the lock `q`.
async fn guard(world: &World) -> (Client, Client) {
    let root = world.guard().await;
    let mut auth = root.auth();
    let name = "locker".to_owned();
    let role = pb::AuthRoleAddRequest { name: name.clone() };
    auth.role_add(root.signed(role)).await.unwrap();
    let grant = pb::AuthRoleGrantPermissionRequest {
        name: name.clone(),
        perm: Some(Permission {
            perm_type: permission::Type::Readwrite.into(),
            key: "q/".into(),
            range_end: "q0".into(),
        }),
    };
    auth.role_grant_permission(root.signed(grant))
        .await
        .unwrap();
    let add = pb::AuthUserAddRequest {
        name: "bob".to_owned(),
        password: "bobpw".to_owned(),
        ..Default::default()
    };
    auth.user_add(root.signed(add)).await.unwrap();
    let user = "bob".to_owned();
    let give = pb::AuthUserGrantRoleRequest { user, role: name };
    auth.user_grant_role(root.signed(give)).await.unwrap();
    (root, bob(world).await)
}

async fn bob(world: &World) -> Client {
    let client = world.client(1);
    let token = client.login("bob", "bobpw").await.unwrap();
    client.with("token", &token)
}

/// Logs in as `root` again, for use after the earlier token has expired.
async fn root(world: &World) -> Client {
    let client = world.client(0);
    let token = client.login("root", "rootpw").await.unwrap();
    client.with("token", &token)
}

#[test]
fn a_client_waits_for_longer_than_its_token_and_its_lease_live() {
    simulate_with(TOKEN_TTL, 1, None, |world: World| async move {
        let (admin, bob) = guard(&world).await;
        grant(&admin, 7).await;
        let held = lock(&admin, 7).await.unwrap();
        let waits = waiting(&bob, 0).await;
        sleep(200 * SECOND).await;
        assert!(!waits.is_finished());
        let admin = root(&world).await;
        unlock(&admin, held).await;
        let got = timeout(SECOND, waits).await.unwrap().unwrap().unwrap();
        let next = waiting(&admin, 7).await;
        // The implicit lease is no longer renewed, so the lock is released when it expires.
        let next = timeout(90 * SECOND, next).await.unwrap().unwrap().unwrap();
        assert_ne!(got.key, next.key);
        assert_eq!(places(&root(&world).await).await, 1);
    });
}

#[test]
fn who_gives_up_leaves_no_key_behind() {
    simulate_with(TOKEN_TTL, 2, None, |world: World| async move {
        let (admin, bob) = guard(&world).await;
        for lease in [7, 8] {
            grant(&admin, lease).await;
        }
        let held = lock(&admin, 7).await.unwrap();
        let gives_up = [waiting(&bob, 0).await, waiting(&bob, 8).await];
        assert_eq!(places(&admin).await, 3);
        sleep(20 * SECOND).await;
        // The waiters' tokens have expired, and their member has no quorum when they cancel.
        world.isolate(1);
        for waits in gives_up {
            waits.abort();
        }
        sleep(10 * SECOND).await;
        world.heal(1);
        sleep(10 * SECOND).await;
        let admin = root(&world).await;
        assert_eq!(places(&admin).await, 1);
        unlock(&admin, held).await;
        assert_eq!(places(&admin).await, 0);
    });
}

#[test]
fn who_asks_again_keeps_the_place() {
    simulate_with(TOKEN_TTL, 3, None, |world: World| async move {
        let (admin, bob) = guard(&world).await;
        for lease in [7, 8] {
            grant(&admin, lease).await;
        }
        let held = lock(&admin, 7).await.unwrap();
        let first = waiting(&bob, 8).await;
        let behind = waiting(&admin, 0).await;
        // Isolate the waiter's member, so that it cannot delete the key before the client retries on another member.
        world.isolate(1);
        first.abort();
        // The remaining members may need to elect a leader.
        sleep(5 * SECOND).await;
        let elsewhere = world.client(2);
        let token = elsewhere.login("bob", "bobpw").await.unwrap();
        let second = waiting(&elsewhere.with("token", &token), 8).await;
        world.heal(1);
        sleep(20 * SECOND).await;
        unlock(&root(&world).await, held).await;
        second.await.unwrap().unwrap();
        sleep(SECOND).await;
        assert!(!behind.is_finished());
        assert_eq!(places(&root(&world).await).await, 2);
    });
}

#[test]
fn who_may_not_wait_any_more_is_told_so() {
    simulate_with(TOKEN_TTL, 4, None, |world: World| async move {
        let (admin, client) = guard(&world).await;
        for lease in [7, 8] {
            grant(&admin, lease).await;
        }
        lock(&admin, 7).await.unwrap();
        let told = async |waits: JoinHandle<_>| {
            let answer = timeout(SECOND, waits).await.unwrap().unwrap();
            refusal(&answer).map(|(code, text)| (code, text.to_owned()))
        };
        let denied = Some((7, "etcdserver: permission denied".to_owned()));

        let waits = waiting(&client, 8).await;
        let end = admin.signed(pb::LeaseRevokeRequest { id: 8 });
        LeaseClient::new(admin.channel.clone())
            .lease_revoke(end)
            .await
            .unwrap();
        let expired = Some((2, "mutex: session is expired".to_owned()));
        assert_eq!(told(waits).await, expired);

        // Read permission alone is not enough to keep waiting.
        let waits = waiting(&client, 0).await;
        let less = pb::AuthRoleGrantPermissionRequest {
            name: "locker".to_owned(),
            perm: Some(Permission {
                perm_type: permission::Type::Read.into(),
                key: "q/".into(),
                range_end: "q0".into(),
            }),
        };
        let mut auth = admin.auth();
        auth.role_grant_permission(admin.signed(less))
            .await
            .unwrap();
        assert_eq!(told(waits).await, denied);

        let (user, role) = ("bob".to_owned(), "root".to_owned());
        let give = pb::AuthUserGrantRoleRequest { user, role };
        auth.user_grant_role(admin.signed(give)).await.unwrap();
        let waits = waiting(&bob(&world).await, 0).await;
        let name = "bob".to_owned();
        let delete = pb::AuthUserDeleteRequest { name };
        auth.user_delete(admin.signed(delete)).await.unwrap();
        assert_eq!(told(waits).await, denied);
        sleep(SECOND).await;
        assert_eq!(places(&admin).await, 1);
    });
}
