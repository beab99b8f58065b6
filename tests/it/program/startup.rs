//! Tests that a restarting or joining member never serves stale data: its state must be at least as new as any state
//! that the member or its cluster has already served.

use crate::client::{GrpcTestClient, block_on, grpc_error};
use crate::etcdctl::EtcdctlRunner;
use crate::harness::{GatehouseCluster, eventually, free_port, gatehouse};
use crate::replication::cluster::retry;
use crate::transport::http::client::http_request;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::{Channel, ChannelOptions};
use std::net::TcpStream;
use std::thread;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

const FLAGS: [&str; 4] = [
    "--bcrypt-cost=4",
    "--election-timeout=500",
    "--heartbeat-interval=50",
    "--enable-v2",
];

const UNAVAILABLE: i32 = 14;
const ABORTED: i32 = 10;

fn local_read() -> pb::RangeRequest {
    pb::RangeRequest {
        key: "k".into(),
        serializable: true,
        ..Default::default()
    }
}

/// Starts a three-member cluster, sets the key `k` to `secret`, and then enables auth. AuthEnable is therefore the last
/// entry in the raft log. When this function returns, at least the first member has applied that entry.
///
/// The third member is stopped before. Otherwise the first member could receive and store that entry together with the
/// commit index that covers it, and could replay its whole log after a crash.
fn cluster_with_secret() -> GatehouseCluster {
    let mut cluster = GatehouseCluster::start(3, &FLAGS);
    assert!(cluster.members[2].terminate().success());
    let etcdctl = EtcdctlRunner::anonymous(&cluster.members[0].address());
    eventually("a leader", || {
        (etcdctl.run("put k secret").code == 0).then_some(())
    });
    etcdctl
        .run("user add root:rootpw")
        .assert_contains("created");
    etcdctl
        .run("user grant-role root root")
        .assert_contains("granted");
    etcdctl
        .run("auth enable")
        .assert_contains("Authentication Enabled");
    cluster
}

fn wait_until_live(address: &str) {
    eventually("a listener", || TcpStream::connect(address).ok());
    assert_eq!(http_request(address, "GET /livez", &[], "").status, 200);
}

async fn grpc_health(address: &str) -> ServingStatus {
    let mut client = HealthClient::new(Channel::new(address, ChannelOptions::default()));
    client
        .check(HealthCheckRequest::default())
        .await
        .unwrap()
        .into_inner()
        .status()
}

/// Asserts that the member at `address` reports itself as not ready, and that it serves no client calls. Both gRPC and
/// HTTP calls must wait and then fail as unavailable. This includes calls that need no quorum.
fn assert_blocks_calls(address: &str) {
    wait_until_live(address);
    let requests = [
        ("GET /version", "", 200),
        ("GET /metrics", "", 200),
        ("GET /health?serializable=true", "", 503),
        ("GET /readyz?exclude=linearizable_read", "", 503),
        ("GET /v2/members", "", 503),
        (
            "POST /v3/kv/range",
            r#"{"key":"aw==","serializable":true}"#,
            503,
        ),
    ];
    // Each blocked call takes the member's whole request timeout, so the calls are sent concurrently.
    thread::scope(|scope| {
        for (request, body, status) in requests {
            scope.spawn(move || {
                assert_eq!(
                    http_request(address, request, &[], body).status,
                    status,
                    "{request}"
                )
            });
        }
        block_on(async {
            assert_eq!(grpc_health(address).await, ServingStatus::NotServing);
            let client = GrpcTestClient::anonymous(address);
            let watch = pb::WatchCreateRequest {
                key: "k".into(),
                ..Default::default()
            };
            let (range, snapshot, status, members, watch) = tokio::join!(
                client.range(local_read()),
                client.snapshot(),
                client.status(pb::StatusRequest {}),
                client.member_list(pb::MemberListRequest {
                    linearizable: false
                }),
                client.watch(watch),
            );
            let errors = [
                grpc_error(range),
                grpc_error(snapshot),
                grpc_error(status),
                grpc_error(members),
                grpc_error(watch),
            ];
            assert_eq!(
                errors.map(|error| error.map(|(code, _)| code)),
                [UNAVAILABLE, ABORTED, UNAVAILABLE, UNAVAILABLE, UNAVAILABLE].map(Some)
            );
        });
    });
}

async fn assert_denies_anonymous_read(address: &str) {
    let denied = grpc_error(GrpcTestClient::anonymous(address).range(local_read()).await);
    assert_eq!(
        denied,
        Some((3, "etcdserver: user name is empty".to_owned()))
    );
}

#[test]
fn member_restarted_after_crash_serves_no_calls_until_it_has_quorum() {
    let mut cluster = cluster_with_secret();
    cluster.members[0].kill();
    cluster.members[1].kill();
    let address = cluster.members[0].address();
    cluster.members[0].start();
    assert_blocks_calls(&address);
    cluster.members[1].start();
    block_on(async {
        retry(
            "waiting for the member to serve",
            async || match grpc_health(&address).await {
                ServingStatus::Serving => Ok(()),
                _ => Err("not serving"),
            },
        )
        .await;
        assert_denies_anonymous_read(&address).await;
    });
}

#[test]
fn member_restarted_after_clean_stop_serves_its_last_state_without_quorum() {
    let mut cluster = cluster_with_secret();
    cluster.members[1].kill();
    assert!(cluster.members[0].terminate().success());
    (cluster.members[0].flags).push("--max-staleness=off".to_owned());
    cluster.members[0].start();
    let address = cluster.members[0].address();
    wait_until_live(&address);
    block_on(assert_denies_anonymous_read(&address));
}

#[test]
fn member_is_live_but_serves_no_calls_while_its_initial_corruption_check_waits() {
    let mut cluster = cluster_with_secret();
    cluster.members[1].kill();
    let member = &mut cluster.members[0];
    assert!(member.terminate().success());
    member.flags.push("--initial-corrupt-check".to_owned());
    member.start();
    let address = member.address();
    assert_blocks_calls(&address);
    cluster.members[1].start();
    cluster.members[0].wait_until_ready(2);
    block_on(assert_denies_anonymous_read(&address));
}

#[test]
fn single_member_serves_acknowledged_writes_immediately_after_crash() {
    let mut cluster = GatehouseCluster::start(1, &FLAGS);
    let address = cluster.members[0].address();
    for round in 0..10 {
        let value = round.to_string();
        block_on(async { GrpcTestClient::anonymous(&address).set("k", &value).await }).unwrap();
        cluster.members[0].kill();
        cluster.members[0].start();
        // The listener is open before the member has loaded its store, so the read is the first thing that it serves.
        eventually("a listener", || TcpStream::connect(&address).ok());
        let read = block_on(async {
            GrpcTestClient::anonymous(&address)
                .range(local_read())
                .await
        });
        assert_eq!(
            read.unwrap().kvs.first().map(|kv| &kv.value[..]),
            Some(value.as_bytes())
        );
    }
}

#[test]
fn joining_member_serves_no_calls_until_it_has_caught_up() {
    let mut cluster = GatehouseCluster::prepare(2, &FLAGS);
    let founder = format!("m0={}", cluster.members[0].peer_url());
    cluster.members[0].set_initial_cluster("new", &founder);
    cluster.members[0].start();
    cluster.members[0].wait_until_ready(1);
    let (address, peer_url) = (cluster.members[1].address(), cluster.members[1].peer_url());
    let etcdctl = EtcdctlRunner::anonymous(&cluster.members[0].address());
    etcdctl
        .run(&format!("member add m1 --learner --peer-urls={peer_url}"))
        .assert_contains("added to cluster");
    // The joining member listens on a different peer port than it advertises, so the leader never reaches it.
    let mut command = gatehouse();
    command
        .args(FLAGS)
        .args(["--name=m1", "--initial-cluster-state=existing"]);
    command
        .arg("--data-dir")
        .arg(cluster.directory().join("joiner"));
    command.arg(format!("--initial-cluster={founder},m1={peer_url}"));
    command.arg(format!("--initial-advertise-peer-urls={peer_url}"));
    command.arg(format!(
        "--listen-peer-urls=http://127.0.0.1:{}",
        free_port()
    ));
    command.arg(format!("--listen-client-urls=http://{address}"));
    command.arg(format!("--advertise-client-urls=http://{address}"));
    cluster.members[1].start_with(command);
    assert_blocks_calls(&address);
}
