//! Tests that `inject_faults` finds mistakes at the edge of a call, and that the failure names the faults that it needs.

extern crate simulated_tokio as tokio;

use gatehouse_madsim::pb::etcdserverpb as pb;
use gatehouse_madsim::{Cluster, Members, simulate};
use madsim::runtime::Handle;
use pb::{
    auth_client::AuthClient, kv_client::KvClient, lease_client::LeaseClient,
    watch_client::WatchClient,
};
use std::panic::catch_unwind;
use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use tonic::body::Body;
use tonic::codegen::tokio_stream::{self, StreamExt as _};
use tonic::{Code, Request, Status};
use tower::ServiceExt as _;
use tower::util::BoxCloneSyncService;

const SECOND: Duration = Duration::from_secs(1);
const FAULT_TIME: Duration = Duration::from_mins(1);
const KEYS: usize = 60;
const FAULTS: &str = "GATEHOUSE_MADSIM_FAULTS";

/// With the boxed error of `AnyChannel`, the compiler cannot prove that a task with a tonic client is `Send`.
type Channel = BoxCloneSyncService<http::Request<Body>, http::Response<Body>, Status>;

fn channel_to(etcd: &Members) -> Channel {
    Channel::new(etcd.channel().map_err(Status::from_error))
}

/// Returns the message of a `test` that must fail within 30 seeds.
fn failure(test: impl AsyncFnOnce() + Send + std::panic::UnwindSafe + 'static) -> String {
    let panic = catch_unwind(|| simulate(30, test)).expect_err("a seed fails");
    *panic.downcast().expect("the panic has a message")
}

fn report(message: &str) -> &str {
    let (_, rest) = message.split_once("The last faults").expect(message);
    rest.split_once("the test fails").expect(message).0
}

/// Returns the value that the printed command gives to `variable`.
fn printed(message: &str, variable: &str) -> String {
    let words = message
        .lines()
        .last()
        .and_then(shlex::split)
        .expect(message);
    let prefix = format!("{variable}=");
    let value = words.iter().find_map(|word| word.strip_prefix(&prefix));
    value.expect(message).to_owned()
}

fn needed_kinds(message: &str) -> Vec<String> {
    let faults = printed(message, FAULTS);
    let kinds = faults.split(',').filter_map(|id| id.split_once('-'));
    kinds.map(|(kind, _)| kind.to_owned()).collect()
}

/// Runs `work` on the machine `worker` during the faults, and waits for both.
async fn under_faults(etcd: &Members, work: impl Future<Output = ()> + Send + 'static) {
    let handle = Handle::current();
    let node = handle.create_node().name("worker");
    let work = node.ip([10, 1, 0, 1].into()).build().spawn(work);
    etcd.inject_faults(FAULT_TIME).await;
    work.await.expect("the worker finishes");
}

fn put(key: &str, value: &str) -> pb::PutRequest {
    pb::PutRequest {
        key: key.to_owned().into(),
        value: value.to_owned().into(),
        ..Default::default()
    }
}

async fn read_all(channel: Channel) -> Result<pb::RangeResponse, Status> {
    let all = pb::RangeRequest {
        key: "\0".into(),
        range_end: "\0".into(),
        ..Default::default()
    };
    Ok(KvClient::new(channel).range(all).await?.into_inner())
}

/// The services make their mistakes only after such an error, because a fault of a member could show them by luck.
fn is_fault_of_call(error: &Status) -> bool {
    error.message() == "connection lost"
}

/// Writes `KEYS` keys. With `is_idempotent`, a repeated transaction does nothing.
async fn write_keys(channel: Channel, is_idempotent: bool) {
    let mut client = KvClient::new(channel);
    for key in (0..KEYS).map(|number| format!("key-{number}")) {
        let is_absent = pb::Compare {
            key: key.clone().into(),
            target_union: Some(pb::compare::TargetUnion::Version(0)),
            ..Default::default()
        };
        let request = Some(pb::request_op::Request::RequestPut(put(&key, "")));
        let mut txn = pb::TxnRequest {
            compare: vec![is_absent],
            success: vec![pb::RequestOp { request }],
            ..Default::default()
        };
        while let Err(error) = client.txn(txn.clone()).await {
            if !is_idempotent && is_fault_of_call(&error) {
                txn.compare.clear();
            }
            sleep(SECOND / 10).await;
        }
        sleep(SECOND / 2).await;
    }
}

async fn writes_each_key_once(is_idempotent: bool) {
    let etcd = Cluster::new(1).start(&Handle::current()).await;
    under_faults(&etcd, write_keys(channel_to(&etcd), is_idempotent)).await;
    let keys = read_all(channel_to(&etcd)).await.expect("etcd works").kvs;
    assert!(keys.iter().all(|pair| pair.version == 1));
}

/// Counts the keys, and then those that a watch reports.
async fn follow(channel: Channel, count: &AtomicUsize, from_now: bool) -> Result<(), Status> {
    let read = read_all(channel.clone()).await?;
    count.store(read.kvs.len(), Ordering::Relaxed);
    let next = read.header.unwrap_or_default().revision + 1;
    let create = pb::WatchCreateRequest {
        key: "\0".into(),
        range_end: "\0".into(),
        start_revision: if from_now { 0 } else { next },
        ..Default::default()
    };
    let request_union = Some(pb::watch_request::RequestUnion::CreateRequest(create));
    let requests =
        tokio_stream::once(pb::WatchRequest { request_union }).chain(tokio_stream::pending());
    let mut watch = WatchClient::new(channel)
        .watch(requests)
        .await?
        .into_inner();
    while let Some(response) = watch.message().await? {
        count.fetch_add(response.events.len(), Ordering::Relaxed);
    }
    Ok(())
}

async fn cache_has_every_key(has_mistake: bool) {
    let etcd = Cluster::new(1).start(&Handle::current()).await;
    let count = Arc::new(AtomicUsize::new(0));
    let channel = channel_to(&etcd);
    let own_count = Arc::clone(&count);
    tokio::spawn(async move {
        let mut from_now = false;
        loop {
            let result = follow(channel.clone(), &own_count, from_now).await;
            from_now = has_mistake && result.is_err_and(|error| is_fault_of_call(&error));
            sleep(SECOND / 10).await;
        }
    });
    sleep(SECOND).await;
    under_faults(&etcd, write_keys(channel_to(&etcd), true)).await;
    sleep(5 * SECOND).await;
    assert_eq!(count.load(Ordering::Relaxed), KEYS);
}

#[test]
fn repeated_transaction_needs_one_lost_answer_and_the_command_repeats_that_run() {
    let test = async || writes_each_key_once(false).await;
    if std::env::var_os(FAULTS).is_some() {
        return simulate(1, test);
    }
    let message = failure(test);
    assert_eq!(needed_kinds(&message), ["lose"], "{message}");
    let fault = "s  worker: Txn at 10.79.0.1:2379 loses its answer";
    assert_eq!(message.matches(fault).count(), 1, "{message}");
    assert!(message.contains("the run below has 1. "), "{message}");
    assert!(!message.contains("differs"), "{message}");
    let again = Command::new(std::env::current_exe().unwrap())
        .args([std::thread::current().name().unwrap(), "--exact"])
        .envs([FAULTS, "MADSIM_TEST_SEED"].map(|name| (name, printed(&message, name))))
        .output();
    let again = String::from_utf8(again.unwrap().stdout).unwrap();
    assert_eq!(report(&again), report(&message));
}

#[test]
fn watch_from_now_needs_a_delayed_watch() {
    let message = failure(async || cache_has_every_key(true).await);
    assert!(needed_kinds(&message).len() <= 3, "{message}");
    let fault = "test: Watch at 10.79.0.1:2379 is delayed by";
    assert!(message.contains(fault), "{message}");
}

#[test]
fn correct_services_pass() {
    simulate(5, async || writes_each_key_once(true).await);
    simulate(5, async || cache_has_every_key(false).await);
}

#[test]
fn stream_ends_while_its_member_works() {
    let message = failure(async || {
        let etcd = Cluster::new(1).start(&Handle::current()).await;
        let channel = channel_to(&etcd);
        let count = AtomicUsize::new(0);
        tokio::spawn(async move {
            let _ = follow(channel.clone(), &count, false).await;
            let answer = timeout(SECOND / 10, read_all(channel)).await;
            assert!(!matches!(answer, Ok(Ok(_))));
        });
        sleep(SECOND).await;
        etcd.inject_faults(FAULT_TIME).await;
    });
    assert_eq!(needed_kinds(&message), ["end"], "{message}");
    assert!(message.contains("10.79.0.1:2379 is ended"), "{message}");
}

#[test]
fn ended_streams_stop_sending_and_count_as_one_fault() {
    let message = failure(async || {
        let etcd = Cluster::new(1).start(&Handle::current()).await;
        let mut leases = LeaseClient::new(channel_to(&etcd));
        let mut streams = Vec::new();
        let grant = pb::LeaseGrantRequest { ttl: 20, id: 1 };
        leases.lease_grant(grant).await.unwrap();
        for _ in 0..4 {
            let renewals = futures_util::stream::unfold((), |()| async {
                sleep(SECOND).await;
                Some((pb::LeaseKeepAliveRequest { id: 1 }, ()))
            });
            streams.push(leases.lease_keep_alive(renewals).await.unwrap());
        }
        etcd.inject_faults(FAULT_TIME).await;
        let list = leases.lease_leases(pb::LeaseLeasesRequest {}).await;
        assert_eq!(list.unwrap().into_inner().leases.len(), 1);
    });
    assert_eq!(needed_kinds(&message), ["end"], "{message}");
}

#[test]
fn abandoned_write_can_follow_a_later_write() {
    let message = failure(async || {
        let etcd = Cluster::new(1).start(&Handle::current()).await;
        let channel = channel_to(&etcd);
        let work = async move {
            let mut client = KvClient::new(channel.clone());
            for _ in 0..15 {
                let _ = timeout(SECOND / 2, client.put(put("key", "old"))).await;
                while client.put(put("key", "new")).await.is_err() {
                    sleep(SECOND).await;
                }
                sleep(3 * SECOND).await;
                if let Ok(read) = read_all(channel.clone()).await {
                    assert_eq!(read.kvs[0].value, "new");
                }
            }
        };
        under_faults(&etcd, work).await;
    });
    assert_eq!(needed_kinds(&message), ["delay"], "{message}");
}

#[test]
fn token_can_expire_between_a_login_and_the_next_call() {
    let message = failure(async || {
        let cluster = Cluster::new(1).auth("secret");
        let etcd = cluster.start(&Handle::current()).await;
        let channel = channel_to(&etcd);
        let work = async move {
            for _ in 0..30 {
                sleep(2 * SECOND).await;
                let start = Instant::now();
                let name = "root".into();
                let password = "secret".into();
                let mut auth = AuthClient::new(channel.clone());
                let login = auth.authenticate(pb::AuthenticateRequest { name, password });
                let Ok(login) = login.await else { continue };
                let mut request = Request::new(put("key", ""));
                let token = login.into_inner().token.parse().unwrap();
                request.metadata_mut().insert("token", token);
                let answer = KvClient::new(channel.clone()).put(request).await;
                let is_expired = answer.is_err_and(|it| it.code() == Code::Unauthenticated);
                assert!(!is_expired || start.elapsed() > SECOND / 2);
            }
        };
        under_faults(&etcd, work).await;
    });
    assert_eq!(needed_kinds(&message), ["tokens"], "{message}");
}

#[test]
fn faults_are_left_out_only_while_the_test_fails_in_the_same_place() {
    let message = failure(async || {
        let etcd = Cluster::new(1).start(&Handle::current()).await;
        let channel = channel_to(&etcd);
        let errors = Arc::new(Mutex::new(Vec::new()));
        let own_errors = Arc::clone(&errors);
        let work = async move {
            for _ in 0..60 {
                let error = read_all(channel.clone()).await.err();
                own_errors.lock().unwrap().extend(error);
                sleep(SECOND).await;
            }
        };
        under_faults(&etcd, work).await;
        assert!(errors.lock().unwrap().is_empty(), "a call has failed");
        assert!(std::env::var_os(FAULTS).is_none(), "another failure");
    });
    assert!(message.contains("a call has failed"), "{message}");
    assert_eq!(needed_kinds(&message).len(), 1, "{message}");
}

#[test]
fn failure_that_a_second_run_does_not_repeat_says_so() {
    let message = failure(async || {
        sleep(Duration::from_millis((std::process::id() % 100_000).into())).await;
        panic!();
    });
    assert!(
        message.contains("second run of this seed differs"),
        "{message}"
    );
}

#[test]
fn addresses_are_the_same_in_each_run_if_the_system_allows_it() {
    let message = failure(async || {
        let page = std::ptr::from_ref(&*Box::new(0)).addr() ^ (report as *const ()).addr();
        sleep(Duration::from_millis(page as u64 % 1_000_003)).await;
        panic!();
    });
    let setarch = Command::new("setarch").args(["-R", "true"]).output();
    let is_allowed = setarch.unwrap().status.success();
    assert_eq!(message.contains("differs"), !is_allowed, "{message}");
}
