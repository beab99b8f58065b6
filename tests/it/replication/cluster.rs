//! Tests of a three-member cluster: acknowledged writes survive crashes, and members stay consistent.

use crate::client::{GrpcTestClient, block_on, grpc_error};
use crate::etcdctl::set_up_auth;
use crate::harness::{GatehouseCluster, WAIT_TIMEOUT};
use gatehouse::pb::etcdserverpb as pb;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// Retries an operation until it succeeds, because requests fail for a while during a leader election.
///
/// # Panics
/// Panics with `what` and the last error if the operation still fails after `WAIT_TIMEOUT`.
pub(crate) async fn retry<T, E: std::fmt::Display>(
    what: &str,
    mut operation: impl AsyncFnMut() -> Result<T, E>,
) -> T {
    let start = Instant::now();
    loop {
        match operation().await {
            Ok(value) => return value,
            Err(error) => assert!(start.elapsed() < WAIT_TIMEOUT, "{what}: {error}"),
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Waits for a leader and returns its index in `clients`.
pub(crate) async fn find_leader(clients: &[GrpcTestClient]) -> usize {
    retry("a leader", async || {
        for (at, client) in clients.iter().enumerate() {
            let status = client.status(pb::StatusRequest {}).await;
            let Ok(status) = status else { continue };
            let own = status
                .header
                .expect("every response has a header")
                .member_id;
            if status.leader == own {
                return Ok(at);
            }
        }
        Err("no member reports itself as the leader")
    })
    .await
}

/// Writes numbered keys through one member until `stop` is set, and records each acknowledged write.
pub(crate) async fn write_until(
    client: GrpcTestClient,
    name: String,
    stop: Arc<AtomicBool>,
    acknowledged: Arc<Mutex<BTreeMap<String, String>>>,
) {
    for number in 0.. {
        if stop.load(Ordering::Relaxed) {
            return;
        }
        let (key, value) = (format!("foo/{name}/{number}"), format!("{number}"));
        match client.set(&key, &value).await {
            Ok(_) => {
                acknowledged.lock().unwrap().insert(key, value);
            }
            // The outcome is unknown, so the test asserts nothing about this key.
            Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
}

#[test]
fn acknowledged_writes_survive_a_leader_crash() {
    let mut cluster = GatehouseCluster::start(3, &["--bcrypt-cost=4"]);
    set_up_auth(&cluster.addresses());
    block_on(async {
        let anonymous: Vec<GrpcTestClient> = cluster
            .members
            .iter()
            .map(|member| GrpcTestClient::anonymous(&member.address()))
            .collect();
        // The token from a single login must be valid on every member.
        let token = retry("a login", async || {
            anonymous[0].login("root", "rootpw").await
        })
        .await;
        let clients: Vec<GrpcTestClient> = anonymous
            .iter()
            .map(|client| client.with_token("token", &token))
            .collect();

        let stop = Arc::new(AtomicBool::new(false));
        let acknowledged = Arc::new(Mutex::new(BTreeMap::new()));
        let writers: Vec<_> = clients
            .iter()
            .enumerate()
            .map(|(at, client)| {
                let writes = write_until(
                    client.clone(),
                    format!("w{at}"),
                    Arc::clone(&stop),
                    Arc::clone(&acknowledged),
                );
                tokio::spawn(writes)
            })
            .collect();
        let count = || acknowledged.lock().unwrap().len();
        let wait_for_writes = async |wanted: usize| {
            let target = count() + wanted;
            retry("more writes", async || {
                if count() >= target {
                    Ok(())
                } else {
                    Err("too few writes")
                }
            })
            .await;
        };

        wait_for_writes(100).await;
        let killed = find_leader(&clients).await;
        cluster.members[killed].kill();
        wait_for_writes(100).await;
        let next = find_leader(&clients).await;
        assert_ne!(
            next, killed,
            "the killed member is still reported as the leader"
        );
        cluster.members[killed].start();
        cluster.members[killed].wait_until_ready(2);
        wait_for_writes(50).await;
        stop.store(true, Ordering::Relaxed);
        for writer in writers {
            writer.await.unwrap();
        }

        let acknowledged = acknowledged.lock().unwrap().clone();
        for client in &clients {
            assert_has_writes(client, &acknowledged).await;
        }
        assert_members_agree(&clients).await;
    });
}

/// Asserts that the member behind `client` has every acknowledged write.
pub(crate) async fn assert_has_writes(
    client: &GrpcTestClient,
    acknowledged: &BTreeMap<String, String>,
) {
    let everything = pb::RangeRequest {
        key: "foo/".into(),
        range_end: "foo0".into(),
        ..Default::default()
    };
    let found = retry("a read", async || client.range(everything.clone()).await).await;
    let found: BTreeMap<&[u8], &[u8]> = found
        .kvs
        .iter()
        .map(|kv| (kv.key.as_ref(), kv.value.as_ref()))
        .collect();
    for (key, value) in acknowledged {
        assert_eq!(found.get(key.as_bytes()), Some(&value.as_bytes()), "{key}");
    }
}

/// Waits until all members have the same applied index, and asserts that they report the same three hashes. The hashes
/// cover the keys, the auth state, and the results of all applied log entries.
pub(crate) async fn assert_members_agree(clients: &[GrpcTestClient]) {
    retry(
        "waiting for all members to reach the same applied index",
        async || {
            let mut hashes = Vec::new();
            for client in clients {
                let hash = client
                    .hash_kv(pb::HashKvRequest::default())
                    .await
                    .map_err(|status| status.to_string())?;
                hashes.push((
                    hash.applied_index,
                    hash.hash_revision,
                    hash.hash,
                    hash.auth_hash,
                    hash.digest,
                ));
            }
            // An election between two calls advances the applied index. In that case the comparison is retried.
            if hashes.iter().any(|hash| hash.0 != hashes[0].0) {
                return Err(format!("different indexes: {hashes:?}"));
            }
            assert!(
                hashes.iter().all(|hash| *hash == hashes[0]),
                "members differ: {hashes:?}"
            );
            Ok(())
        },
    )
    .await;
}

#[test]
fn new_token_is_immediately_valid_on_every_member() {
    let cluster = GatehouseCluster::start(3, &["--bcrypt-cost=4"]);
    set_up_auth(&cluster.addresses());
    block_on(async {
        let clients: Vec<GrpcTestClient> = cluster
            .members
            .iter()
            .map(|member| GrpcTestClient::anonymous(&member.address()))
            .collect();
        for round in 0..10 {
            let token = clients[round % 3].login("root", "rootpw").await.unwrap();
            for (at, client) in clients.iter().enumerate() {
                let bearer = client.with_token("token", &token);
                bearer.set("foo", &format!("{round}.{at}")).await.unwrap();
                let serializable = pb::RangeRequest {
                    key: "foo".into(),
                    serializable: true,
                    ..Default::default()
                };
                bearer.range(serializable).await.unwrap();
            }
        }
    });
}

#[test]
fn member_without_quorum_serves_only_status_and_serializable_reads() {
    let mut cluster = GatehouseCluster::start(
        3,
        &[
            "--bcrypt-cost=4",
            "--election-timeout=500",
            "--heartbeat-interval=50",
        ],
    );
    block_on(async {
        let client = GrpcTestClient::anonymous(&cluster.members[0].address());
        client.set("foo", "bar").await.unwrap();
        cluster.members[1].kill();
        cluster.members[2].kill();
        let leaderless = retry("waiting for the member to report no leader", async || {
            let status = client
                .status(pb::StatusRequest {})
                .await
                .map_err(|status| status.to_string())?;
            if status.leader == 0 {
                Ok(status)
            } else {
                Err("the member still reports a leader".to_owned())
            }
        });
        assert_eq!(leaderless.await.errors, ["etcdserver: no leader"]);
        let serializable = pb::RangeRequest {
            key: "foo".into(),
            serializable: true,
            ..Default::default()
        };
        let stale = client.range(serializable.clone()).await;
        assert_eq!(stale.unwrap().count, 1);
        // Even a serializable read fails if the client requires a leader.
        let require_leader = client.with_token("hasleader", "true");
        let no_leader = (14, "etcdserver: no leader".to_owned());
        assert_eq!(
            grpc_error(require_leader.range(serializable).await),
            Some(no_leader)
        );
        let error = client.get("foo").await.unwrap_err();
        assert_eq!(i32::from(error.code()), 14, "{error}");
        let error = client.set("foo", "lost").await.unwrap_err();
        assert_eq!(i32::from(error.code()), 14, "{error}");
    });
}

#[test]
fn client_of_all_members_avoids_one_that_has_restarted_without_its_peers() {
    let mut cluster = GatehouseCluster::start(1, &[]);
    let all = crate::etcdctl::EtcdctlRunner::anonymous(&cluster.addresses());
    let mut lone = GatehouseCluster::start(2, &[]);
    assert!(lone.members[0].terminate().success());
    lone.members[1].kill();
    lone.members[0].start();
    let address = lone.members[0].address();
    crate::harness::eventually("the member listens", || {
        std::net::TcpStream::connect(&address).ok()
    });
    let healthy = cluster.members[0].address();
    let both = all.with_endpoints(&format!("{address},{healthy}"));
    for _ in 0..10 {
        both.run("put key value").assert_stdout("OK\n");
    }
    let metrics = crate::transport::http::client::curl(&[
        "--http2-prior-knowledge",
        "--max-time",
        "1",
        &format!("http://{address}/metrics"),
    ]);
    assert!(metrics.contains("etcd_server_has_leader 0"), "{metrics}");
    // Calls that need no quorum still work there, and the others are refused so that gRPC repeats them.
    let alone = all.with_endpoints(&address);
    alone.run("endpoint status").assert_contains(&address);
    alone.run("put key value").assert_error(1, "rpc error: code = Unavailable desc = stream terminated by RST_STREAM with error code: REFUSED_STREAM");
    cluster.members[0].assert_running();
}
