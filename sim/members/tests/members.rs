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

/// Runs `test` with each of a few seeds. Each seed gets its own thread. Within the simulation, the test runs on a
/// madsim node that has an IP address, so that the test can connect to the cluster.
fn on_seeds<F: Future<Output = ()> + 'static>(test: fn(Handle) -> F) {
    for seed in 1..=3 {
        let run = move || {
            let mut runtime = Runtime::with_seed_and_config(seed, madsim::Config::default());
            runtime.set_time_limit(Duration::from_secs(60));
            runtime.block_on(async {
                let handle = Handle::current();
                let is_done = Arc::new(AtomicBool::new(false));
                let done_flag = Arc::clone(&is_done);
                let node = handle.create_node().ip([10, 1, 0, 1].into());
                node.init(move || {
                    let (test, done_flag) = (test(Handle::current()), Arc::clone(&done_flag));
                    async move {
                        test.await;
                        done_flag.store(true, Ordering::Relaxed);
                    }
                })
                .build();
                while !is_done.load(Ordering::Relaxed) {
                    sleep(Duration::from_millis(10)).await;
                }
            });
        };
        std::thread::spawn(run)
            .join()
            .expect("the test must pass with every seed");
    }
}

fn with_token<M>(message: M, token: &str) -> Request<M> {
    let mut request = Request::new(message);
    if !token.is_empty() {
        let token = token.parse().expect("a token is a valid header value");
        request.metadata_mut().insert("token", token);
    }
    request
}

async fn log_in(channel: AnyChannel, password: &str) -> Result<String, Status> {
    let request = pb::AuthenticateRequest {
        name: "root".into(),
        password: password.into(),
    };
    let response = AuthClient::new(channel).authenticate(request).await?;
    Ok(response.into_inner().token)
}

async fn put(channel: AnyChannel, token: &str, value: &str) -> Result<(), Status> {
    let request = pb::PutRequest {
        key: "a".into(),
        value: value.to_owned().into(),
        ..pb::PutRequest::default()
    };
    let call = timeout(Duration::from_secs(8), async {
        KvClient::new(channel).put(with_token(request, token)).await
    });
    let timed_out = |_| Status::deadline_exceeded("no response");
    call.await.map_err(timed_out)?.map(|_| ())
}

async fn read(channel: AnyChannel, token: &str) -> Result<String, Status> {
    let request = pb::RangeRequest {
        key: "a".into(),
        ..pb::RangeRequest::default()
    };
    let response = KvClient::new(channel)
        .range(with_token(request, token))
        .await?;
    let pair = response
        .into_inner()
        .kvs
        .pop()
        .expect("the key was written before");
    Ok(String::from_utf8_lossy(&pair.value).into_owned())
}

/// Retries `call` until it succeeds.
async fn retry_until_ok<T, F: Future<Output = Result<T, Status>>>(call: impl Fn() -> F) -> T {
    loop {
        match call().await {
            Ok(done) => return done,
            Err(_) => sleep(Duration::from_millis(50)).await,
        }
    }
}

fn leader(etcd: &Members) -> u64 {
    etcd.leader().expect("the cluster has a leader")
}

#[test]
fn cluster_with_auth_rejects_anonymous_callers_and_accepts_root() {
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
fn acknowledged_writes_survive_power_loss_on_all_members() {
    on_seeds(|handle| async move {
        let etcd = Cluster::new(3).start(&handle).await;
        put(etcd.channel(), "", "kept").await.unwrap();
        (1..=3).for_each(|member| etcd.kill(member));
        assert_eq!(etcd.leader(), None);
        assert!(put(etcd.channel(), "", "lost").await.is_err());
        (1..=3).for_each(|member| etcd.restart(member));
        assert_eq!(retry_until_ok(|| read(etcd.channel(), "")).await, "kept");
    });
}

#[test]
fn isolated_leader_is_replaced_and_catches_up_after_rejoining() {
    on_seeds(|handle| async move {
        let etcd = Cluster::new(3).start(&handle).await;
        let first = leader(&etcd);
        etcd.isolate(first);
        let other = if first == 1 { 2 } else { 1 };
        retry_until_ok(|| put(etcd.channel_to(other), "", "2")).await;
        assert_ne!(leader(&etcd), first);
        etcd.rejoin(first);
        assert_eq!(
            retry_until_ok(|| read(etcd.channel_to(first), "")).await,
            "2"
        );
    });
}

#[test]
fn cluster_keeps_serving_when_the_leaders_disk_is_full() {
    on_seeds(|handle| async move {
        let etcd = Cluster::new(3).start(&handle).await;
        let full = leader(&etcd);
        etcd.machine_of(full).disk().set_room(Some(0));
        let other = if full == 1 { 2 } else { 1 };
        retry_until_ok(|| put(etcd.channel_to(other), "", "2")).await;
        etcd.machine_of(full).disk().set_room(None);
        etcd.restart(full);
        assert_eq!(
            retry_until_ok(|| read(etcd.channel_to(full), "")).await,
            "2"
        );
    });
}

#[test]
#[should_panic(expected = "1 to 7 members, not 8")]
fn creating_a_cluster_with_more_than_seven_members_panics() {
    let _ = Cluster::new(8);
}
