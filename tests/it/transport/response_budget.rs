//! Tests that every kind of response stays within `--response-memory-bytes`, and that a log entry's loads are limited.

use super::client_limits::txn_of;
use crate::client::{GrpcTestClient, block_on, grpc_error};
use crate::etcdctl::EtcdctlRunner;
use crate::harness::{GatehouseCluster, eventually};
use crate::transport::http::client::http_request;
use futures_util::future::join_all;
use gatehouse::pb::etcdserverpb as pb;
use pb::request_op::Request as TxnOp;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::{Duration, Instant};

const MB: usize = 1_000_000;
const RESOURCE_EXHAUSTED: i32 = 8;
const BUDGET: &str = "--response-memory-bytes=67108864";

/// Starts a member whose keys `k00`, `k01` and so on have a value of 1 MB each.
fn member_with(keys: usize, flags: &[&str]) -> GatehouseCluster {
    let cluster = GatehouseCluster::start(1, flags);
    let client = GrpcTestClient::anonymous(&cluster.addresses());
    for key in 0..keys {
        block_on(client.set(&format!("k{key:02}"), &"v".repeat(MB))).unwrap();
    }
    cluster
}

fn all_keys() -> pb::RangeRequest {
    pb::RangeRequest {
        key: "k".into(),
        range_end: "l".into(),
        ..Default::default()
    }
}

fn watch_all(fragment: bool) -> Vec<pb::WatchCreateRequest> {
    vec![pb::WatchCreateRequest {
        key: "k".into(),
        range_end: "l".into(),
        prev_kv: true,
        fragment,
        ..Default::default()
    }]
}

fn assert_refused<T>(result: Result<T, tonic::Status>, limit: &str) {
    let (code, text) = grpc_error(result).expect("the call is refused");
    assert!(code == RESOURCE_EXHAUSTED && text.contains(limit), "{text}");
}

/// Sends an HTTP/1.1 request, and returns the connection with the response's status. The rest stays unread.
fn unread(address: &str, target: &str, body: &str) -> (TcpStream, String) {
    let mut stream = TcpStream::connect(address).unwrap();
    let length = body.len();
    let head =
        format!("{target} HTTP/1.1\r\nHost: m\r\nConnection: close\r\nContent-Length: {length}");
    write!(stream, "{head}\r\n\r\n{body}").unwrap();
    let mut status = [0; 12];
    stream.read_exact(&mut status).unwrap();
    (stream, String::from_utf8_lossy(&status[9..]).into_owned())
}

#[test]
fn response_takes_its_size_once_and_is_refused_beyond_the_budget() {
    let cluster = member_with(20, &["--response-memory-bytes=268435456"]);
    let (member, client) = (
        &cluster.members[0],
        GrpcTestClient::anonymous(&cluster.addresses()),
    );
    let read = |times| block_on(client.txn(txn_of(vec![TxnOp::RequestRange(all_keys()); times])));
    let before = member.memory_bytes("VmRSS");
    // The client refuses the message once the member has begun to send it.
    assert!(read(10).unwrap_err().message().contains("length too large"));
    let growth = member.memory_bytes("VmHWM") - before;
    assert!(growth < 300 * MB as u64, "{growth}");
    assert_refused(read(13), "--response-memory-bytes");
}

#[cfg(target_os = "linux")]
#[test]
fn default_budget_follows_the_limit_of_the_process() {
    use rustix::process::{Pid, Resource, Rlimit, prlimit};
    let cluster = member_with(20, &[]);
    let pid = Pid::from_raw(cluster.members[0].pid().cast_signed());
    let limit = Rlimit {
        current: Some(3_000 * MB as u64),
        maximum: None,
    };
    prlimit(pid, Resource::Data, limit).unwrap();
    let reads = txn_of(vec![TxnOp::RequestRange(all_keys()); 35]);
    let refusal = block_on(GrpcTestClient::anonymous(&cluster.addresses()).txn(reads));
    assert_refused(refusal, "--response-memory-bytes");
}

#[test]
fn watches_of_a_large_deletion_take_turns_and_only_an_unsendable_one_ends() {
    for (keys, fragment, is_sent) in [(40, false, true), (70, true, true), (70, false, false)] {
        let cluster = member_with(keys, &[BUDGET]);
        let connect = || GrpcTestClient::anonymous(&cluster.addresses());
        let before = cluster.members[0].memory_bytes("VmRSS");
        block_on(async {
            let open = async |_| connect().open_watches(watch_all(fragment)).await.unwrap();
            let streams = join_all((0..10).map(open)).await;
            let all = pb::DeleteRangeRequest {
                key: "k".into(),
                range_end: "l".into(),
                prev_kv: false,
            };
            let revision = connect()
                .delete_range(all)
                .await
                .unwrap()
                .header
                .unwrap()
                .revision;
            let read = async |mut stream: tonic::Streaming<pb::WatchResponse>| {
                let mut bytes = 0;
                loop {
                    let response = stream.message().await.unwrap().unwrap();
                    let previous = response.events.iter().flat_map(|event| &event.prev_kv);
                    bytes += previous.map(|kv| kv.value.len()).sum::<usize>();
                    if !response.fragment {
                        return (bytes, response.compact_revision, stream);
                    }
                }
            };
            let expected = if is_sent {
                (keys * MB, 0)
            } else {
                (0, revision + 1)
            };
            for (bytes, compacted, _open) in join_all(streams.into_iter().map(read)).await {
                assert_eq!((bytes, compacted), expected, "{keys} {fragment}");
            }
        });
        let growth = cluster.members[0].memory_bytes("VmHWM") - before;
        assert!(growth < 200 * MB as u64, "{keys} {fragment}: {growth}");
    }
}

#[test]
fn watch_gets_the_revisions_before_one_that_can_never_fit() {
    let cluster = member_with(70, &[BUDGET]);
    let client = GrpcTestClient::anonymous(&cluster.addresses());
    block_on(async {
        let first = client
            .set("k00", "")
            .await
            .unwrap()
            .header
            .unwrap()
            .revision;
        let all = pb::DeleteRangeRequest {
            key: "k".into(),
            range_end: "l".into(),
            prev_kv: false,
        };
        client.delete_range(all).await.unwrap();
        for _ in 0..5 {
            client.set("k00", "").await.unwrap();
        }
        let mut creates = watch_all(false);
        creates[0].start_revision = first;
        let mut stream = client.open_watches(creates).await.unwrap();
        assert_eq!(stream.message().await.unwrap().unwrap().events.len(), 1);
        assert_eq!(
            stream.message().await.unwrap().unwrap().compact_revision,
            first + 2
        );
    });
}

#[test]
fn idle_observer_holds_no_memory_for_responses() {
    let cluster = member_with(40, &[BUDGET]);
    let client = GrpcTestClient::anonymous(&cluster.addresses());
    block_on(async {
        for key in 0..40 {
            client
                .set(&format!("e/{key}"), &"v".repeat(MB))
                .await
                .unwrap();
        }
        let _idle = client.observe("e").await.unwrap();
        let sent = client.range(all_keys()).await.unwrap_err();
        assert!(sent.message().contains("length too large"), "{sent}");
    });
}

#[test]
fn unread_range_streams_count_towards_the_budget() {
    let cluster = member_with(20, &[BUDGET]);
    let client = GrpcTestClient::anonymous(&cluster.addresses());
    block_on(async {
        let mut streams = join_all((0..100).map(|_| client.range_chunks(all_keys()))).await;
        streams.sort_by_key(Result::is_err);
        assert!(streams[0].is_ok());
        assert_refused(streams.pop().unwrap(), "--response-memory-bytes");
        let other = GrpcTestClient::anonymous(&cluster.addresses());
        assert_eq!(other.get("k00").await.unwrap().unwrap().len(), MB);
    });
}

#[test]
fn client_that_stops_reading_loses_its_share_and_a_slow_one_keeps_it() {
    // Each response counts 80 MB.
    let cluster = member_with(20, &["--response-memory-bytes=200000000"]);
    let request = || {
        unread(
            &cluster.addresses(),
            "POST /v3/kv/range",
            r#"{"key":"aw==","range_end":"bA=="}"#,
        )
    };
    let [(mut frozen, first), (mut slow, second), (_, third)] = [(); 3].map(|()| request());
    assert_eq!([first, second, third], ["200", "200", "429"]);
    let began = Instant::now();
    while request().1 != "200" {
        assert!(began.elapsed() < Duration::from_secs(55));
        slow.read_exact(&mut vec![0; 20_000]).unwrap();
        std::thread::sleep(Duration::from_secs(1));
    }
    assert!(began.elapsed() > Duration::from_secs(20));
    let is_complete = |stream: &mut TcpStream| {
        let mut rest = Vec::new();
        stream.read_to_end(&mut rest).is_ok() && rest.ends_with(b"}")
    };
    assert_eq!([&mut frozen, &mut slow].map(is_complete), [false, true]);
}

#[test]
fn unread_v2_responses_count_towards_the_budget() {
    let cluster = GatehouseCluster::start(1, &[BUDGET, "--enable-v2"]);
    let address = cluster.addresses();
    let form = ["Content-Type: application/x-www-form-urlencoded"];
    let body = format!("value={}", "v".repeat(9 * MB));
    let put = http_request(
        &address,
        "PUT /v2/keys/k?noValueOnSuccess=true",
        &form,
        &body,
    );
    assert_eq!(put.status, 201);
    let get = || unread(&address, "GET /v2/keys/k", "");
    let [(first, accepted), (_, refused)] = [get(), get()];
    assert_eq!([accepted, refused], ["200", "429"]);
    let (mut watch, _) = unread(&address, "GET /v2/keys/k?wait=true&waitIndex=1", "");
    drop(first);
    let mut event = Vec::new();
    watch.read_to_end(&mut event).unwrap();
    assert!(event.len() > 9 * MB);
    eventually("room for a response", || (get().1 == "200").then_some(()));
}

#[test]
fn transaction_that_loads_too_much_is_refused_and_changes_nothing() {
    let cluster = member_with(1, &[]);
    let client = GrpcTestClient::anonymous(&cluster.addresses());
    let put = TxnOp::RequestPut(pb::PutRequest {
        key: "k01".into(),
        value: vec![0; MB].into(),
        ..Default::default()
    });
    let compare = pb::Compare {
        result: pb::compare::CompareResult::NotEqual.into(),
        target: pb::compare::CompareTarget::Value.into(),
        key: "k00".into(),
        target_union: Some(pb::compare::TargetUnion::Value("x".into())),
        ..Default::default()
    };
    let compares = pb::TxnRequest {
        compare: vec![compare; 100],
        ..Default::default()
    };
    let reads = txn_of(vec![TxnOp::RequestRange(all_keys()); 50]);
    block_on(async {
        for part in [compares, reads] {
            let parts = vec![TxnOp::RequestTxn(part); 3];
            let refusal = client
                .txn(txn_of([put.clone()].into_iter().chain(parts)))
                .await;
            assert_refused(refusal, "256 MiB");
            assert_eq!(client.get("k01").await.unwrap(), None);
        }
        assert_eq!(
            client
                .set("k01", "")
                .await
                .unwrap()
                .header
                .unwrap()
                .revision,
            3
        );
    });
}

#[test]
fn users_and_roles_have_a_limit_that_stops_no_revocation() {
    let cluster =
        GatehouseCluster::start_in_memory(&["--quota-backend-bytes=8000000", "--bcrypt-cost=4"]);
    let etcdctl = EtcdctlRunner::anonymous(&cluster.addresses());
    let client = GrpcTestClient::anonymous(&cluster.addresses());
    let name = |letter: &str| letter.repeat(400_000);
    let add = |letter| block_on(client.role_add(pb::AuthRoleAddRequest { name: name(letter) }));
    etcdctl.run("user add alice:pw").assert_contains("created");
    assert!(add("a").is_ok() && add("b").is_ok());
    assert_refused(add("c"), "--quota-backend-bytes");
    let grant = pb::AuthUserGrantRoleRequest {
        user: "alice".to_owned(),
        role: name("a"),
    };
    assert_refused(
        block_on(client.user_grant_role(grant)),
        "--quota-backend-bytes",
    );
    block_on(client.role_delete(pb::AuthRoleDeleteRequest { role: name("a") })).unwrap();
    assert!(add("c").is_ok());
}
