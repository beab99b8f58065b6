//! Tests of the Lock service: long waits, cancellation, retries and loss of permission.

use super::test_cluster::{TestClient, TestCluster, error_code_and_text, simulate, simulate_with};
use gatehouse::pb::authpb::{Permission, permission};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::pb::v3lockpb::{LockRequest, LockResponse, UnlockRequest, lock_client::LockClient};
use pb::kv_client::KvClient;
use pb::lease_client::LeaseClient;
use pb::maintenance_client::MaintenanceClient;
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use tonic::Status;

/// Lifetime of auth tokens in these tests. It is much shorter than the time for which clients wait for a lock, so their
/// tokens expire during the wait.
const TOKEN_TTL: Duration = Duration::from_secs(5);

const SECOND: Duration = Duration::from_secs(1);

async fn lock(client: &TestClient, lease: i64) -> Result<LockResponse, Status> {
    let name = "q".into();
    let mut request = client.build_request(LockRequest { name, lease });
    request.metadata_mut().remove("grpc-timeout");
    let mut service = LockClient::new(client.channel.clone());
    Ok(service.lock(request).await?.into_inner())
}

/// Starts a `Lock` call in a background task, and asserts that the call is still waiting for the lock one second later.
async fn spawn_waiter(client: &TestClient, lease: i64) -> JoinHandle<Result<LockResponse, Status>> {
    let client = client.clone();
    let waiting = tokio::spawn(async move { lock(&client, lease).await });
    sleep(SECOND).await;
    assert!(!waiting.is_finished());
    waiting
}

async fn unlock(client: &TestClient, held: LockResponse) {
    let request = client.build_request(UnlockRequest { key: held.key });
    let mut service = LockClient::new(client.channel.clone());
    service.unlock(request).await.unwrap();
}

async fn grant(client: &TestClient, id: i64) {
    let request = client.build_request(pb::LeaseGrantRequest { id, ttl: 3000 });
    let mut service = LeaseClient::new(client.channel.clone());
    service.lease_grant(request).await.unwrap();
}

/// Returns the number of clients that hold the lock or wait for it. Each of them has one key in the lock's queue.
async fn queue_length(client: &TestClient) -> i64 {
    let request = client.build_request(pb::RangeRequest {
        key: "q/".into(),
        range_end: "q0".into(),
        count_only: true,
        ..Default::default()
    });
    let mut service = KvClient::new(client.channel.clone());
    service.range(request).await.unwrap().into_inner().count
}

/// Enables auth and creates the user `bob`, whose only permission is to use the lock named `q`. Returns two clients.
/// The first is logged in as `root` on member 0, and the second as `bob` on member 1.
async fn set_up_users(cluster: &TestCluster) -> (TestClient, TestClient) {
    let root = cluster.enable_auth().await;
    let mut auth = root.auth();
    let name = "locker".to_owned();
    let role = pb::AuthRoleAddRequest { name: name.clone() };
    auth.role_add(root.build_request(role)).await.unwrap();
    let grant = pb::AuthRoleGrantPermissionRequest {
        name: name.clone(),
        perm: Some(Permission {
            perm_type: permission::Type::Readwrite.into(),
            key: "q/".into(),
            range_end: "q0".into(),
        }),
    };
    auth.role_grant_permission(root.build_request(grant))
        .await
        .unwrap();
    let add = pb::AuthUserAddRequest {
        name: "bob".to_owned(),
        password: "bobpw".to_owned(),
        ..Default::default()
    };
    auth.user_add(root.build_request(add)).await.unwrap();
    let user = "bob".to_owned();
    let grant_role = pb::AuthUserGrantRoleRequest { user, role: name };
    auth.user_grant_role(root.build_request(grant_role))
        .await
        .unwrap();
    (root, log_in_bob(cluster).await)
}

async fn log_in_bob(cluster: &TestCluster) -> TestClient {
    let client = cluster.client(1);
    let token = client.login("bob", "bobpw").await.unwrap();
    client.with("token", &token)
}

/// Logs in as `root` and returns a client with the new token. Tests call it after the previous token of `root` has
/// expired.
async fn log_in_root(cluster: &TestCluster) -> TestClient {
    let client = cluster.client(0);
    let token = client.login("root", "rootpw").await.unwrap();
    client.with("token", &token)
}

#[test]
fn lock_call_can_wait_longer_than_the_token_ttl_and_the_lease_ttl() {
    simulate_with(TOKEN_TTL, 1, None, |cluster: TestCluster| async move {
        let (admin, bob) = set_up_users(&cluster).await;
        grant(&admin, 7).await;
        let held = lock(&admin, 7).await.unwrap();
        let waiter = spawn_waiter(&bob, 0).await;
        sleep(200 * SECOND).await;
        assert!(!waiter.is_finished());
        let admin = log_in_root(&cluster).await;
        unlock(&admin, held).await;
        let acquired = timeout(SECOND, waiter).await.unwrap().unwrap().unwrap();
        let next = spawn_waiter(&admin, 7).await;
        // The implicit lease is no longer renewed, so the lock is released when it expires.
        let next = timeout(90 * SECOND, next).await.unwrap().unwrap().unwrap();
        assert_ne!(acquired.key, next.key);
        assert_eq!(queue_length(&log_in_root(&cluster).await).await, 1);
    });
}

#[test]
fn key_of_a_waiter_that_cancels_during_a_corrupt_alarm_is_deleted_afterwards() {
    use pb::alarm_request::AlarmAction;
    simulate(1, None, |cluster: TestCluster| async move {
        let (admin, bob) = set_up_users(&cluster).await;
        for lease in [7, 8] {
            grant(&admin, lease).await;
        }
        let member_id = lock(&admin, 7).await.unwrap().header.unwrap().member_id;
        let waiter = spawn_waiter(&bob, 8).await;
        let set_alarm = async |action: AlarmAction| {
            let request = admin.build_request(pb::AlarmRequest {
                action: action.into(),
                member_id,
                alarm: pb::AlarmType::Corrupt.into(),
            });
            let mut service = MaintenanceClient::new(admin.channel.clone());
            service.alarm(request).await.unwrap();
            sleep(SECOND).await;
        };
        set_alarm(AlarmAction::Activate).await;
        waiter.abort();
        sleep(SECOND).await;
        set_alarm(AlarmAction::Deactivate).await;
        assert_eq!(queue_length(&admin).await, 1);
    });
}

#[test]
fn cancelling_a_waiting_lock_call_deletes_its_key() {
    simulate_with(TOKEN_TTL, 2, None, |cluster: TestCluster| async move {
        let (admin, bob) = set_up_users(&cluster).await;
        for lease in [7, 8] {
            grant(&admin, lease).await;
        }
        let held = lock(&admin, 7).await.unwrap();
        let cancelled_waiters = [spawn_waiter(&bob, 0).await, spawn_waiter(&bob, 8).await];
        assert_eq!(queue_length(&admin).await, 3);
        sleep(20 * SECOND).await;
        // The waiters' tokens have expired, and their member has no quorum when they cancel.
        cluster.isolate(1);
        for waiter in cancelled_waiters {
            waiter.abort();
        }
        sleep(10 * SECOND).await;
        cluster.heal(1);
        sleep(10 * SECOND).await;
        let admin = log_in_root(&cluster).await;
        assert_eq!(queue_length(&admin).await, 1);
        unlock(&admin, held).await;
        assert_eq!(queue_length(&admin).await, 0);
    });
}

#[test]
fn retried_lock_call_keeps_its_position_in_the_queue() {
    simulate_with(TOKEN_TTL, 3, None, |cluster: TestCluster| async move {
        let (admin, bob) = set_up_users(&cluster).await;
        for lease in [7, 8] {
            grant(&admin, lease).await;
        }
        let held = lock(&admin, 7).await.unwrap();
        let first = spawn_waiter(&bob, 8).await;
        let later_waiter = spawn_waiter(&admin, 0).await;
        // Isolate the waiter's member, so that it cannot delete the key before the client retries on another member.
        cluster.isolate(1);
        first.abort();
        // The remaining members may need to elect a leader.
        sleep(5 * SECOND).await;
        let elsewhere = cluster.client(2);
        let token = elsewhere.login("bob", "bobpw").await.unwrap();
        let second = spawn_waiter(&elsewhere.with("token", &token), 8).await;
        cluster.heal(1);
        sleep(20 * SECOND).await;
        unlock(&log_in_root(&cluster).await, held).await;
        second.await.unwrap().unwrap();
        sleep(SECOND).await;
        assert!(!later_waiter.is_finished());
        assert_eq!(queue_length(&log_in_root(&cluster).await).await, 2);
    });
}

#[test]
fn waiting_lock_call_fails_if_its_lease_or_permission_is_revoked() {
    simulate_with(TOKEN_TTL, 4, None, |cluster: TestCluster| async move {
        let (admin, client) = set_up_users(&cluster).await;
        for lease in [7, 8] {
            grant(&admin, lease).await;
        }
        lock(&admin, 7).await.unwrap();
        let wait_for_error = async |waiter: JoinHandle<_>| {
            let response = timeout(SECOND, waiter).await.unwrap().unwrap();
            error_code_and_text(&response).map(|(code, text)| (code, text.to_owned()))
        };
        let denied = Some((7, "etcdserver: permission denied".to_owned()));

        let waiter = spawn_waiter(&client, 8).await;
        let revoke = admin.build_request(pb::LeaseRevokeRequest { id: 8 });
        LeaseClient::new(admin.channel.clone())
            .lease_revoke(revoke)
            .await
            .unwrap();
        let expired = Some((2, "mutex: session is expired".to_owned()));
        assert_eq!(wait_for_error(waiter).await, expired);

        // Read permission alone is not enough to keep waiting.
        let waiter = spawn_waiter(&client, 0).await;
        let read_only = pb::AuthRoleGrantPermissionRequest {
            name: "locker".to_owned(),
            perm: Some(Permission {
                perm_type: permission::Type::Read.into(),
                key: "q/".into(),
                range_end: "q0".into(),
            }),
        };
        let mut auth = admin.auth();
        auth.role_grant_permission(admin.build_request(read_only))
            .await
            .unwrap();
        assert_eq!(wait_for_error(waiter).await, denied);

        let (user, role) = ("bob".to_owned(), "root".to_owned());
        let grant_role = pb::AuthUserGrantRoleRequest { user, role };
        auth.user_grant_role(admin.build_request(grant_role))
            .await
            .unwrap();
        let waiter = spawn_waiter(&log_in_bob(&cluster).await, 0).await;
        let name = "bob".to_owned();
        let delete = pb::AuthUserDeleteRequest { name };
        auth.user_delete(admin.build_request(delete)).await.unwrap();
        assert_eq!(wait_for_error(waiter).await, denied);
        sleep(SECOND).await;
        assert_eq!(queue_length(&admin).await, 1);
    });
}
