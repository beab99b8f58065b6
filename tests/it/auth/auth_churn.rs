//! Tests that continuous auth changes neither fail nor stall the requests of users whom they do not affect.

use crate::client::{GrpcTestClient, block_on};
use crate::etcdctl::set_up_auth;
use crate::harness::GatehouseCluster;
use gatehouse::pb::etcdserverpb as pb;
use pb::compare::{CompareResult, CompareTarget, TargetUnion};
use std::cell::Cell;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::task::{JoinSet, LocalSet};
use tonic::Status;

/// Number of measurement rounds. Each round runs the workload twice: first on its own, and then while other clients
/// change auth data.
const ROUNDS: usize = 5;

/// Number of concurrent clients that run the workload. All of them log in as the user `alice`.
const WORKERS: usize = 4;

/// Number of calls that each client makes in one run of the workload. Summed over all clients and rounds, the test
/// makes 2,400 calls while auth data is being changed.
const CALLS: usize = 120;

#[test]
fn unrelated_auth_changes_do_not_fail_or_greatly_slow_client_requests() {
    let cluster = GatehouseCluster::start(3, &["--bcrypt-cost=4"]);
    let (root, _) = set_up_auth(&cluster.addresses());
    root.run("role grant-permission reader readwrite foo fop")
        .assert_stdout("Role reader updated\n");
    let addresses: Vec<String> = cluster.members.iter().map(|m| m.address()).collect();
    let rounds = async move {
        let mut ratios = Vec::new();
        for round in 0..ROUNDS {
            let baseline = time_workload(&addresses).await;
            let stop = Rc::new(Cell::new(false));
            let mut admins = JoinSet::new();
            for (at, address) in addresses.iter().enumerate() {
                admins.spawn_local(add_roles(address.clone(), round, at, stop.clone()));
            }
            let with_changes = time_workload(&addresses).await;
            stop.set(true);
            let added: usize = admins.join_all().await.into_iter().sum();
            // With fewer changes, the round would not test any interference with alice's calls.
            assert!(added > CALLS, "three admins added {added} roles");
            ratios.push(baseline.as_secs_f64() / with_changes.as_secs_f64());
        }
        ratios
    };
    let mut ratios = block_on(LocalSet::new().run_until(rounds));
    ratios.sort_by(f64::total_cmp);
    let median = ratios[ROUNDS / 2];
    eprintln!("throughput with auth changes relative to the baseline, by round: {ratios:.2?}");
    assert!(
        median >= 0.5,
        "auth changes cut the median throughput by more than half"
    );
}

/// Creates new roles in a loop until `stop` is set, and returns how many roles it created. `round` and `at` are used
/// only to make the role names unique.
async fn add_roles(address: String, round: usize, at: usize, stop: Rc<Cell<bool>>) -> usize {
    let admin = GrpcTestClient::anonymous(&address)
        .logged_in("root", "rootpw")
        .await;
    let mut added = 0;
    while !stop.get() {
        let name = format!("unrelated-{round}-{at}-{added}");
        admin
            .role_add(pb::AuthRoleAddRequest { name })
            .await
            .unwrap();
        added += 1;
    }
    added
}

/// Runs the workload on several concurrent clients that are logged in as `alice`, and returns the elapsed time. Every
/// call must succeed.
async fn time_workload(addresses: &[String]) -> Duration {
    let mut workers = JoinSet::new();
    let mut clients = Vec::new();
    for address in addresses {
        let client = GrpcTestClient::anonymous(address);
        clients.push(client.logged_in("alice", "alicepw").await);
    }
    let start = Instant::now();
    for worker in 0..WORKERS {
        workers.spawn_local(run_worker(clients.clone(), worker));
    }
    workers.join_all().await;
    start.elapsed()
}

async fn run_worker(clients: Vec<GrpcTestClient>, worker: usize) {
    let key = format!("foo/{worker}");
    for call in 0..CALLS {
        let client = &clients[(worker + call) % clients.len()];
        let response = match call % 4 {
            0 | 1 => client.set(&key, "1").await.map(drop),
            2 => client.get(&key).await.map(drop),
            _ => create_or_read(client, &key).await,
        };
        assert_eq!(
            response.err().map(|status| status.message().to_owned()),
            None
        );
    }
}

async fn create_or_read(client: &GrpcTestClient, key: &str) -> Result<(), Status> {
    let key = bytes::Bytes::from(key.to_owned());
    let put = pb::PutRequest {
        key: key.clone(),
        ..Default::default()
    };
    let range = pb::RangeRequest {
        key: key.clone(),
        ..Default::default()
    };
    let op = |request| {
        vec![pb::RequestOp {
            request: Some(request),
        }]
    };
    let message = pb::TxnRequest {
        compare: vec![pb::Compare {
            key,
            result: CompareResult::Equal.into(),
            target: CompareTarget::Version.into(),
            target_union: Some(TargetUnion::Version(0)),
            ..Default::default()
        }],
        success: op(pb::request_op::Request::RequestPut(put.clone())),
        failure: [
            op(pb::request_op::Request::RequestRange(range)),
            op(pb::request_op::Request::RequestPut(put)),
        ]
        .concat(),
    };
    client.txn(message).await.map(drop)
}
