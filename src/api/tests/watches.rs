//! Tests of watches: the events that they deliver and the conditions that end them.

use super::world::{Client, World, refusal, simulate};
use crate::pb::authpb::{Permission, permission};
use crate::pb::etcdserverpb as pb;
use crate::pb::mvccpb::event::EventType;
use pb::kv_client::KvClient;
use pb::watch_client::WatchClient;
use pb::watch_request::RequestUnion;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;

const DENIED: &str = "rpc error: code = PermissionDenied desc = etcdserver: permission denied";

/// Client side of one watch stream.
struct Watcher {
    messages: mpsc::Sender<pb::WatchRequest>,
    answers: tonic::Streaming<pb::WatchResponse>,
}

impl Watcher {
    async fn open(client: &Client) -> Watcher {
        let (messages, taken) = mpsc::channel(8);
        let request = client.signed(ReceiverStream::new(taken));
        let mut watch = WatchClient::new(client.channel.clone());
        let answers = watch.watch(request).await.unwrap().into_inner();
        Watcher { messages, answers }
    }

    async fn send(&self, union: RequestUnion) {
        let request_union = Some(union);
        let message = pb::WatchRequest { request_union };
        self.messages.send(message).await.unwrap();
    }

    async fn create(&mut self, create: pb::WatchCreateRequest) -> pb::WatchResponse {
        self.send(RequestUnion::CreateRequest(create)).await;
        let answer = self.next().await;
        assert!(answer.created, "{answer:?}");
        answer
    }

    async fn next(&mut self) -> pb::WatchResponse {
        let answer = timeout(Duration::from_secs(5), self.answers.message()).await;
        answer.expect("an answer in time").unwrap().unwrap()
    }

    /// Returns the next `count` events, as `key=value` for a put and `-key` for a delete. A previous value is appended
    /// after a slash.
    async fn changes(&mut self, count: usize) -> Vec<String> {
        let mut changes = Vec::new();
        while changes.len() < count {
            let answer = self.next().await;
            assert!(!answer.events.is_empty(), "{answer:?}");
            let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
            for event in answer.events {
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
    async fn is_quiet(&mut self) {
        let answer = timeout(Duration::from_secs(2), self.answers.message()).await;
        assert!(answer.is_err(), "{answer:?}");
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

async fn delete(client: &Client, key: &'static str) {
    let request = pb::DeleteRangeRequest {
        key: key.into(),
        ..Default::default()
    };
    let mut kv = KvClient::new(client.channel.clone());
    kv.delete_range(client.signed(request)).await.unwrap();
}

#[test]
fn who_has_nothing_more_to_ask_still_listens() {
    simulate(6, None, |world: World| async move {
        let root = world.guard().await;
        let mut watcher = Watcher::open(&root).await;
        watcher.create(prefix("k", "l")).await;
        // Half-close the stream.
        watcher.messages = mpsc::channel(1).0;
        for value in ["1", "2"] {
            root.set("k", value).await.unwrap();
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
        assert_eq!(watcher.changes(2).await, ["k=1", "k=2/1"]);
        // A half-closed stream without watches ends, because it can never get a response.
        let mut idle = Watcher::open(&root).await;
        idle.messages = mpsc::channel(1).0;
        let end = timeout(Duration::from_secs(1), idle.answers.message()).await;
        assert!(end.unwrap().unwrap().is_none());
    });
}

#[test]
fn a_watch_tells_every_change_once_and_in_order_from_the_past_on() {
    simulate(1, None, |world: World| async move {
        let root = world.guard().await;
        let mut watcher = Watcher::open(&root).await;
        let live = watcher.create(prefix("k", "l")).await;
        let start = live.header.unwrap().revision + 1;
        for value in ["1", "2"] {
            root.set("k1", value).await.unwrap();
            root.set("other", value).await.unwrap();
        }
        delete(&root, "k1").await;
        let told = ["k1=1", "k1=2/1", "-k1/2"];
        assert_eq!(watcher.changes(3).await, told);
        // A second watch on the same stream replays past events and then continues with live ones.
        let past = pb::WatchCreateRequest {
            start_revision: start,
            ..prefix("k", "l")
        };
        assert_eq!(watcher.create(past).await.watch_id, 1);
        assert_eq!(watcher.changes(3).await, told);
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
        watcher.is_quiet().await;
    });
}

/// Creates the user `bob` with read permission on the range from `k` to `l`, and returns a logged-in client.
async fn admit_bob(world: &World, root: &Client) -> Client {
    let add = pb::AuthUserAddRequest {
        name: "bob".to_owned(),
        password: "bobpw".to_owned(),
        ..Default::default()
    };
    root.auth().user_add(root.signed(add)).await.unwrap();
    let role = pb::AuthRoleAddRequest {
        name: "reader".to_owned(),
    };
    root.auth().role_add(root.signed(role)).await.unwrap();
    let grant = pb::AuthRoleGrantPermissionRequest {
        name: "reader".to_owned(),
        perm: Some(Permission {
            perm_type: permission::Type::Read.into(),
            key: "k".into(),
            range_end: "l".into(),
        }),
    };
    let mut auth = root.auth();
    auth.role_grant_permission(root.signed(grant))
        .await
        .unwrap();
    let give = pb::AuthUserGrantRoleRequest {
        user: "bob".to_owned(),
        role: "reader".to_owned(),
    };
    auth.user_grant_role(root.signed(give)).await.unwrap();
    let token = world.client(1).login("bob", "bobpw").await.unwrap();
    world.client(1).with("token", &token)
}

#[test]
fn a_denied_watch_leaves_the_others_of_its_stream_alone() {
    simulate(2, None, |world: World| async move {
        let root = world.guard().await;
        let bob = admit_bob(&world, &root).await;
        let mut watcher = Watcher::open(&bob).await;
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
fn a_right_that_is_taken_away_ends_the_watch_there_and_only_that() {
    simulate(3, None, |world: World| async move {
        let root = world.guard().await;
        let bob = admit_bob(&world, &root).await;
        let mut of_bob = Watcher::open(&bob).await;
        of_bob.create(prefix("k", "l")).await;
        let mut of_root = Watcher::open(&root).await;
        of_root.create(prefix("k", "l")).await;
        root.set("k1", "1").await.unwrap();
        let revoke = pb::AuthUserRevokeRoleRequest {
            name: "bob".to_owned(),
            role: "reader".to_owned(),
        };
        let mut auth = root.auth();
        auth.user_revoke_role(root.signed(revoke)).await.unwrap();
        root.set("k1", "2").await.unwrap();
        assert_eq!(of_bob.changes(1).await, ["k1=1"]);
        let ended = of_bob.next().await;
        assert!(ended.canceled && !ended.created);
        assert_eq!(ended.cancel_reason, DENIED);
        of_bob.is_quiet().await;
        assert_eq!(of_root.changes(2).await, ["k1=1", "k1=2/1"]);
        // A password change cancels the watches that were opened with the old password.
        let token = world.client(2).login("alice", "alicepw").await.unwrap();
        let mut of_alice = Watcher::open(&world.client(2).with("token", &token)).await;
        of_alice.create(prefix("k", "l")).await;
        root.change_password("alice", "new").await.unwrap();
        let ended = of_alice.next().await;
        assert_eq!(
            ended.cancel_reason,
            "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token"
        );
        // A deleted user gets a permission error, because logging in again would not help.
        let token = world.client(2).login("alice", "new").await.unwrap();
        let mut of_alice = Watcher::open(&world.client(2).with("token", &token)).await;
        of_alice.create(prefix("k", "l")).await;
        let delete = pb::AuthUserDeleteRequest {
            name: "alice".to_owned(),
        };
        auth.user_delete(root.signed(delete)).await.unwrap();
        assert_eq!(of_alice.next().await.cancel_reason, DENIED);
    });
}

#[test]
fn a_watch_is_refused_in_etcds_words() {
    simulate(4, None, |world: World| async move {
        let root = world.guard().await;
        let nobody = world.client(0);
        let stranger = nobody.with("token", "neverissued.1");
        let from = |start_revision| pb::WatchCreateRequest {
            start_revision,
            ..prefix("k", "")
        };
        let rows = [
            (
                &nobody,
                from(0),
                "rpc error: code = InvalidArgument desc = etcdserver: user name is empty",
            ),
            (
                &stranger,
                from(0),
                "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token",
            ),
            // A negative start revision is rejected before the caller is checked.
            (
                &nobody,
                from(-1),
                "etcdserver: mvcc: required revision has been compacted",
            ),
            (&root, prefix("l", "k"), "mvcc: watcher range is empty"),
        ];
        for (client, create, reason) in rows {
            let refused = Watcher::open(client).await.create(create).await;
            assert_eq!((refused.watch_id, refused.canceled), (-1, true));
            assert_eq!(refused.cancel_reason, reason);
        }
    });
}

/// Covers the behaviour that `clientv3.WithRequireLeader` relies on.
#[test]
fn whoever_needs_a_leader_gets_nothing_from_a_member_without_one() {
    simulate(1, None, |world| async move {
        world.guard().await;
        let token = world.client(2).login("root", "rootpw").await.unwrap();
        let plain = world.client(2).with("token", &token);
        let led = plain.clone().and("hasleader", "true");
        plain.get("foo", true).await.unwrap();
        led.get("foo", true).await.unwrap();
        let mut patient = Watcher::open(&plain).await;
        let mut watcher = Watcher::open(&led).await;
        for watcher in [&mut patient, &mut watcher] {
            watcher.create(prefix("foo", "")).await;
        }
        world.isolate(2);
        let ended = timeout(Duration::from_secs(10), watcher.answers.message()).await;
        let no_leader = Some((14, "etcdserver: no leader"));
        assert_eq!(refusal(&ended.expect("it ends in time")), no_leader);
        patient.is_quiet().await;
        // Clients that do not require a leader can still read the member's local state.
        plain.get("foo", true).await.unwrap();
        assert_eq!(refusal(&led.get("foo", true).await), no_leader);
        let mut watch = WatchClient::new(led.channel.clone());
        let messages = tokio_stream::pending::<pb::WatchRequest>();
        let refused = watch.watch(led.signed(messages)).await;
        assert_eq!(refusal(&refused), no_leader);
        world.heal(2);
        patient.is_quiet().await;
        led.get("foo", false).await.unwrap();
    });
}
