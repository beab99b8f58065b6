//! Tests that long reads of the store do not occupy the runtime's workers, which also serve the peers.

use crate::client::{GrpcTestClient, block_on};
use crate::harness::{GatehouseCluster, scratch_dir};
use crate::watch_cancellation::WatchSession;
use gatehouse::pb::etcdserverpb as pb;
use pb::watch_create_request::FilterType;
use pb::watch_request::RequestUnion;

/// Calls that must be answered during a long read. A blocked member answers only the few before and after it.
const CALLS_MIN: usize = 15;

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

#[test]
fn member_with_one_worker_serves_during_a_hash_and_a_scan_for_a_watch() {
    let mut cluster = GatehouseCluster::prepare_in(scratch_dir(), 1, &["--max-txn-ops=10000"]);
    let member = &mut cluster.members[0];
    member
        .environment
        .push(("TOKIO_WORKER_THREADS", "1".to_owned()));
    member.start();
    member.wait_until_ready(1);
    let address = member.address();
    let client = GrpcTestClient::anonymous(&address);
    block_on(async {
        for batch in 0..10 {
            let put = |key| pb::RequestOp {
                request: Some(pb::request_op::Request::RequestPut(pb::PutRequest {
                    key: format!("k{batch}-{key}").into(),
                    ..Default::default()
                })),
            };
            let success = (0..10_000).map(put).collect();
            client
                .txn(pb::TxnRequest {
                    success,
                    ..Default::default()
                })
                .await
                .unwrap();
        }
        let hash = async || {
            drop(
                client
                    .hash_kv(pb::HashKvRequest { revision: -1 })
                    .await
                    .unwrap(),
            )
        };
        assert_serves_during("a hash", &client, hash).await;

        let delete = pb::DeleteRangeRequest {
            key: "k".into(),
            range_end: "l".into(),
            prev_kv: false,
        };
        let deleted = client.delete_range(delete).await.unwrap();
        client.set("k", "last").await.unwrap();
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
    });
}
