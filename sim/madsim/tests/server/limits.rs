//! Tests of the quota under concurrent writes, and of the limits on responses.

use super::health::metric;
use super::test_cluster::{TestClient, error_code_and_text, simulate, simulate_configured};
use futures_util::future::join_all;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::scale_limits;
use pb::kv_client::KvClient;
use pb::lease_client::LeaseClient;
use pb::request_op::Request as TxnOp;
use std::time::Duration;
use tokio::time::sleep;
use tonic::Status;
use tower::ServiceExt as _;

const QUOTA: u64 = 20_000;
const NO_SPACE: Option<(i32, &str)> = Some((8, "etcdserver: mvcc: database space exceeded"));

async fn used_bytes() -> f64 {
    sleep(Duration::from_secs(1)).await;
    metric(0, "gatehouse_quota_used_bytes").await
}

#[test]
fn concurrent_writes_at_all_members_stay_within_the_quota() {
    for (seed, ignore_value) in [(1, false), (2, false), (3, true)] {
        simulate_configured(
            seed,
            |config| config.quota_bytes = QUOTA,
            move |cluster| async move {
                let value = "v".repeat(1_000);
                cluster.enable_auth().await.set("k", &value).await.unwrap();
                let token = cluster.client(0).login("root", "rootpw").await.unwrap();
                let put = pb::PutRequest {
                    key: "k".into(),
                    value: if ignore_value { String::new() } else { value }.into(),
                    ignore_value,
                    ..Default::default()
                };
                let puts = (0..60).map(async |number| {
                    let client = cluster.client(number % 3).with("token", &token);
                    client.kv().put(client.build_request(put.clone())).await
                });
                let results = join_all(puts).await;
                let refused = results
                    .iter()
                    .filter(|it| error_code_and_text(it) == NO_SPACE)
                    .count();
                let stored = results.iter().flatten().count();
                assert!(
                    (17..=19).contains(&stored) && stored + refused == 60,
                    "{stored} {refused}"
                );
                assert!(used_bytes().await < QUOTA as f64 + 1_100.0);
                let root = cluster.client(0).with("token", &token);
                assert_eq!(error_code_and_text(&root.set("k", "").await), NO_SPACE);
            },
        );
    }
}

#[test]
fn value_that_a_put_stores_again_counts_towards_the_quota() {
    simulate_configured(
        1,
        |config| config.quota_bytes = QUOTA,
        |cluster| async move {
            let root = cluster.enable_auth().await;
            root.set("k", &"v".repeat(12_000)).await.unwrap();
            let put = pb::PutRequest {
                key: "k".into(),
                ignore_value: true,
                ..Default::default()
            };
            let result = root.kv().put(root.build_request(put)).await;
            assert_eq!(error_code_and_text(&result), NO_SPACE);
        },
    );
}

fn put_op(key: &str, value_bytes: Option<usize>) -> pb::RequestOp {
    let put = pb::PutRequest {
        key: key.to_owned().into(),
        value: vec![b'v'; value_bytes.unwrap_or(0)].into(),
        ignore_value: value_bytes.is_none(),
        ..Default::default()
    };
    pb::RequestOp {
        request: Some(TxnOp::RequestPut(put)),
    }
}

/// Sends the transactions at intervals that are shorter than a commit, and returns how many succeeded.
async fn send_in_order(client: &TestClient, txns: Vec<pb::TxnRequest>) -> usize {
    let calls = (1..).zip(txns).map(async |(number, txn)| {
        sleep(Duration::from_micros(200) * number).await;
        client.kv().txn(client.build_request(txn)).await
    });
    join_all(calls).await.iter().flatten().count()
}

fn txn_of(success: Vec<pb::RequestOp>) -> pb::TxnRequest {
    pb::TxnRequest {
        success,
        ..Default::default()
    }
}

#[test]
fn copies_of_values_that_are_not_yet_applied_count_towards_the_quota() {
    for seed in 1..=4 {
        simulate_configured(
            seed,
            |config| config.quota_bytes = QUOTA,
            |cluster| async move {
                let root = cluster.enable_auth().await;
                let puts = |bytes| ["a", "b", "c"].map(|key| put_op(key, bytes)).to_vec();
                let txns = vec![txn_of(puts(Some(5_000))), txn_of(puts(None))];
                assert_eq!(send_in_order(&root, txns).await, 1);
                assert!(used_bytes().await < QUOTA as f64);
            },
        );
    }
}

#[test]
fn copies_that_a_pending_grant_permits_count_towards_the_quota() {
    for seed in 1..=4 {
        simulate_configured(
            seed,
            |config| config.quota_bytes = QUOTA,
            |cluster| async move {
                let root = cluster.enable_auth().await;
                root.set("k", &"v".repeat(5_000)).await.unwrap();
                let mut auth = pb::auth_client::AuthClient::new(root.channel.clone());
                let user = pb::AuthUserAddRequest {
                    name: "a".into(),
                    password: "p".into(),
                    ..Default::default()
                };
                auth.user_add(root.build_request(user)).await.unwrap();
                let token = cluster.client(0).login("a", "p").await.unwrap();
                let grant = pb::AuthUserGrantRoleRequest {
                    user: "a".into(),
                    role: "root".into(),
                };
                let client = cluster.client(0).with("token", &token);
                let copies = send_in_order(&client, vec![txn_of(vec![put_op("k", None)]); 30]);
                let grant = auth.user_grant_role(root.build_request(grant));
                let (granted, stored) = futures_util::future::join(grant, copies).await;
                granted.unwrap();
                assert_eq!(stored, 2);
            },
        );
    }
}

#[test]
fn copies_that_are_never_made_leave_room_for_other_writes() {
    for seed in 1..=4 {
        simulate_configured(
            seed,
            |config| config.quota_bytes = QUOTA,
            |cluster| async move {
                let root = cluster.enable_auth().await;
                root.set("k", &"v".repeat(4_000)).await.unwrap();
                let token = cluster.client(0).login("root", "rootpw").await.unwrap();
                let writer = cluster.client(0).with("token", &token);
                writer.set("other", "").await.unwrap();
                let unused = pb::TxnRequest {
                    failure: vec![put_op("k", None)],
                    ..Default::default()
                };
                let other = async {
                    sleep(Duration::from_millis(150)).await;
                    let start = tokio::time::Instant::now();
                    writer.set("other", &"v".repeat(5_000)).await.unwrap();
                    start.elapsed()
                };
                let copies = send_in_order(&root, vec![unused; 200]);
                let (_, took) = futures_util::future::join(copies, other).await;
                assert!(took < Duration::from_millis(90), "{took:?}");
            },
        );
    }
}

#[test]
fn large_copy_gets_its_turn_among_small_writes() {
    for (seed, value_bytes) in [(1, Some(0)), (2, None)] {
        simulate_configured(
            seed,
            |config| config.quota_bytes = 10 * QUOTA,
            move |cluster| async move {
                let root = cluster.enable_auth().await;
                root.set("k", &"v".repeat(70_000)).await.unwrap();
                root.set("s", "v").await.unwrap();
                let start = tokio::time::Instant::now();
                let copy = async {
                    sleep(Duration::from_millis(30)).await;
                    assert_eq!(
                        send_in_order(&root, vec![txn_of(vec![put_op("k", None)])]).await,
                        1
                    );
                    start.elapsed()
                };
                let small = send_in_order(&root, vec![txn_of(vec![put_op("s", value_bytes)]); 900]);
                let (_, took) = futures_util::future::join(small, copy).await;
                assert!(took < start.elapsed() / 2, "{took:?}");
            },
        );
    }
}

#[test]
fn write_that_raft_drops_keeps_no_space() {
    simulate_configured(
        1,
        |config| config.quota_bytes = QUOTA,
        |cluster| async move {
            let root = cluster.enable_auth().await;
            let mut maintenance =
                pb::maintenance_client::MaintenanceClient::new(root.channel.clone());
            let status = maintenance
                .status(root.build_request(pb::StatusRequest {}))
                .await
                .unwrap()
                .into_inner();
            let members = pb::cluster_client::ClusterClient::new(root.channel.clone())
                .member_list(root.build_request(pb::MemberListRequest::default()))
                .await
                .unwrap()
                .into_inner()
                .members;
            let number = |member: &pb::Member| member.name[1..].parse::<usize>().unwrap();
            let leader = number(members.iter().find(|it| it.id == status.leader).unwrap());
            let target = members.iter().find(|it| it.id != status.leader).unwrap();
            let token = cluster.client(0).login("root", "rootpw").await.unwrap();
            let root = cluster.client(leader).with("token", &token);
            // Raft drops proposals during the transfer, which cannot succeed.
            cluster.isolate(number(target));
            let request = root.build_request(pb::MoveLeaderRequest {
                target_id: target.id,
            });
            let mut maintenance =
                pb::maintenance_client::MaintenanceClient::new(root.channel.clone());
            tokio::spawn(async move { maintenance.move_leader(request).await });
            sleep(Duration::from_millis(50)).await;
            root.set("k", &"v".repeat(8_000)).await.unwrap();
        },
    );
}

#[test]
fn leases_count_towards_the_quota_and_can_be_revoked_at_it() {
    simulate_configured(
        1,
        |config| config.quota_bytes = QUOTA,
        |cluster| async move {
            let root = cluster.enable_auth().await;
            let before = used_bytes().await;
            let leases = || LeaseClient::new(root.channel.clone());
            let grant = async |id| {
                leases()
                    .lease_grant(root.build_request(pb::LeaseGrantRequest { id, ttl: 600 }))
                    .await
            };
            let results = join_all((1..=400).map(grant)).await;
            let granted = Vec::from_iter(results.iter().flatten().map(|it| it.get_ref().id));
            let room = QUOTA as f64 - used_bytes().await;
            assert!((1.0..=128.0).contains(&room), "{room}");
            assert_eq!(error_code_and_text(&grant(999).await), NO_SPACE);
            cluster.client(1).login("root", "rootpw").await.unwrap();
            for id in granted {
                leases()
                    .lease_revoke(root.build_request(pb::LeaseRevokeRequest { id }))
                    .await
                    .unwrap();
            }
            assert!(used_bytes().await <= before);
        },
    );
}

impl TestClient {
    fn kv(&self) -> KvClient<gatehouse::platform::Channel> {
        KvClient::new(self.channel.clone())
    }

    /// Reads all keys `times` times in one transaction, after the operation `first`.
    async fn read_all(
        &self,
        times: usize,
        keys_only: bool,
        first: Option<TxnOp>,
    ) -> Result<(), Status> {
        let range = pb::RangeRequest {
            key: "a".into(),
            range_end: "z".into(),
            keys_only,
            ..Default::default()
        };
        let ops = first
            .into_iter()
            .chain(vec![TxnOp::RequestRange(range); times]);
        let success = ops.map(|op| pb::RequestOp { request: Some(op) }).collect();
        let txn = pb::TxnRequest {
            success,
            ..Default::default()
        };
        self.kv().txn(self.build_request(txn)).await.map(drop)
    }
}

/// With this divisor, one response may have 3.6 MB, which is more than a client's window, and all together 4.5 MB.
const DIVISOR: usize = 600;

const NO_MEMORY: Option<(i32, &str)> = Some((
    8,
    "etcdserver: the memory for responses (--response-memory-bytes) is in use; try again later, or read fewer keys",
));

#[test]
fn response_beyond_the_limit_is_refused_and_its_transaction_has_no_effect() {
    simulate(1, None, |cluster| async move {
        scale_limits(DIVISOR);
        let root = cluster.enable_auth().await;
        root.set(&"k".repeat(49_700), &"v".repeat(116_000))
            .await
            .unwrap();
        let put = |key: &'static str| {
            Some(TxnOp::RequestPut(pb::PutRequest {
                key: key.into(),
                ..Default::default()
            }))
        };
        let too_large = Some((
            8,
            "etcdserver: the response would exceed 2 GiB or the memory for responses (--response-memory-bytes); read fewer keys",
        ));
        for (times, keys_only, first, expected) in [
            (21, false, None, None),
            (22, false, None, too_large),
            (71, true, None, None),
            (72, true, None, too_large),
            (21, false, put("z1"), None),
            (22, false, put("z2"), too_large),
        ] {
            let result = root.read_all(times, keys_only, first).await;
            assert_eq!(error_code_and_text(&result), expected, "{times}");
        }
        let keys = pb::RangeRequest {
            key: "z".into(),
            range_end: "zz".into(),
            ..Default::default()
        };
        assert_eq!(
            root.kv()
                .range(root.build_request(keys))
                .await
                .unwrap()
                .get_ref()
                .count,
            1
        );
        // A caller without the permission learns nothing about the size.
        for first in [None, put("z3")] {
            let denied = cluster.client(0).read_all(99, false, first).await;
            assert_eq!(
                error_code_and_text(&denied),
                Some((3, "etcdserver: user name is empty"))
            );
        }
    });
}

#[test]
fn large_response_keeps_its_memory_until_its_client_has_read_it() {
    simulate(1, None, |cluster| async move {
        scale_limits(DIVISOR);
        let root = cluster.enable_auth().await;
        root.set("k", &"v".repeat(166_000)).await.unwrap();
        // This client takes only the headers of its response.
        let range = pb::RequestOp {
            request: Some(TxnOp::RequestRange(pb::RangeRequest {
                key: "k".into(),
                ..Default::default()
            })),
        };
        let txn = pb::TxnRequest {
            success: vec![range; 21],
            ..Default::default()
        };
        let mut grpc = tonic::client::Grpc::new(root.channel.clone());
        grpc.ready().await.unwrap();
        let (path, codec) = (
            "/etcdserverpb.KV/Txn".parse().unwrap(),
            tonic_prost::ProstCodec::<_, pb::TxnResponse>::default(),
        );
        let mut unread = grpc
            .server_streaming(root.build_request(txn), path, codec)
            .await
            .unwrap();
        sleep(Duration::from_secs(1)).await;
        let token = cluster.client(0).login("root", "rootpw").await.unwrap();
        let other = cluster.client(0).with("token", &token);
        let refused = other.read_all(10, false, None).await;
        assert_eq!(error_code_and_text(&refused), NO_MEMORY);
        assert_eq!(
            unread
                .get_mut()
                .message()
                .await
                .unwrap()
                .unwrap()
                .responses
                .len(),
            21
        );
        sleep(Duration::from_secs(1)).await;
        other.read_all(21, false, None).await.unwrap();
    });
}

#[test]
fn transaction_that_reads_its_own_put_needs_memory_for_its_response() {
    simulate(1, None, |cluster| async move {
        scale_limits(DIVISOR);
        let root = cluster.enable_auth().await;
        let txn = |key: &'static str| {
            let range = pb::RequestOp {
                request: Some(TxnOp::RequestRange(pb::RangeRequest {
                    key: key.into(),
                    ..Default::default()
                })),
            };
            root.build_request(txn_of(
                [vec![put_op(key, Some(88_000))], vec![range; 40]].concat(),
            ))
        };
        let mut grpc = tonic::client::Grpc::new(root.channel.clone());
        grpc.ready().await.unwrap();
        let codec = tonic_prost::ProstCodec::<_, pb::TxnResponse>::default();
        let path = "/etcdserverpb.KV/Txn".parse().unwrap();
        let _unread = grpc.server_streaming(txn("a"), path, codec).await.unwrap();
        let mut other = KvClient::new(cluster.client(0).channel);
        let refused = other.txn(txn("b")).await.map(drop).unwrap_err();
        assert!(refused.message().contains("was applied"), "{refused}");
    });
}

#[test]
fn json_responses_and_lists_share_the_memory_for_responses() {
    simulate(1, None, |cluster| async move {
        // JSON counts four times.
        scale_limits(DIVISOR / 3);
        let root = cluster.enable_auth().await;
        root.set("k", &"v".repeat(135_000)).await.unwrap();
        for letter in 'a'..='g' {
            let name = letter.to_string().repeat(100_000);
            let add = root.build_request(pb::AuthRoleAddRequest { name });
            root.auth().role_add(add).await.unwrap();
        }
        let token = cluster.client(0).login("root", "rootpw").await.unwrap();
        let other = cluster.client(0).with("token", &token);
        let list = async || {
            let request = other.build_request(pb::AuthRoleListRequest {});
            other.auth().role_list(request).await.map(drop)
        };
        list().await.unwrap();
        let reads = [r#"{"request_range":{"key":"aw=="}}"#; 21].join(",");
        let request = http::Request::post("/v3/kv/txn")
            .header("authorization", &token)
            .body(tonic::body::Body::new(format!(
                r#"{{"success":[{reads}]}}"#
            )));
        let unread = root.channel.clone().oneshot(request.unwrap()).await;
        assert_eq!(unread.as_ref().unwrap().status(), 200);
        sleep(Duration::from_secs(1)).await;
        assert_eq!(error_code_and_text(&list().await), NO_MEMORY);
        drop(unread);
        sleep(Duration::from_secs(1)).await;
        list().await.unwrap();
    });
}
