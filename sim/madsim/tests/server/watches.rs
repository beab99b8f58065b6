//! Tests of watches: the events that they deliver and the conditions that end them.

use super::health::metric;
use super::test_cluster::{TestClient, TestCluster, error_code_and_text, simulate};
use gatehouse::pb::authpb::{Permission, permission};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::pb::mvccpb::event::EventType;
use pb::kv_client::KvClient;
use pb::watch_client::WatchClient;
use pb::watch_request::RequestUnion;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;

const DENIED: &str = "rpc error: code = PermissionDenied desc = etcdserver: permission denied";

struct WatchStreamClient {
    messages: mpsc::Sender<pb::WatchRequest>,
    responses: tonic::Streaming<pb::WatchResponse>,
}

impl WatchStreamClient {
    async fn open(client: &TestClient) -> WatchStreamClient {
        let (messages, receiver) = mpsc::channel(8);
        let request = client.build_request(ReceiverStream::new(receiver));
        let mut watch = WatchClient::new(client.channel.clone());
        let responses = watch.watch(request).await.unwrap().into_inner();
        WatchStreamClient {
            messages,
            responses,
        }
    }

    /// Opens a stream as `root` at member 0. Its unread responses do not block the test's other calls.
    async fn on_new_connection(cluster: &TestCluster) -> WatchStreamClient {
        let client = cluster.client(0);
        let token = client.login("root", "rootpw").await.unwrap();
        WatchStreamClient::open(&client.with("token", &token)).await
    }

    async fn send(&self, union: RequestUnion) {
        let request_union = Some(union);
        let message = pb::WatchRequest { request_union };
        self.messages.send(message).await.unwrap();
    }

    async fn create(&mut self, create: pb::WatchCreateRequest) -> pb::WatchResponse {
        self.send(RequestUnion::CreateRequest(create)).await;
        let response = self.next().await;
        assert!(response.created, "{response:?}");
        response
    }

    async fn next(&mut self) -> pb::WatchResponse {
        let response = timeout(Duration::from_secs(5), self.responses.message()).await;
        response
            .expect("a watch response arrives within 5 seconds")
            .unwrap()
            .unwrap()
    }

    /// Returns the next `count` watch events as strings. A put is formatted as `key=value`, and a delete as `-key`. If
    /// the event includes the key's previous value, a slash and that value are appended, as in `key=new/old`.
    async fn changes(&mut self, count: usize) -> Vec<String> {
        let mut changes = Vec::new();
        while changes.len() < count {
            let response = self.next().await;
            assert!(!response.events.is_empty(), "{response:?}");
            let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
            for event in response.events {
                let kv = event.kv.unwrap();
                let mut change = match EventType::try_from(event.r#type).unwrap() {
                    EventType::Put => format!("{}={}", text(&kv.key), text(&kv.value)),
                    EventType::Delete => format!("-{}", text(&kv.key)),
                };
                if let Some(before) = event.prev_kv {
                    change += &format!("/{}", text(&before.value));
                }
                changes.push(change);
            }
        }
        changes
    }

    /// Asserts that no response arrives for two seconds.
    async fn assert_no_response(&mut self) {
        let response = timeout(Duration::from_secs(2), self.responses.message()).await;
        assert!(response.is_err(), "{response:?}");
    }
}

fn prefix(key: &'static str, end: &'static str) -> pb::WatchCreateRequest {
    pb::WatchCreateRequest {
        key: key.into(),
        range_end: end.into(),
        prev_kv: true,
        ..Default::default()
    }
}

async fn delete(client: &TestClient, key: &'static str) {
    let request = pb::DeleteRangeRequest {
        key: key.into(),
        ..Default::default()
    };
    let mut kv = KvClient::new(client.channel.clone());
    kv.delete_range(client.build_request(request))
        .await
        .unwrap();
}

#[test]
fn watch_keeps_delivering_after_client_half_closes_stream() {
    simulate(6, None, |cluster: TestCluster| async move {
        let root = cluster.enable_auth().await;
        let mut watcher = WatchStreamClient::open(&root).await;
        watcher.create(prefix("k", "l")).await;
        // Half-close the stream.
        watcher.messages = mpsc::channel(1).0;
        for value in ["1", "2"] {
            root.set("k", value).await.unwrap();
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        assert_eq!(watcher.changes(2).await, ["k=1", "k=2/1"]);
        // A half-closed stream without watches ends, because it can never get a response.
        let mut idle = WatchStreamClient::open(&root).await;
        idle.messages = mpsc::channel(1).0;
        let end = timeout(Duration::from_secs(1), idle.responses.message()).await;
        assert!(end.unwrap().unwrap().is_none());
    });
}

#[test]
fn watch_from_a_past_revision_delivers_every_event_once_in_order() {
    simulate(1, None, |cluster: TestCluster| async move {
        let root = cluster.enable_auth().await;
        let mut watcher = WatchStreamClient::open(&root).await;
        let live = watcher.create(prefix("k", "l")).await;
        let start = live.header.unwrap().revision + 1;
        for value in ["1", "2"] {
            root.set("k1", value).await.unwrap();
            root.set("other", value).await.unwrap();
        }
        delete(&root, "k1").await;
        let expected = ["k1=1", "k1=2/1", "-k1/2"];
        assert_eq!(watcher.changes(3).await, expected);
        // A second watch on the same stream replays past events and then continues with live ones.
        let past = pb::WatchCreateRequest {
            start_revision: start,
            ..prefix("k", "l")
        };
        assert_eq!(watcher.create(past).await.watch_id, 1);
        assert_eq!(watcher.changes(3).await, expected);
        root.set("k2", "3").await.unwrap();
        assert_eq!(watcher.changes(2).await, ["k2=3", "k2=3"]);
        watcher
            .send(RequestUnion::ProgressRequest(pb::WatchProgressRequest {}))
            .await;
        let progress = watcher.next().await;
        let revision = progress.header.unwrap().revision;
        assert_eq!((progress.watch_id, revision), (-1, start + 5));
        let cancel = pb::WatchCancelRequest { watch_id: 0 };
        watcher.send(RequestUnion::CancelRequest(cancel)).await;
        let cancelled = watcher.next().await;
        assert!(cancelled.canceled && cancelled.cancel_reason.is_empty());
        root.set("k2", "4").await.unwrap();
        assert_eq!(watcher.changes(1).await, ["k2=4/3"]);
        watcher.assert_no_response().await;
    });
}

/// Creates the user `bob`, who may read the keys in the range `["k", "l")`. Returns a client that is logged in as
/// `bob`.
async fn add_reader_bob(cluster: &TestCluster, root: &TestClient) -> TestClient {
    let add = pb::AuthUserAddRequest {
        name: "bob".to_owned(),
        password: "bobpw".to_owned(),
        ..Default::default()
    };
    root.auth().user_add(root.build_request(add)).await.unwrap();
    let role = pb::AuthRoleAddRequest {
        name: "reader".to_owned(),
    };
    root.auth()
        .role_add(root.build_request(role))
        .await
        .unwrap();
    let grant = pb::AuthRoleGrantPermissionRequest {
        name: "reader".to_owned(),
        perm: Some(Permission {
            perm_type: permission::Type::Read.into(),
            key: "k".into(),
            range_end: "l".into(),
        }),
    };
    let mut auth = root.auth();
    auth.role_grant_permission(root.build_request(grant))
        .await
        .unwrap();
    let grant_role = pb::AuthUserGrantRoleRequest {
        user: "bob".to_owned(),
        role: "reader".to_owned(),
    };
    auth.user_grant_role(root.build_request(grant_role))
        .await
        .unwrap();
    let token = cluster.client(1).login("bob", "bobpw").await.unwrap();
    cluster.client(1).with("token", &token)
}

#[test]
fn denying_one_watch_does_not_affect_others_on_the_same_stream() {
    simulate(2, None, |cluster: TestCluster| async move {
        let root = cluster.enable_auth().await;
        let bob = add_reader_bob(&cluster, &root).await;
        let mut watcher = WatchStreamClient::open(&bob).await;
        assert_eq!(watcher.create(prefix("k1", "")).await.watch_id, 0);
        // Ranges that reach outside the permitted one are denied. That includes an open-ended range, which covers more
        // than its first key.
        for (key, end) in [("k", "m"), ("k", "\0"), ("x", ""), ("", "")] {
            let denied = watcher.create(prefix(key, end)).await;
            assert_eq!((denied.watch_id, denied.canceled), (-1, true));
            assert_eq!(denied.cancel_reason, DENIED);
        }
        root.set("k1", "1").await.unwrap();
        assert_eq!(watcher.changes(1).await, ["k1=1"]);
    });
}

#[test]
fn watch_is_cancelled_when_its_user_loses_access() {
    simulate(3, None, |cluster: TestCluster| async move {
        let root = cluster.enable_auth().await;
        let bob = add_reader_bob(&cluster, &root).await;
        let mut bob_watcher = WatchStreamClient::open(&bob).await;
        bob_watcher.create(prefix("k", "l")).await;
        let mut root_watcher = WatchStreamClient::open(&root).await;
        root_watcher.create(prefix("k", "l")).await;
        root.set("k1", "1").await.unwrap();
        let revoke = pb::AuthUserRevokeRoleRequest {
            name: "bob".to_owned(),
            role: "reader".to_owned(),
        };
        let mut auth = root.auth();
        auth.user_revoke_role(root.build_request(revoke))
            .await
            .unwrap();
        root.set("k1", "2").await.unwrap();
        assert_eq!(bob_watcher.changes(1).await, ["k1=1"]);
        let ended = bob_watcher.next().await;
        assert!(ended.canceled && !ended.created);
        assert_eq!(ended.cancel_reason, DENIED);
        bob_watcher.assert_no_response().await;
        assert_eq!(root_watcher.changes(2).await, ["k1=1", "k1=2/1"]);
        // A password change ends the streams that were opened with the old password.
        let token = cluster.client(2).login("alice", "alicepw").await.unwrap();
        let mut alice_watcher =
            WatchStreamClient::open(&cluster.client(2).with("token", &token)).await;
        alice_watcher.create(prefix("k", "l")).await;
        root.change_password("alice", "new").await.unwrap();
        // Without this notification, the client would resume the watch with the last put.
        let progress = alice_watcher.next().await;
        assert!(progress.events.is_empty() && !progress.canceled);
        let text =
            "etcdserver: the watch's token is no longer valid; open it again with a new token";
        let end = alice_watcher.responses.message().await;
        assert_eq!(error_code_and_text(&end), Some((14, text)));
        // A deleted user gets a permission error, because logging in again would not help.
        let token = cluster.client(2).login("alice", "new").await.unwrap();
        let mut alice_watcher =
            WatchStreamClient::open(&cluster.client(2).with("token", &token)).await;
        alice_watcher.create(prefix("k", "l")).await;
        let delete = pb::AuthUserDeleteRequest {
            name: "alice".to_owned(),
        };
        auth.user_delete(root.build_request(delete)).await.unwrap();
        assert_eq!(alice_watcher.next().await.cancel_reason, DENIED);
    });
}

#[test]
fn watch_that_resumes_with_a_token_that_was_just_invalidated_fails_its_stream_once() {
    simulate(1, None, |cluster: TestCluster| async move {
        let root = cluster.enable_auth().await;
        let [first, second] = [
            cluster.client(0).login("root", "rootpw").await.unwrap(),
            cluster.client(0).login("root", "rootpw").await.unwrap(),
        ];
        root.change_password("root", "rootpw").await.unwrap();
        // This member has applied the change when it answers.
        cluster.client(0).login("root", "rootpw").await.unwrap();
        let resume = async |token: &str| {
            let mut stream = WatchStreamClient::open(&cluster.client(0).with("token", token)).await;
            stream
                .send(RequestUnion::CreateRequest(pb::WatchCreateRequest {
                    start_revision: 1,
                    ..prefix("k", "")
                }))
                .await;
            let response = stream.responses.message().await;
            response
                .map(|it| it.unwrap().canceled)
                .map_err(|it| it.code())
        };
        assert_eq!(resume(&first).await, Err(tonic::Code::Unavailable));
        assert_eq!(resume(&first).await, Ok(true));
        tokio::time::sleep(Duration::from_secs(10)).await;
        assert_eq!(resume(&second).await, Ok(true));
    });
}

#[test]
fn invalid_watch_request_gets_the_same_cancel_reason_as_in_etcd() {
    simulate(4, None, |cluster: TestCluster| async move {
        let root = cluster.enable_auth().await;
        let anonymous = cluster.client(0);
        let invalid_token = anonymous.with("token", "neverissued.1");
        let from = |start_revision| pb::WatchCreateRequest {
            start_revision,
            ..prefix("k", "")
        };
        let rows = [
            (
                &anonymous,
                from(0),
                "rpc error: code = InvalidArgument desc = etcdserver: user name is empty",
            ),
            (
                &invalid_token,
                from(0),
                "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token",
            ),
            // A negative start revision is rejected before the caller is checked.
            (
                &anonymous,
                from(-1),
                "etcdserver: mvcc: required revision has been compacted",
            ),
            (&root, prefix("l", "k"), "mvcc: watcher range is empty"),
        ];
        for (client, create, reason) in rows {
            let rejected = WatchStreamClient::open(client).await.create(create).await;
            assert_eq!((rejected.watch_id, rejected.canceled), (-1, true));
            assert_eq!(rejected.cancel_reason, reason);
        }
    });
}

/// Tests the server behaviour that the Go client's `clientv3.WithRequireLeader` relies on.
#[test]
fn requests_with_require_leader_fail_when_the_member_has_no_leader() {
    simulate(1, None, |cluster| async move {
        cluster.enable_auth().await;
        let token = cluster.client(2).login("root", "rootpw").await.unwrap();
        let plain = cluster.client(2).with("token", &token);
        let requires_leader = plain.clone().and("hasleader", "true");
        plain.get("foo", true).await.unwrap();
        requires_leader.get("foo", true).await.unwrap();
        let mut plain_watcher = WatchStreamClient::open(&plain).await;
        let mut watcher = WatchStreamClient::open(&requires_leader).await;
        for watcher in [&mut plain_watcher, &mut watcher] {
            watcher.create(prefix("foo", "")).await;
        }
        cluster.isolate(2);
        let ended = timeout(Duration::from_secs(10), watcher.responses.message()).await;
        let no_leader = Some((14, "etcdserver: no leader"));
        assert_eq!(
            error_code_and_text(&ended.expect("the stream ends within 10 seconds")),
            no_leader
        );
        plain_watcher.assert_no_response().await;
        // Clients that do not require a leader can still read the member's status.
        let mut maintenance = pb::maintenance_client::MaintenanceClient::new(plain.channel.clone());
        for (client, expected) in [(&plain, None), (&requires_leader, no_leader)] {
            let status = maintenance.status(client.build_request(pb::StatusRequest {}));
            assert_eq!(error_code_and_text(&status.await), expected);
        }
        let mut watch = WatchClient::new(requires_leader.channel.clone());
        let messages = tokio_stream::pending::<pb::WatchRequest>();
        let rejected = watch.watch(requires_leader.build_request(messages)).await;
        assert_eq!(error_code_and_text(&rejected), no_leader);
        cluster.heal(2);
        plain_watcher.assert_no_response().await;
        requires_leader.get("foo", false).await.unwrap();
    });
}

#[test]
fn unread_stream_queues_few_events_and_loses_none() {
    simulate(1, None, |cluster| async move {
        let root = cluster.enable_auth().await;
        let mut stream = WatchStreamClient::open(&root).await;
        for _ in 0..100 {
            let create = pb::WatchCreateRequest {
                prev_kv: false,
                ..prefix("k", "l")
            };
            stream.create(create).await;
        }
        // The events of one put fill the buffers between the member and the client.
        for _ in 0..2 {
            root.set("k", &"v".repeat(100_000)).await.unwrap();
        }
        let queued = metric(0, "etcd_debugging_mvcc_pending_events_total").await;
        // Each watch holds at most the one event that they all share.
        assert!(queued <= 100.0, "{queued}");
        assert_eq!(stream.changes(200).await.len(), 200);
        stream.assert_no_response().await;
    });
}

#[test]
fn unread_stream_holds_a_bounded_amount_of_previous_values() {
    simulate(1, None, |cluster: TestCluster| async move {
        let root = cluster.enable_auth().await;
        let mut watcher = WatchStreamClient::on_new_connection(&cluster).await;
        let keys: Vec<String> = (0..100).map(|key| format!("k{key}")).collect();
        let value = "v".repeat(100 << 10);
        for key in &keys {
            root.set(key, &value).await.unwrap();
        }
        let start_revision = watcher
            .create(prefix("x", "y"))
            .await
            .header
            .unwrap()
            .revision
            + 1;
        for key in &keys {
            root.set(key, "").await.unwrap();
        }
        watcher
            .create(pb::WatchCreateRequest {
                start_revision,
                ..prefix("k", "l")
            })
            .await;
        tokio::time::sleep(Duration::from_secs(1)).await;
        // The connection buffers some responses.
        let prepared = metric(0, "etcd_debugging_mvcc_events_total").await;
        assert!(prepared < 50.0, "{prepared}");
        let expected = keys.iter().map(|key| format!("{key}=/{value}"));
        assert!(watcher.changes(keys.len()).await.into_iter().eq(expected));
    });
}

#[test]
fn busy_watch_does_not_starve_the_others_of_its_stream() {
    simulate(1, None, |cluster: TestCluster| async move {
        gatehouse::tuning::set("watch_stream_bytes", 4 << 20);
        gatehouse::tuning::set("watch_member_bytes", 128 << 20);
        gatehouse::tuning::set("watch_queue_changes", 1_024);
        let root = cluster.enable_auth().await;
        let mut watcher = WatchStreamClient::on_new_connection(&cluster).await;
        let busy = pb::WatchCreateRequest {
            prev_kv: false,
            ..prefix("a", "b")
        };
        watcher.create(busy).await;
        watcher.create(prefix("b", "c")).await;
        // Fill the connection's buffers, so that the stream sends a response only when the client has read one.
        let value = "v".repeat(100 << 10);
        while metric(0, "etcd_debugging_mvcc_pending_events_total").await == 0.0 {
            root.set("a", &value).await.unwrap();
        }
        root.set("b", "live").await.unwrap();
        let past = pb::WatchCreateRequest {
            start_revision: 1,
            ..prefix("f", "g")
        };
        watcher.send(RequestUnion::CreateRequest(past)).await;
        let mut served = BTreeSet::new();
        for _ in 0..150 {
            let response = watcher.next().await;
            served.extend(response.events.first().map(|_| response.watch_id));
            for _ in 0..response.events.len().max(1) {
                root.set("a", &value).await.unwrap();
            }
        }
        assert_eq!(served, BTreeSet::from([0, 1, 2]));
    });
}

#[test]
fn anonymous_watch_stream_ends_after_its_earlier_events_when_auth_is_enabled() {
    simulate(9, None, |cluster: TestCluster| async move {
        let anonymous = cluster.client(0);
        anonymous.set("k", "before").await.unwrap();
        let mut watcher = WatchStreamClient::open(&anonymous).await;
        watcher.create(prefix("k", "l")).await;
        watcher.create(prefix("quiet", "")).await;
        anonymous.set("k", "open").await.unwrap();
        let root = cluster.enable_auth().await;
        root.set("k", "secret").await.unwrap();
        assert_eq!(watcher.changes(1).await, ["k=open/before"]);
        let text = "etcdserver: authentication was enabled; log in and open the watch again";
        let end = watcher.responses.message().await;
        assert_eq!(error_code_and_text(&end), Some((14, text)));
    });
}

#[test]
fn member_that_is_cut_off_stops_sending_events_from_before_the_watch() {
    simulate(1, None, |cluster: TestCluster| async move {
        let root = cluster.enable_auth().await;
        for _ in 0..200 {
            root.set("k", &"v".repeat(100 << 10)).await.unwrap();
        }
        let mut watcher = WatchStreamClient::on_new_connection(&cluster).await;
        let past = pb::WatchCreateRequest {
            start_revision: 1,
            ..prefix("k", "l")
        };
        watcher.create(past).await;
        cluster.isolate(0);
        tokio::time::sleep(Duration::from_secs(2)).await;
        let mut events = 0;
        let error = loop {
            match watcher.responses.message().await {
                Ok(response) => events += response.unwrap().events.len(),
                Err(error) => break error,
            }
            // The connection buffers some responses.
            assert!(events < 100, "{events}");
        };
        assert_eq!(error.code(), tonic::Code::Unavailable);
    });
}
