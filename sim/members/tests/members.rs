//! Tests the simulated cluster through its public API, as another project would use it.

extern crate simulated_tokio as tokio;

use gatehouse_madsim::pb::etcdserverpb as pb;
use gatehouse_madsim::{AnyChannel, Cluster, Members};
use madsim::runtime::{Handle, Runtime};
use pb::auth_client::AuthClient;
use pb::kv_client::KvClient;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tonic::{Code, Request, Status};

/// Runs `test` with a few seeds, each on its own thread. The test runs on a node with an IP address, which clients
/// need.
fn on_seeds<F: Future<Output = ()> + 'static>(test: fn(Handle) -> F) {
    for seed in 1..=3 {
        let run = move || {
            let mut runtime = Runtime::with_seed_and_config(seed, madsim::Config::default());
            runtime.set_time_limit(Duration::from_secs(60));
            runtime.block_on(async {
                let handle = Handle::current();
                let is_over = Arc::new(AtomicBool::new(false));
                let tells = Arc::clone(&is_over);
                let node = handle.create_node().ip([10, 1, 0, 1].into());
                node.init(move || {
                    let (test, tells) = (test(Handle::current()), Arc::clone(&tells));
                    async move {
                        test.await;
                        tells.store(true, Ordering::Relaxed);
                    }
                })
                .build();
                while !is_over.load(Ordering::Relaxed) {
                    sleep(Duration::from_millis(10)).await;
                }
            });
        };
        std::thread::spawn(run).join().expect("it passes");
    }
}

fn signed<M>(message: M, token: &str) -> Request<M> {
    let mut request = Request::new(message);
    if !token.is_empty() {
        let token = token.parse().expect("a header's value");
        request.metadata_mut().insert("token", token);
    }
    request
}

async fn log_in(way: AnyChannel, password: &str) -> Result<String, Status> {
    let request = pb::AuthenticateRequest {
        name: "root".into(),
        password: password.into(),
    };
    let answer = AuthClient::new(way).authenticate(request).await?;
    Ok(answer.into_inner().token)
}

async fn put(way: AnyChannel, token: &str, value: &str) -> Result<(), Status> {
    let request = pb::PutRequest {
        key: "a".into(),
        value: value.to_owned().into(),
        ..pb::PutRequest::default()
    };
    let call = timeout(Duration::from_secs(8), async {
        KvClient::new(way).put(signed(request, token)).await
    });
    let late = |_| Status::deadline_exceeded("no answer");
    call.await.map_err(late)?.map(|_| ())
}

async fn read(way: AnyChannel, token: &str) -> Result<String, Status> {
    let request = pb::RangeRequest {
        key: "a".into(),
        ..pb::RangeRequest::default()
    };
    let answer = KvClient::new(way).range(signed(request, token)).await?;
    let pair = answer.into_inner().kvs.pop().expect("it was written");
    Ok(String::from_utf8_lossy(&pair.value).into_owned())
}

/// Retries `call` until it succeeds.
async fn sure<T, F: Future<Output = Result<T, Status>>>(call: impl Fn() -> F) -> T {
    loop {
        match call().await {
            Ok(done) => return done,
            Err(_) => sleep(Duration::from_millis(50)).await,
        }
    }
}

fn leader(etcd: &Members) -> u64 {
    etcd.leader().expect("somebody leads")
}

#[test]
fn whoever_is_nobody_is_refused() {
    on_seeds(|handle| async move {
        let etcd = Cluster::new(3).auth("secret").start(&handle).await;
        let refused = put(etcd.channel(), "", "1").await.unwrap_err();
        assert_eq!(refused.code(), Code::InvalidArgument, "{refused}");
        let wrong = log_in(etcd.channel(), "guess").await.unwrap_err();
        assert!(wrong.message().contains("authentication failed"), "{wrong}");
        let token = log_in(etcd.channel_to(2), "secret").await.unwrap();
        put(etcd.channel_to(3), &token, "1").await.unwrap();
        assert_eq!(read(etcd.channel_to(1), &token).await.unwrap(), "1");
    });
}

#[test]
fn what_was_acknowledged_outlasts_the_power_of_all() {
    on_seeds(|handle| async move {
        let etcd = Cluster::new(3).start(&handle).await;
        put(etcd.channel(), "", "kept").await.unwrap();
        (1..=3).for_each(|member| etcd.kill(member));
        assert_eq!(etcd.leader(), None);
        assert!(put(etcd.channel(), "", "lost").await.is_err());
        (1..=3).for_each(|member| etcd.restart(member));
        assert_eq!(sure(|| read(etcd.channel(), "")).await, "kept");
    });
}

#[test]
fn a_leader_that_is_cut_off_is_replaced() {
    on_seeds(|handle| async move {
        let etcd = Cluster::new(3).start(&handle).await;
        let first = leader(&etcd);
        etcd.isolate(first);
        let other = if first == 1 { 2 } else { 1 };
        sure(|| put(etcd.channel_to(other), "", "2")).await;
        assert_ne!(leader(&etcd), first);
        etcd.rejoin(first);
        assert_eq!(sure(|| read(etcd.channel_to(first), "")).await, "2");
    });
}

#[test]
fn a_full_disk_ends_a_member_and_not_the_cluster() {
    on_seeds(|handle| async move {
        let etcd = Cluster::new(3).start(&handle).await;
        let full = leader(&etcd);
        etcd.machine_of(full).disk().set_room(Some(0));
        let other = if full == 1 { 2 } else { 1 };
        sure(|| put(etcd.channel_to(other), "", "2")).await;
        etcd.machine_of(full).disk().set_room(None);
        etcd.restart(full);
        assert_eq!(sure(|| read(etcd.channel_to(full), "")).await, "2");
    });
}

#[test]
#[should_panic(expected = "1 to 7 members, not 8")]
fn a_cluster_has_its_limits() {
    let _ = Cluster::new(8);
}
