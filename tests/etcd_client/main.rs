//! Tests the real server with the third-party `etcd-client` crate, covering streaming calls and authentication.
//!
//! The crate needs `protoc` to build, so this is a separate test target: `cargo test-real --features etcd-client --test
//! etcd_client`.

/// Harness that runs members as child processes.
#[path = "../it/support/harness.rs"]
#[expect(
    dead_code,
    reason = "the tests in `tests/it` use the rest of the harness"
)]
mod harness;

use etcd_client::{
    Client, Compare, CompareOp, ConnectOptions, EventType, PutOptions, Txn, TxnOp, WatchOptions,
    WatchStream,
};
use harness::GatehouseCluster;
use std::time::Duration;

fn block_on(future: impl Future<Output = ()>) {
    let runtime = tokio::runtime::Builder::new_multi_thread();
    { runtime }.enable_all().build().unwrap().block_on(future);
}

async fn connect(cluster: &GatehouseCluster, user: Option<&str>) -> Client {
    let members = cluster
        .members
        .iter()
        .map(harness::GatehouseMember::address);
    let options = user.map(|name| ConnectOptions::new().with_user(name, "pw"));
    let members: Vec<String> = members.collect();
    Client::connect(members, options).await.unwrap()
}

/// Returns the next `count` watch events, formatted as `key=value` for a put and `-key` for a delete.
async fn next_events(watch: &mut WatchStream, count: usize) -> Vec<String> {
    let mut events = Vec::new();
    while events.len() < count {
        let response = tokio::time::timeout(Duration::from_secs(20), watch.message());
        let response = response.await.unwrap().unwrap().unwrap();
        for event in response.events() {
            let kv = event.kv().unwrap();
            let key = kv.key_str().unwrap();
            events.push(match event.event_type() {
                EventType::Put => format!("{key}={}", kv.value_str().unwrap()),
                EventType::Delete => format!("-{key}"),
            });
        }
    }
    events
}

#[test]
fn etcd_client_crate_works_with_auth_enabled() {
    let cluster = GatehouseCluster::start(3, &["--bcrypt-cost=4"]);
    block_on(async {
        let mut anonymous = connect(&cluster, None).await;
        anonymous.user_add("root", "pw", None).await.unwrap();
        anonymous.user_grant_role("root", "root").await.unwrap();
        anonymous.auth_enable().await.unwrap();
        let mut root = connect(&cluster, Some("root")).await;
        let options = WatchOptions::new().with_prefix();
        let mut watch = root.watch("job/", Some(options)).await.unwrap();
        assert!(watch.message().await.unwrap().unwrap().created());
        let lease = root.lease_grant(2, None).await.unwrap();
        let leased = PutOptions::new().with_lease(lease.id());
        root.put("job/1", "held", Some(leased)).await.unwrap();
        let (mut keeper, mut renewals) = root.lease_keep_alive(lease.id()).await.unwrap();
        for _ in 0..4 {
            tokio::time::sleep(Duration::from_secs(1)).await;
            keeper.keep_alive().await.unwrap();
            assert_eq!(renewals.message().await.unwrap().unwrap().ttl(), 2);
        }
        let held = Compare::value("job/1", CompareOp::Equal, "held");
        let txn = Txn::new()
            .when([held])
            .and_then([TxnOp::put("job/2", "next", None)]);
        assert!(root.txn(txn).await.unwrap().succeeded());
        // The keep-alives have stopped, so the lease expires and its key is deleted.
        assert_eq!(
            next_events(&mut watch, 3).await,
            ["job/1=held", "job/2=next", "-job/1"]
        );
        watch.request_progress().await.unwrap();
        let progress = watch.message().await.unwrap().unwrap();
        assert!(progress.events().is_empty() && !progress.canceled());
        let denied = anonymous.get("job/2", None).await.unwrap_err().to_string();
        assert!(denied.contains("user name is empty"), "{denied}");
    });
}
