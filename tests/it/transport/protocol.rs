//! Tests of the gRPC status codes and messages that only a raw client can see: for bad tokens, bad passwords and
//! malformed requests.

use crate::client::{GrpcTestClient, block_on, grpc_error};
use crate::etcdctl::set_up_auth;
use crate::harness::GatehouseCluster;
use gatehouse::pb::authpb;
use gatehouse::pb::etcdserverpb as pb;
use std::time::{Duration, Instant};

const INVALID_TOKEN: (i32, &str) = (16, "etcdserver: invalid auth token");
const USER_EMPTY: (i32, &str) = (3, "etcdserver: user name is empty");
const DENIED: (i32, &str) = (7, "etcdserver: permission denied");
const WRONG_PASSWORD: (i32, &str) = (
    3,
    "etcdserver: authentication failed, invalid user ID or password",
);
const NO_PASSWORD_USER: (i32, &str) = (
    2,
    "auth: authentication failed, password was given for no password user",
);
const PASSWORD_TOO_LONG: (i32, &str) = (2, "bcrypt: password length exceeds 72 bytes");

#[track_caller]
fn assert_rejected<T>(response: Result<T, tonic::Status>, (code, text): (i32, &str)) {
    assert_eq!(grpc_error(response), Some((code, text.to_owned())));
}

/// Starts one member with auth enabled, and returns it with an anonymous client.
fn start_with_auth() -> (GatehouseCluster, GrpcTestClient) {
    let cluster = GatehouseCluster::start(1, &["--bcrypt-cost=4"]);
    set_up_auth(&cluster.addresses());
    let client = GrpcTestClient::anonymous(&cluster.members[0].address());
    (cluster, client)
}

#[test]
fn auth_token_is_accepted_under_either_grpc_metadata_key() {
    let (_cluster, client) = start_with_auth();
    block_on(async {
        let token = client.login("alice", "alicepw").await.unwrap();
        for (key, value) in [
            ("token", token.clone()),
            ("token", format!("Bearer {token}")),
            ("authorization", token.clone()),
            ("authorization", format!("Bearer {token}")),
            ("authorization", format!("bearer {token}")),
        ] {
            assert_eq!(
                client.with_token(key, &value).get("foo").await.unwrap(),
                None,
                "{key}"
            );
        }
        assert_rejected(
            client
                .with_token("token", &format!("Basic {token}"))
                .get("foo")
                .await,
            INVALID_TOKEN,
        );
    });
}

#[test]
fn invalid_token_is_rejected_immediately_when_auth_is_enabled() {
    let (_cluster, client) = start_with_auth();
    block_on(async {
        let token = client.login("alice", "alicepw").await.unwrap();
        let (prefix, index) = token.split_once('.').unwrap();
        let next = index.parse::<u64>().unwrap() + 1_000_000;
        let start = Instant::now();
        for bad in [
            "".to_owned(),
            "garbage".to_owned(),
            format!("{token}.1"),
            format!("aaaaaaaaaaaaaaaa.{index}"),
            format!("{prefix}.1"),
            format!("{prefix}.{next}"),
            format!("{prefix}.{}", u64::MAX),
        ] {
            let bearer = client.with_token("token", &bad);
            assert_rejected(bearer.get("foo").await, INVALID_TOKEN);
            assert_rejected(bearer.set("foo", "bar").await, INVALID_TOKEN);
            assert_rejected(bearer.status(pb::StatusRequest {}).await, INVALID_TOKEN);
            // A client that needs a new token must still be able to read the auth revision and to log in.
            assert!(
                bearer
                    .auth_status(pb::AuthStatusRequest {})
                    .await
                    .unwrap()
                    .enabled
            );
            bearer.login("alice", "alicepw").await.unwrap();
        }
        assert!(
            start.elapsed() < Duration::from_secs(7),
            "the member waited for a token index that the log has not reached"
        );
    });
}

#[test]
fn token_is_ignored_when_auth_is_disabled() {
    let cluster = GatehouseCluster::start(1, &["--bcrypt-cost=4"]);
    let client = GrpcTestClient::anonymous(&cluster.members[0].address());
    block_on(async {
        for token in ["garbage", "aaaaaaaaaaaaaaaa.1", "aaaaaaaaaaaaaaaa.99999999"] {
            client
                .with_token("token", token)
                .set("foo", "bar")
                .await
                .unwrap();
        }
        let not_enabled = (9, "etcdserver: authentication is not enabled");
        assert_rejected(client.login("root", "rootpw").await, not_enabled);
    });
}

#[test]
fn password_change_invalidates_tokens_and_old_password() {
    let (_cluster, client) = start_with_auth();
    block_on(async {
        let root = client.logged_in("root", "rootpw").await;
        let alice = client.logged_in("alice", "alicepw").await;
        assert_eq!(alice.get("foo").await.unwrap(), None);
        let change = pb::AuthUserChangePasswordRequest {
            name: "alice".to_owned(),
            password: "newpw".to_owned(),
            ..Default::default()
        };
        root.user_change_password(change).await.unwrap();
        assert_rejected(alice.get("foo").await, INVALID_TOKEN);
        assert_rejected(client.login("alice", "alicepw").await, WRONG_PASSWORD);
        client.login("alice", "newpw").await.unwrap();
    });
}

#[test]
fn password_change_request_may_send_a_hash_instead_of_the_password() {
    let (_cluster, client) = start_with_auth();
    block_on(async {
        let root = client.logged_in("root", "rootpw").await;
        let change = |password: &str, hashed_password: &str| pb::AuthUserChangePasswordRequest {
            name: "alice".to_owned(),
            password: password.to_owned(),
            hashed_password: hashed_password.to_owned(),
        };
        // The hash is the base64 encoding of the bcrypt hash of "sent" at cost 4.
        let hash = base64_of_bcrypt("sent");
        root.user_change_password(change("", &hash)).await.unwrap();
        client.login("alice", "sent").await.unwrap();
        root.user_change_password(change("typed", &hash))
            .await
            .unwrap();
        assert_rejected(client.login("alice", "sent").await, WRONG_PASSWORD);
        client.login("alice", "typed").await.unwrap();
        assert_rejected(
            root.user_change_password(change("", "no base64!")).await,
            NO_PASSWORD_USER,
        );
        assert_rejected(
            client.user_change_password(change("", "no base64!")).await,
            USER_EMPTY,
        );
        client.login("alice", "typed").await.unwrap();
        root.user_change_password(change("", "")).await.unwrap();
        for password in ["typed", ""] {
            assert_rejected(client.login("alice", password).await, WRONG_PASSWORD);
        }
    });
}

fn base64_of_bcrypt(password: &str) -> String {
    use base64::Engine as _;
    base64::engine::general_purpose::STANDARD.encode(bcrypt::hash(password, 4).unwrap())
}

#[test]
fn password_restrictions_are_enforced() {
    let (_cluster, client) = start_with_auth();
    block_on(async {
        let root = client.logged_in("root", "rootpw").await;
        let add = |name: &str, password: &str, no_password| pb::AuthUserAddRequest {
            name: name.to_owned(),
            password: password.to_owned(),
            options: Some(authpb::UserAddOptions { no_password }),
            hashed_password: base64_of_bcrypt("ignored"),
        };
        root.user_add(add("robot", "ignored", true)).await.unwrap();
        assert_rejected(client.login("robot", "ignored").await, NO_PASSWORD_USER);
        root.user_add(add("blank", "", false)).await.unwrap();
        client.login("blank", "").await.unwrap();
        assert_rejected(client.login("blank", "ignored").await, WRONG_PASSWORD);
        assert_rejected(
            root.user_add(add("long", &"x".repeat(73), false)).await,
            PASSWORD_TOO_LONG,
        );
        // The password is hashed before the caller is checked, so the length error comes first.
        assert_rejected(
            client.user_add(add("long", &"x".repeat(73), false)).await,
            PASSWORD_TOO_LONG,
        );
        assert_rejected(client.user_add(add("other", "x", false)).await, USER_EMPTY);
        assert_rejected(
            client.login("robot", &"x".repeat(73)).await,
            NO_PASSWORD_USER,
        );
        assert_rejected(client.login("alice", &"x".repeat(73)).await, WRONG_PASSWORD);
    });
}

#[test]
fn status_rpc_requires_login_and_hashkv_rpc_requires_an_administrator() {
    let (_cluster, client) = start_with_auth();
    block_on(async {
        let root = client.logged_in("root", "rootpw").await;
        let alice = client.logged_in("alice", "alicepw").await;
        assert_rejected(client.status(pb::StatusRequest {}).await, USER_EMPTY);
        let status = alice.status(pb::StatusRequest {}).await.unwrap();
        let header = status.header.unwrap();
        assert_eq!(status.leader, header.member_id);
        assert!(status.db_size > 0);
        assert!(status.raft_applied_index > 0);
        assert_eq!(status.errors, [""; 0]);
        let reported = (status.storage_version.as_str(), status.db_size_quota);
        assert_eq!(reported, ("3.6.0", 2 << 30));
        assert_rejected(
            client.hash_kv(pb::HashKvRequest::default()).await,
            USER_EMPTY,
        );
        assert_rejected(alice.hash_kv(pb::HashKvRequest::default()).await, DENIED);
        // Members report token usage in the background, which changes the auth hash. Reports are far enough apart that
        // at least one of the three rounds sees none.
        let mut auth_hashes = vec![];
        for round in ["1", "2", "3"] {
            let before = root.hash_kv(pb::HashKvRequest::default()).await.unwrap();
            root.set("foo", round).await.unwrap();
            let after = root.hash_kv(pb::HashKvRequest::default()).await.unwrap();
            assert_ne!(before.hash, after.hash);
            assert_eq!(after.hash_revision, before.hash_revision + 1);
            auth_hashes.push((before.auth_hash, after.auth_hash));
        }
        let unchanged = |(before, after): &(u64, u64)| before == after;
        assert!(auth_hashes.iter().any(unchanged), "{auth_hashes:?}");
        let future = pb::HashKvRequest { revision: 1_000 };
        assert_rejected(
            root.hash_kv(future).await,
            (
                11,
                "etcdserver: mvcc: required revision is a future revision",
            ),
        );
    });
}

#[test]
fn invalid_requests_are_rejected_with_etcd_errors() {
    let cluster = GatehouseCluster::start(1, &["--max-txn-ops=2", "--max-request-bytes=2048"]);
    let client = GrpcTestClient::anonymous(&cluster.members[0].address());
    block_on(async {
        assert_rejected(
            client.set("", "v").await,
            (3, "etcdserver: key is not provided"),
        );
        assert_rejected(client.get("").await, (3, "etcdserver: key is not provided"));
        let op = |key: &'static str| pb::RequestOp {
            request: Some(pb::request_op::Request::RequestPut(pb::PutRequest {
                key: key.into(),
                ..Default::default()
            })),
        };
        let txn = |success| pb::TxnRequest {
            success,
            ..Default::default()
        };
        assert_rejected(
            client.txn(txn(vec![op("a"), op("b"), op("c")])).await,
            (3, "etcdserver: too many operations in txn request"),
        );
        assert_rejected(
            client.txn(txn(vec![op("a"), op("a")])).await,
            (3, "etcdserver: duplicate key given in txn request"),
        );
        assert_rejected(
            client.set("k", &"v".repeat(4096)).await,
            (3, "etcdserver: request is too large"),
        );
        let lease = pb::PutRequest {
            key: "k".into(),
            lease: 7,
            ..Default::default()
        };
        assert_rejected(
            client.put(lease).await,
            (5, "etcdserver: requested lease not found"),
        );
        let keep = pb::PutRequest {
            key: "k".into(),
            ignore_value: true,
            ..Default::default()
        };
        assert_rejected(client.put(keep).await, (3, "etcdserver: key not found"));
        let future = pb::RangeRequest {
            key: "k".into(),
            revision: 99,
            ..Default::default()
        };
        assert_rejected(
            client.range(future).await,
            (
                11,
                "etcdserver: mvcc: required revision is a future revision",
            ),
        );
        let no_permission = pb::AuthRoleGrantPermissionRequest {
            name: "r".to_owned(),
            perm: None,
        };
        assert_rejected(
            client.role_grant_permission(no_permission).await,
            (3, "etcdserver: permission not given"),
        );
        assert_eq!(client.get("k").await.unwrap(), None);
        let header = client.set("k", "v").await.unwrap().header.unwrap();
        assert_eq!(
            header.revision, 2,
            "a rejected request changed the revision"
        );
    });
}

/// It is normal for clients to cancel calls on a shared connection. They may also cancel many calls at once, when the
/// deadlines of those calls expire together.
#[test]
fn cancelling_many_calls_does_not_fail_others_on_same_connection() {
    let cluster = GatehouseCluster::start(1, &[]);
    let client = GrpcTestClient::anonymous(&cluster.members[0].address());
    block_on(async {
        for round in 0..50 {
            let value = round.to_string();
            let cancelled = (0..100).map(|_| client.get("foo"));
            let cancelled = futures_util::future::join_all(cancelled);
            let timed_out = tokio::time::timeout(Duration::from_millis(1), cancelled);
            let (_, written) = tokio::join!(timed_out, client.set("foo", &value));
            written.unwrap();
        }
    });
}
