//! Tests that a compaction of many key versions does not hold up other requests, and survives a crash.

use crate::client::{GrpcTestClient, block_on};
use crate::harness::{GatehouseCluster, eventually};
use gatehouse::pb::etcdserverpb as pb;

const KEYS: i64 = 100;
const ROUNDS: i64 = 500;

/// Upper bound on the store size after compaction, in bytes. The bound leaves room for one version of each key, and is
/// far below the store size before compaction.
const COMPACTED_BYTES_MAX: i64 = 50_000;

/// Overwrites every test key `ROUNDS` times, and returns the revision of the last write. Stops early if the store
/// reaches its quota.
async fn overwrite(client: &GrpcTestClient) -> i64 {
    let put = |key| pb::RequestOp {
        request: Some(pb::request_op::Request::RequestPut(pb::PutRequest {
            key: format!("key-{key}").into(),
            ..Default::default()
        })),
    };
    let txn = pb::TxnRequest {
        success: (0..KEYS).map(put).collect(),
        ..Default::default()
    };
    let mut revision = 0;
    for _ in 0..ROUNDS {
        match client.txn(txn.clone()).await {
            Ok(response) => revision = response.header.unwrap().revision,
            Err(status) if status.code() == tonic::Code::ResourceExhausted => break,
            Err(status) => panic!("{status}"),
        }
    }
    revision
}

async fn bytes_in_use(client: &GrpcTestClient) -> i64 {
    let status = client.status(pb::StatusRequest {}).await.unwrap();
    status.db_size_in_use
}

#[test]
fn puts_proceed_while_a_physical_compaction_is_freeing_space() {
    let cluster = GatehouseCluster::start_in_memory(&[]);
    let client = GrpcTestClient::anonymous(&cluster.members[0].address());
    block_on(async {
        let (revision, physical) = (overwrite(&client).await, true);
        assert!(bytes_in_use(&client).await > 10 * COMPACTED_BYTES_MAX);
        let mut puts = 0;
        let writer = async {
            loop {
                client.set("other", "value").await.unwrap();
                puts += 1;
            }
        };
        tokio::select! {
            biased;
            done = client.compact(pb::CompactionRequest { revision, physical }) => done.unwrap(),
            never = writer => never,
        };
        assert!(bytes_in_use(&client).await < COMPACTED_BYTES_MAX);
        assert!(puts >= 5, "{puts} puts during the compaction");
    });
}

#[test]
fn compaction_of_a_full_store_frees_space_before_responding() {
    let quota = 10 * COMPACTED_BYTES_MAX;
    let cluster = GatehouseCluster::start_in_memory(&[&format!("--quota-backend-bytes={quota}")]);
    let client = GrpcTestClient::anonymous(&cluster.members[0].address());
    block_on(async {
        let (revision, physical) = (overwrite(&client).await, false);
        let status = client.status(pb::StatusRequest {}).await.unwrap();
        assert!(status.errors[0].contains("NOSPACE"), "{status:?}");
        let compaction = pb::CompactionRequest { revision, physical };
        client.compact(compaction).await.unwrap();
        assert!(bytes_in_use(&client).await < COMPACTED_BYTES_MAX);
    });
}

#[test]
fn compaction_interrupted_by_a_kill_completes_after_restart() {
    let mut cluster = GatehouseCluster::start_in_memory(&[]);
    let address = cluster.members[0].address();
    let hash = async |client: &GrpcTestClient| {
        let hashed = client.hash_kv(pb::HashKvRequest::default()).await.unwrap();
        (hashed.hash, hashed.compact_revision)
    };
    let before = block_on(async {
        let client = GrpcTestClient::anonymous(&address);
        let (revision, physical) = (overwrite(&client).await, false);
        let compaction = pb::CompactionRequest { revision, physical };
        client.compact(compaction).await.unwrap();
        hash(&client).await
    });
    cluster.members[0].kill();
    cluster.members[0].start();
    cluster.members[0].wait_until_ready(2);
    eventually("the end of the compaction", || {
        let client = GrpcTestClient::anonymous(&address);
        (block_on(bytes_in_use(&client)) < COMPACTED_BYTES_MAX).then_some(())
    });
    assert_eq!(block_on(hash(&GrpcTestClient::anonymous(&address))), before);
}

/// The allocator would otherwise return the memory from the event loop, which then stops during a compaction.
#[test]
fn free_memory_is_returned_in_the_background() {
    let mut cluster = GatehouseCluster::prepare(1, &[]);
    let member = &mut cluster.members[0];
    // Only the background task can return memory before this delay, which is in milliseconds.
    member.environment = vec![("MIMALLOC_PURGE_DELAY", "600000".to_owned())];
    member.start();
    member.wait_until_ready(1);
    let client = || GrpcTestClient::anonymous(&member.address());
    block_on(client().set("key", &"v".repeat(1_000_000))).unwrap();
    let limit = member.memory_bytes("VmRSS") + 20_000_000;
    let get = pb::RequestOp {
        request: Some(pb::request_op::Request::RequestRange(pb::RangeRequest {
            key: "key".into(),
            ..Default::default()
        })),
    };
    let txn = pb::TxnRequest {
        success: vec![get; 50],
        ..Default::default()
    };
    // The response is too large for the client, but the member has built it.
    let _ = block_on(client().txn(txn));
    assert!(member.memory_bytes("VmHWM") > limit + 20_000_000);
    eventually("the memory of the response is returned", || {
        (member.memory_bytes("VmRSS") < limit).then_some(())
    });
}
