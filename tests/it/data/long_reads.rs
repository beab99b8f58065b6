//! Tests that reading or checking many keys does not stop a member's other work.

use crate::client::{GrpcTestClient, block_on};
use crate::data::watch_cancellation::WatchSession;
use crate::etcdctl::EtcdctlRunner;
use crate::harness::{GatehouseCluster, scratch_dir};
use futures_util::future::join_all;
use gatehouse::pb::etcdserverpb as pb;
use pb::watch_create_request::FilterType;
use pb::watch_request::RequestUnion;
use std::cell::Cell;
use std::time::Duration;

/// Calls that must be answered during a long read. A blocked member answers only the few before and after it.
const CALLS_MIN: usize = 15;

/// Only detects a hang. The last of many large reads waits for all others, which takes over ten seconds on a slow machine.
const QUEUED_READ_TIMEOUT: Duration = Duration::from_secs(180);

/// Asserts that the member answers other calls during `read`, in one of several attempts, because the machine may be busy.
async fn assert_serves_during(name: &str, client: &GrpcTestClient, read: impl AsyncFn()) {
    let mut counts = Vec::new();
    while counts.last().is_none_or(|calls| *calls < CALLS_MIN) {
        assert!(counts.len() < 10, "calls during {name}: {counts:?}");
        let mut calls = 0;
        let others = async {
            loop {
                client.get("other").await.unwrap();
                calls += 1;
            }
        };
        tokio::select! {
            biased;
            () = read() => {}
            () = others => {}
        }
        counts.push(calls);
    }
}

/// Returns a transaction that writes 10,000 keys with the prefix `k`.
fn many_puts(batch: u32, lease: i64) -> pb::TxnRequest {
    let put = |key| pb::RequestOp {
        request: Some(pb::request_op::Request::RequestPut(pb::PutRequest {
            key: format!("k{batch}-{key}").into(),
            lease,
            ..Default::default()
        })),
    };
    pb::TxnRequest {
        success: (0..10_000).map(put).collect(),
        ..Default::default()
    }
}

/// If each put checked each key of the lease, the second transaction would time out.
#[test]
fn user_can_attach_many_keys_to_one_lease() {
    let cluster = GatehouseCluster::start_in_memory(&["--max-txn-ops=10000", "--bcrypt-cost=4"]);
    let address = cluster.members[0].address();
    for command in [
        "user add root:rootpw",
        "user grant-role root root",
        "user add bob:bobpw",
        "role add writer",
        "role grant-permission writer write k l",
        "user grant-role bob writer",
        "auth enable",
    ] {
        assert_eq!(EtcdctlRunner::anonymous(&address).run(command).code, 0);
    }
    block_on(async {
        let bob = GrpcTestClient::anonymous(&address)
            .logged_in("bob", "bobpw")
            .await;
        bob.lease_grant(pb::LeaseGrantRequest { id: 7, ttl: 600 })
            .await
            .unwrap();
        for batch in 0..2 {
            bob.txn(many_puts(batch, 7)).await.unwrap();
        }
    });
}

#[test]
fn member_with_one_worker_serves_during_long_reads() {
    let mut cluster = GatehouseCluster::prepare_in(scratch_dir(), 1, &["--max-txn-ops=10000"]);
    let member = &mut cluster.members[0];
    member
        .environment
        .push(("TOKIO_WORKER_THREADS", "1".to_owned()));
    member.start();
    member.wait_until_ready(1);
    let address = member.address();
    let connect = || GrpcTestClient::anonymous(&address).with_timeout(QUEUED_READ_TIMEOUT);
    let client = connect();
    block_on(async {
        for batch in 0..10 {
            client.txn(many_puts(batch, 0)).await.unwrap();
        }
        let hash = async || {
            client
                .hash_kv(pb::HashKvRequest { revision: -1 })
                .await
                .unwrap();
        };
        assert_serves_during("a hash", &client, hash).await;
        let sorted = pb::RangeRequest {
            key: "k".into(),
            range_end: "l".into(),
            limit: 1,
            sort_target: pb::range_request::SortTarget::Value.into(),
            ..Default::default()
        };
        let range = async || drop(client.range(sorted.clone()).await.unwrap());
        assert_serves_during("a range", &client, range).await;
        // Each running read has a thread, which stays for some seconds afterwards.
        let done = Cell::new(0);
        let flood = (0..30).map(async |_| {
            range().await;
            done.set(done.get() + 1);
        });
        let other_connection = async {
            while done.get() == 0 {
                client.get("other").await.unwrap();
            }
            connect().range(sorted.clone()).await.unwrap();
            assert!(done.get() < 20, "the read waited for {} others", done.get());
        };
        tokio::join!(join_all(flood), other_connection);
        let threads = std::fs::read_dir(format!("/proc/{}/task", member.pid()))
            .unwrap()
            .count();
        assert!(threads < 25, "{threads}");

        let delete = pb::DeleteRangeRequest {
            key: "k".into(),
            range_end: "l".into(),
            prev_kv: false,
        };
        let deleted = client.delete_range(delete).await.unwrap();
        client.set("k", "last").await.unwrap();
        let past_count = pb::RangeRequest {
            revision: deleted.header.unwrap().revision - 1,
            count_only: true,
            ..sorted
        };
        let count = async || drop(client.range(past_count.clone()).await.unwrap());
        assert_serves_during("a count at a past revision", &client, count).await;
        let create = pb::WatchCreateRequest {
            key: "k".into(),
            range_end: "l".into(),
            start_revision: deleted.header.unwrap().revision,
            filters: vec![FilterType::Nodelete.into()],
            ..Default::default()
        };
        let scan = async || {
            let mut watch = WatchSession::open(&address, None).await;
            watch.send(RequestUnion::CreateRequest(create.clone()));
            while watch.next().await.events.is_empty() {}
        };
        assert_serves_during("a scan", &client, scan).await;
        // More scans than may run at once.
        join_all((0..10).map(|_| scan())).await;
    });
}
