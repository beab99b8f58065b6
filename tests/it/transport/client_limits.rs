//! Tests of the limits on one client that the simulator's greedy clients do not reach: file descriptors, HTTP bodies,
//! requests that take more memory than their size, and the growth of the store during a backup.

use crate::client::{GrpcTestClient, block_on, grpc_error};
use crate::etcdctl::EtcdctlRunner;
use crate::harness::{GatehouseCluster, GatehouseMember, eventually};
use crate::replication::cluster::assert_members_agree;
use crate::transport::http::client::http_request;
use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::stream::{self, StreamExt as _};
use gatehouse::pb::authpb::Permission;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::{Channel, ChannelOptions};
use http_body_util::StreamBody;
use hyper::body::Frame;
use pb::request_op::Request as TxnOp;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::process::Command;
use std::time::{Duration, Instant};
use tonic::Status;
use tower::ServiceExt as _;

/// Sends `request` and returns the first bytes of the response, or nothing if the connection is closed.
fn send(stream: &mut TcpStream, request: &str) -> String {
    let mut response = [0; 512];
    let read = stream
        .write_all(request.as_bytes())
        .and_then(|()| stream.read(&mut response));
    String::from_utf8_lossy(&response[..read.unwrap_or(0)]).into_owned()
}

#[cfg(target_os = "linux")]
#[test]
fn one_address_cannot_take_the_file_descriptors_of_the_store_or_of_other_addresses() {
    const VERSION: &str = "GET /version HTTP/1.1\r\nHost: m\r\n\r\n";
    let mut cluster = GatehouseCluster::prepare(1, &[]);
    let member = &mut cluster.members[0];
    let (command, mut shell) = (member.command(), Command::new("sh"));
    shell.args(["-c", r#"ulimit -n 300; exec "$0" "$@""#]);
    shell.arg(command.get_program()).args(command.get_args());
    member.start_with(shell);
    member.wait_until_ready(1);
    let address: SocketAddr = member.address().parse().unwrap();
    let connect = |from: [u8; 4]| {
        let socket =
            socket2::Socket::new(socket2::Domain::IPV4, socket2::Type::STREAM, None).unwrap();
        socket.bind(&SocketAddr::from((from, 0)).into()).unwrap();
        socket.connect(&address.into()).unwrap();
        socket
            .set_read_timeout(Some(Duration::from_secs(10)))
            .unwrap();
        let mut stream = TcpStream::from(socket);
        send(&mut stream, VERSION)
            .contains("200 OK")
            .then_some(stream)
    };
    let held = Vec::from_iter(std::iter::from_fn(|| connect([127, 0, 0, 2])));
    assert!((150..172).contains(&held.len()), "{}", held.len());
    // A defragmentation opens a new file.
    let client = GrpcTestClient::anonymous(&member.address());
    block_on(client.defragment(pb::DefragmentRequest {})).unwrap();
    assert!(member.log().contains("its address has too many"));
    drop(held);
    eventually("a free connection", || connect([127, 0, 0, 2]));
}

#[test]
fn unfinished_anonymous_http_requests_leave_memory_for_users() {
    let cluster = GatehouseCluster::start_in_memory(&["--bcrypt-cost=4", "--enable-v2"]);
    let address = cluster.addresses();
    let etcdctl = EtcdctlRunner::anonymous(&address);
    for line in [
        "user add root:pw",
        "user grant-role root root",
        "auth enable",
    ] {
        etcdctl.run(line);
    }
    for target in ["POST /v3/kv/put", "PUT /v2/keys/key"] {
        let head = format!(
            "{target} HTTP/1.1\r\nHost: m\r\nExpect: 100-continue\r\nContent-Length: 1000000\r\n\r\n"
        );
        let open = || {
            let mut stream = TcpStream::connect(&address).unwrap();
            let mut response = send(&mut stream, &head);
            while !response.contains("100 Continue") && !response.contains('}') {
                response += &send(&mut stream, "");
            }
            (stream, response)
        };
        let requests: Vec<_> = (0..80).map(|_| open()).collect();
        let rejected = requests
            .iter()
            .filter(|(_, response)| response.contains("too many requests"));
        // The limit of 64 MiB has room for 67 requests.
        assert_eq!(rejected.count(), 13, "{target}");
        block_on(async {
            let root = GrpcTestClient::anonymous(&address)
                .logged_in("root", "pw")
                .await;
            root.set("key", &"v".repeat(1_400_000)).await.unwrap();
        });
        for (mut stream, _) in requests {
            // The member closes the connection after it has released the request's memory.
            let _ = stream.shutdown(std::net::Shutdown::Write);
            let _ = stream.read_to_end(&mut Vec::new());
        }
    }
}

#[test]
fn calls_beyond_a_thousand_reserve_their_large_headers_and_a_full_connection_is_logged() {
    let cluster =
        GatehouseCluster::start_in_memory(&["--bcrypt-cost=4", "--max-concurrent-streams=2000"]);
    let address = cluster.addresses();
    for line in [
        "user add root:pw",
        "user grant-role root root",
        "auth enable",
    ] {
        EtcdctlRunner::anonymous(&address).run(line);
    }
    block_on(async {
        let client = GrpcTestClient::anonymous(&address);
        let token = client.login("root", "pw").await.unwrap();
        let root = client.with_token("token", &token);
        let open = async |count| {
            let create = pb::WatchCreateRequest::default;
            let streams = join_all((0..count).map(|_| root.open_watches(vec![create()]))).await;
            Vec::from_iter(streams.into_iter().map(Result::unwrap))
        };
        let _first = open(1_000).await;
        // Unfinished requests on other connections use up the 64 MiB for anonymous requests.
        let unfinished = |bytes: usize| {
            let mut stream = TcpStream::connect(&address).unwrap();
            let head = format!(
                "POST /v3/kv/put HTTP/1.1\r\nHost: m\r\nExpect: 100-continue\r\nContent-Length: {bytes}\r\n\r\n"
            );
            send(&mut stream, &head)
                .contains("100 Continue")
                .then_some(stream)
        };
        let fill = |bytes| Vec::from_iter(std::iter::from_fn(|| unfinished(bytes)));
        let _held = (fill(1_000_000), fill(40_000));
        for (bytes, error) in [(5_000, "user name is empty"), (50_000, "too many requests")] {
            let padded = client.with_token("padding", &"x".repeat(bytes));
            let status = padded.get("key").await.unwrap_err();
            assert!(status.message().ends_with(error), "{status}");
        }
        let warning = "a connection has reached --max-concurrent-streams";
        assert!(!cluster.members[0].log().contains(warning));
        let _others = open(1_000).await;
        let is_logged = || cluster.members[0].log().contains(warning).then_some(());
        eventually("the warning", is_logged);
    });
}

#[test]
fn unread_backup_ends_early_if_the_store_grows() {
    let cluster = GatehouseCluster::start_in_memory(&[]);
    let connect = || GrpcTestClient::anonymous(&cluster.addresses());
    let (client, value) = (connect(), "v".repeat(1 << 20));
    block_on(async {
        for key in 0..12 {
            client.set(&format!("bulk/{key}"), &value).await.unwrap();
        }
        let mut unread = connect().snapshot_chunks().await.unwrap();
        let start = Instant::now();
        for _ in 0..30 {
            for _ in 0..10 {
                client.set("other", &value).await.unwrap();
            }
            client.set_and_compact("other").await;
        }
        let has_ended = || {
            cluster.members[0]
                .log()
                .contains("the store has grown too much")
        };
        while !has_ended() {
            assert!(
                start.elapsed() < Duration::from_secs(55),
                "the backup still runs"
            );
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        // Without auth, every client is an administrator.
        assert!(start.elapsed() > Duration::from_secs(9));
        let error = loop {
            match unread.message().await {
                Ok(chunk) => assert!(chunk.is_some()),
                Err(error) => break error,
            }
        };
        assert_eq!(error.message(), "etcdserver: request timed out");
    });
}

/// Each request of 30 kB decodes to 2 MB.
#[test]
fn requests_that_are_never_finished_are_not_decoded() {
    let cluster = GatehouseCluster::start_in_memory(&[]);
    let member = &cluster.members[0];
    let message = [
        &[0][..],
        &30_000_u32.to_be_bytes(),
        &b"\x12\0".repeat(15_000),
    ]
    .concat();
    let before = member.memory_bytes("VmHWM");
    block_on(async {
        let channel = Channel::new(member.address(), ChannelOptions::default());
        let send = |_| {
            let frames = stream::iter([Ok::<_, Status>(Frame::data(Bytes::from(message.clone())))]);
            let body = tonic::body::Body::new(StreamBody::new(frames.chain(stream::pending())));
            let request = http::Request::post("/etcdserverpb.KV/Txn")
                .body(body)
                .unwrap();
            channel.clone().oneshot(request)
        };
        let unanswered = tokio::time::timeout(Duration::from_secs(3), join_all((0..100).map(send)));
        assert!(unanswered.await.is_err());
    });
    let growth = member.memory_bytes("VmHWM") - before;
    assert!(growth < 50 << 20, "{growth}");
}

#[test]
fn http_body_with_many_small_items_takes_little_memory() {
    let cluster = GatehouseCluster::start_in_memory(&["--enable-v2"]);
    let member = &cluster.members[0];
    let objects = format!("{{\"x\":[{}0]}}", r#"{"":0},"#.repeat(400_000));
    let form = "a&".repeat(4 << 20);
    let before = member.memory_bytes("VmHWM");
    for (request, body) in [
        ("POST /v3/kv/range", &objects),
        ("PUT /v2/auth/users/u", &objects),
        ("PUT /v2/keys/a", &form),
    ] {
        let content_type = ["Content-Type: application/x-www-form-urlencoded"];
        let response = http_request(&member.address(), request, &content_type, body);
        let growth = member.memory_bytes("VmHWM") - before;
        assert!(
            response.status == 400 && growth < 100 << 20,
            "{request}: {growth}"
        );
    }
}

pub(super) fn txn_of(operations: impl IntoIterator<Item = TxnOp>) -> pb::TxnRequest {
    let operations = operations.into_iter();
    let success = operations.map(|op| pb::RequestOp { request: Some(op) });
    pb::TxnRequest {
        success: success.collect(),
        ..Default::default()
    }
}

#[test]
fn reads_of_a_transaction_stay_in_memory_only_at_the_member_that_answers() {
    let cluster = GatehouseCluster::start(2, &[]);
    let clients = [0, 1].map(|at| GrpcTestClient::anonymous(&cluster.members[at].address()));
    let read = TxnOp::RequestRange(pb::RangeRequest {
        key: "large".into(),
        ..Default::default()
    });
    let delete = |key: &'static str| {
        TxnOp::RequestDeleteRange(pb::DeleteRangeRequest {
            key: key.into(),
            prev_kv: true,
            ..Default::default()
        })
    };
    let put = TxnOp::RequestPut(pb::PutRequest {
        key: "small".into(),
        ..Default::default()
    });
    let nested = |operations| TxnOp::RequestTxn(txn_of(operations));
    block_on(async {
        let client = &clients[0];
        client.set("large", &"v".repeat(1 << 20)).await.unwrap();
        // A member reads a recent value from its write buffer, without a copy.
        clients[1]
            .defragment(pb::DefragmentRequest {})
            .await
            .unwrap();
        let before = cluster.members[1].memory_bytes("VmHWM");
        let reads = txn_of(vec![nested(vec![read.clone(); 100]); 2]);
        let status = client.txn(reads).await.unwrap_err();
        assert!(status.message().contains("length too large"), "{status}");
        // Only some of these create a revision, which the digest has before the response.
        for operations in [
            vec![read.clone(), put],
            vec![delete("absent"), read.clone()],
            vec![nested(vec![read.clone(), delete("small")]), read],
        ] {
            client.txn(txn_of(operations)).await.unwrap();
        }
        assert_members_agree(&clients).await;
        let growth = cluster.members[1].memory_bytes("VmHWM") - before;
        assert!(growth < 50 << 20, "{growth}");
    });
}

const CANCEL_AFTER: Duration = Duration::from_millis(600);

/// Returns the position of the leader among the two members.
async fn leader_of_two(cluster: &GatehouseCluster) -> usize {
    let first = GrpcTestClient::anonymous(&cluster.members[0].address());
    let status = first.status(pb::StatusRequest {}).await.unwrap();
    usize::from(status.leader != status.header.unwrap().member_id)
}

fn signal(member: &GatehouseMember, signal: &str) {
    let pid = member.pid().to_string();
    let status = Command::new("kill").args([signal, &pid]).status();
    assert!(status.unwrap().success());
}

#[test]
fn cancelled_writes_count_towards_the_limit_until_they_are_applied() {
    let cluster = GatehouseCluster::start(2, &["--election-timeout=3000"]);
    let value = "v".repeat(1_000_000);
    block_on(async {
        let clients = [0, 1].map(|at| GrpcTestClient::anonymous(&cluster.members[at].address()));
        let leader = leader_of_two(&cluster).await;
        signal(&cluster.members[1 - leader], "-STOP");
        let client = &clients[leader];
        let impatient = client.clone().with_timeout(CANCEL_AFTER);
        for _ in 0..3 {
            let puts = join_all((0..8).map(|_| impatient.set("key", &value))).await;
            assert!(puts.iter().all(Result::is_err));
        }
        signal(&cluster.members[1 - leader], "-CONT");
        let last = client.set("key", &value).await.unwrap();
        // The limit of 8 MiB has room for eight of the cancelled puts.
        let applied = last.header.unwrap().revision - 2;
        assert!(applied <= 8, "{applied}");
    });
}

#[test]
fn cancelled_v2_writes_count_towards_the_limit_until_they_are_applied() {
    // With `receiver`, the leader checks a password without a quorum.
    let flags = "--election-timeout=3000 --enable-v2 --v2-auth=receiver --bcrypt-cost=4";
    let cluster = GatehouseCluster::start(2, &Vec::from_iter(flags.split(' ')));
    let leader = block_on(leader_of_two(&cluster));
    let address = cluster.members[leader].address();
    let root = r#"{"user":"root","password":"pw"}"#;
    for (request, body) in [
        ("PUT /v2/auth/users/root", root),
        ("PUT /v2/auth/enable", ""),
    ] {
        assert!(http_request(&address, request, &[], body).status < 300);
    }
    let headers = [
        "Authorization: Basic cm9vdDpwdw==",
        "Content-Type: application/x-www-form-urlencoded",
    ];
    // Neither half alone would reach the limit in eight writes.
    let half = "v".repeat(500_000);
    let body = format!("value={half}&prevValue={half}");
    let created = http_request(
        &address,
        "PUT /v2/keys/key",
        &headers,
        &format!("value={half}"),
    );
    assert_eq!(created.status, 201);
    let request = format!(
        "PUT /v2/keys/key HTTP/1.1\r\nHost: m\r\n{}\r\nContent-Length: {}\r\n\r\n{body}",
        headers.join("\r\n"),
        body.len()
    );
    signal(&cluster.members[1 - leader], "-STOP");
    for _ in 0..3 {
        let _cancelled_on_drop = [(); 8].map(|()| {
            let mut stream = TcpStream::connect(&address).unwrap();
            stream.write_all(request.as_bytes()).unwrap();
            stream
        });
        std::thread::sleep(CANCEL_AFTER);
    }
    // Writes that were applied before the follower had stopped no longer count.
    let client = async {
        GrpcTestClient::anonymous(&address)
            .status(pb::StatusRequest {})
            .await
    };
    let status = block_on(client).unwrap();
    let pending = status.raft_index - status.raft_applied_index;
    assert!((1..=8).contains(&pending), "{pending}");
}

#[test]
fn grant_is_refused_if_its_role_would_not_fit_into_a_snapshot() {
    let mut cluster = GatehouseCluster::start(1, &["--max-request-bytes=13000000"]);
    let member = &mut cluster.members[0];
    let (address, name) = (member.address(), || "large".to_owned());
    let key = |letter| Bytes::from(vec![letter; 12_000_000]);
    let client = || GrpcTestClient::anonymous(&address);
    let grant = |letter| {
        let perm = Some(Permission {
            key: key(letter),
            ..Default::default()
        });
        let request = pb::AuthRoleGrantPermissionRequest { name: name(), perm };
        block_on(async { grpc_error(client().role_grant_permission(request).await) })
    };
    let too_large = Some((3, "etcdserver: request is too large".to_owned()));
    EtcdctlRunner::anonymous(&address)
        .run("role add large")
        .assert_contains("created");
    assert_eq!(b"abc".map(grant), [None, None, too_large.clone()]);
    assert!(member.terminate().success());
    member.start();
    member.wait_until_ready(2);
    assert_eq!(b"ca".map(grant), [too_large, None]);
    let revoke = pb::AuthRoleRevokePermissionRequest {
        role: name(),
        key: key(b'a'),
        ..Default::default()
    };
    block_on(async { client().role_revoke_permission(revoke).await.unwrap() });
    assert_eq!(grant(b'c'), None);
}

#[test]
fn grant_is_refused_if_its_user_would_not_fit_into_a_snapshot() {
    let cluster = GatehouseCluster::start(1, &["--max-request-bytes=13000000"]);
    let address = cluster.addresses();
    EtcdctlRunner::anonymous(&address)
        .run("user add large --no-password")
        .assert_contains("created");
    let grant = |letter: &str| {
        let (user, role) = ("large".to_owned(), letter.repeat(12_000_000));
        block_on(async {
            let (client, name) = (GrpcTestClient::anonymous(&address), role.clone());
            // The role exists already if it is granted again.
            let _ = client.role_add(pb::AuthRoleAddRequest { name }).await;
            let request = pb::AuthUserGrantRoleRequest { user, role };
            grpc_error(client.user_grant_role(request).await)
        })
    };
    let too_large = Some((3, "etcdserver: request is too large".to_owned()));
    assert_eq!(
        ["a", "b", "c", "a"].map(grant),
        [None, None, too_large, None]
    );
}

#[test]
fn v2_grant_is_refused_if_its_role_or_user_would_not_fit_into_a_snapshot() {
    let cluster = GatehouseCluster::start_in_memory(&["--enable-v2"]);
    for (kind, creation, [before, after]) in [
        ("role", "", [r#"{"kv":{"read":[""#, r#""]}}"#]),
        ("user", r#","password":"pw""#, [r#"[""#, r#""]"#]),
    ] {
        let put = |fields: &str| {
            let body = format!(r#"{{"{kind}":"x"{fields}}}"#);
            let request = format!("PUT /v2/auth/{kind}s/x");
            let response = http_request(&cluster.addresses(), &request, &[], &body);
            (response.status, response.body.contains("too large"))
        };
        let field = |name: &str, letter: &str, megabytes: usize| {
            let item = letter.repeat(megabytes * 1_000_000);
            format!(r#","{name}":{before}{item}{after}"#)
        };
        let (accepted, refused) = ((200, false), (400, true));
        assert_eq!(put(creation), (201, false));
        for (letter, megabytes) in [("a", 9), ("b", 9), ("c", 9), ("d", 4)] {
            assert_eq!(put(&field("grant", letter, megabytes)), accepted, "{kind}");
        }
        assert_eq!(put(&field("grant", "e", 4)), refused, "{kind}");
        let replacement = field("grant", "e", 4) + &field("revoke", "d", 4);
        assert_eq!(put(&replacement), accepted, "{kind}");
        assert_eq!(put(&field("grant", "e", 4)), (409, false), "{kind}");
    }
}

#[test]
fn snapshot_carries_a_v2_event_with_two_large_values() {
    let flags = [
        "--enable-v2",
        "--max-request-bytes=37000000",
        "--snapshot-count=10",
    ];
    let mut cluster = GatehouseCluster::start(3, &flags);
    let address = cluster.members[0].address();
    let put_v2 = |bytes: usize| {
        let request = "PUT /v2/keys/key?noValueOnSuccess=true";
        let form = ["Content-Type: application/x-www-form-urlencoded"];
        let body = format!("value={}", "v".repeat(bytes));
        eventually("the write succeeds", || {
            (http_request(&address, request, &form, &body).status < 300).then_some(())
        });
    };
    // The v2 API needs a cluster version, and that needs all members.
    put_v2(1);
    cluster.members[2].kill();
    // The event of the second write holds both values.
    put_v2(36_000_000);
    put_v2(36_000_000);
    let put = |address: &str| block_on(GrpcTestClient::anonymous(address).set("key", "")).ok();
    // Writes to the v3 API truncate the log, and keep that event.
    for _ in 0..50 {
        eventually("the write succeeds", || put(&address));
    }
    cluster.members[2].start();
    eventually("the member catches up", || {
        put(&cluster.members[2].address())
    });
}
