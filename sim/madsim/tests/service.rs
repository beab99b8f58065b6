//! Tests what a service's own test uses: seeds, flags, changes of access, faults and the report of a failure.

extern crate simulated_tokio as tokio;

use gatehouse_madsim::pb::etcdserverpb as pb;
use gatehouse_madsim::{Access, Cluster, DiskOperation, MachineRunState, Members, simulate};
use madsim::runtime::Handle;
use pb::{
    auth_client::AuthClient, kv_client::KvClient, lease_client::LeaseClient,
    watch_client::WatchClient,
};
use std::collections::BTreeSet;
use std::panic::catch_unwind;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use tonic::codegen::tokio_stream::{self, StreamExt as _};
use tonic::{Code, Request, Status, Streaming};

const SECOND: Duration = Duration::from_secs(1);

fn cluster(members: u8) -> Cluster {
    Cluster::new(members)
        .auth("root-secret")
        .role("writer", Access::ReadWrite, "/app/")
        .role("writer", Access::Read, "/shared/")
        .user("app", "app-secret", &["writer"])
}

async fn start(members: u8, flags: &[&str]) -> Members {
    let cluster = cluster(members).flags(flags.iter().copied());
    cluster.start(&Handle::current()).await
}

async fn log_in(etcd: &Members, password: &str) -> Result<String, Status> {
    let (name, password) = ("app".to_owned(), password.to_owned());
    let mut client = AuthClient::new(etcd.channel());
    let response = client.authenticate(pb::AuthenticateRequest { name, password });
    Ok(response.await?.into_inner().token)
}

fn with_token<M>(message: M, token: &str) -> Request<M> {
    let mut request = Request::new(message);
    let token = token.parse().expect("a token is a valid header value");
    request.metadata_mut().insert("token", token);
    request
}

async fn put(etcd: &Members, token: &str, key: &'static str) -> Code {
    let request = pb::PutRequest {
        key: key.into(),
        value: vec![0; 100].into(),
        ..Default::default()
    };
    let result = KvClient::new(etcd.channel())
        .put(with_token(request, token))
        .await;
    result.map_or_else(|status| status.code(), |_| Code::Ok)
}

async fn watch(etcd: &Members, token: &str, key: &'static str) -> Streaming<pb::WatchResponse> {
    let create = pb::WatchCreateRequest {
        key: key.into(),
        ..Default::default()
    };
    let request_union = Some(pb::watch_request::RequestUnion::CreateRequest(create));
    let requests =
        tokio_stream::once(pb::WatchRequest { request_union }).chain(tokio_stream::pending());
    let mut client = WatchClient::new(etcd.channel_to(1));
    let stream = client.watch(with_token(requests, token)).await;
    stream.expect("the stream opens").into_inner()
}

async fn next(watch: &mut Streaming<pb::WatchResponse>) -> pb::WatchResponse {
    let response = watch.message().await.expect("the stream works");
    response.expect("the stream is open")
}

/// Returns the message with which `test` panics.
fn failure(test: impl FnOnce() + std::panic::UnwindSafe) -> String {
    let panic = catch_unwind(test).expect_err("the test fails");
    let text = panic.downcast_ref::<&str>().map(ToString::to_string);
    text.unwrap_or_else(|| *panic.downcast().expect("the panic has a message"))
}

/// Runs another test of this file with `variables`, and returns all its output.
fn output_of(test: &str, variables: &[(&str, &str)]) -> String {
    let mut command = Command::new(std::env::current_exe().expect("the program exists"));
    command.args([test, "--exact", "--nocapture", "--quiet"]);
    let output = command.envs(variables.iter().copied()).output();
    let output = output.expect("the program starts");
    String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned()
}

/// tokio wakes the receivers in an order that depends on a counter of the process.
#[test]
fn receivers_of_a_watch_channel_all_wake() {
    simulate(6, async || {
        let (sender, receiver) = tokio::sync::watch::channel(());
        let tasks = Vec::from_iter((1..=8).map(|number| {
            let mut receiver = receiver.clone();
            tokio::spawn(async move {
                receiver.changed().await.unwrap();
                sleep(number * u32::from(madsim::rand::random::<u8>()) * SECOND / 100).await;
            })
        }));
        sleep(SECOND).await;
        sender.send(()).unwrap();
        for task in tasks {
            task.await.unwrap();
        }
    });
}

#[test]
fn seed_gives_the_same_run_in_a_batch_and_alone() {
    let results = |variables: &[(&str, &str)]| {
        let output = output_of("receivers_of_a_watch_channel_all_wake", variables);
        let lines = output.lines().filter(|line| line.starts_with("seed "));
        Vec::from_iter(lines.map(ToOwned::to_owned))
    };
    let alone = (1..=6).flat_map(|seed| results(&[("MADSIM_TEST_SEED", &seed.to_string())]));
    let alone = Vec::from_iter(alone);
    assert_eq!(alone.len(), 6);
    assert_eq!(results(&[]), alone);
    assert_eq!(results(&[("MADSIM_TEST_CHECK_DETERMINISM", "1")]), alone);
    assert_eq!(results(&[("RUST_LOG", "trace")]), alone);
    assert_eq!(
        results(&[("MADSIM_TEST_SEED", "3"), ("MADSIM_TEST_NUM", "2")]),
        alone[2..4]
    );
}

#[test]
fn state_of_the_process_does_not_reach_the_next_seed_or_call() {
    static RUNS: AtomicU64 = AtomicU64::new(0);
    for _ in 0..2 {
        simulate(3, async || {
            assert_eq!(RUNS.fetch_add(1, Ordering::Relaxed), 0)
        });
    }
}

#[test]
fn failure_names_the_lowest_failing_seed_and_its_command() {
    simulate(1, async || {});
    let message = failure(|| simulate(20, async || assert!(Handle::current().seed() < 4)));
    let command = message.lines().last().unwrap();
    assert!(command.starts_with("MADSIM_TEST_SEED=4 "), "{message}");
    assert!(
        command.ends_with(" --exact failure_names_the_lowest_failing_seed_and_its_command"),
        "{message}"
    );
}

#[test]
fn printed_command_keeps_the_build_settings_and_runs_an_ignored_test() {
    if std::env::var_os("CARGO_PROFILE_SIM_LTO").is_some() {
        simulate(1, async || panic!());
    }
    let name = "printed_command_keeps_the_build_settings_and_runs_an_ignored_test";
    let output = Command::new(std::env::current_exe().unwrap())
        .args([name, "--include-ignored"])
        .env("CARGO_BUILD_RUSTFLAGS", "--cfg madsim")
        .env("CARGO_PROFILE_SIM_LTO", "off")
        .env("CARGO_REGISTRY_TOKEN", "registry-secret")
        .output();
    let output = String::from_utf8(output.unwrap().stdout).unwrap();
    for part in [
        " CARGO_BUILD_RUSTFLAGS='--cfg madsim' ",
        " CARGO_PROFILE_SIM_LTO=off ",
        &format!(" --include-ignored --exact {name}\n"),
    ] {
        assert!(output.contains(part), "{output}");
    }
    assert!(!output.contains("registry-secret"), "{output}");
}

#[test]
fn determinism_check_fails_a_test_whose_runs_differ() {
    let variable = "MADSIM_TEST_CHECK_DETERMINISM";
    if std::env::var_os(variable).is_some() {
        return simulate(1, async || eprintln!("{}", std::process::id()));
    }
    let name = "determinism_check_fails_a_test_whose_runs_differ";
    let output = output_of(name, &[(variable, "1")]);
    assert!(output.contains("a second run differs"), "{output}");
}

#[test]
fn task_that_never_yields_fails_its_seed_with_a_report() {
    let variable = "GATEHOUSE_MADSIM_STALL_LIMIT";
    if std::env::var_os(variable).is_some() {
        return simulate(1, async || {
            start(1, &[]).await.kill(1);
            loop {
                std::future::ready(()).await;
            }
        });
    }
    let name = "task_that_never_yields_fails_its_seed_with_a_report";
    let output = output_of(name, &[(variable, "2")]);
    for part in ["has not yielded", "kill member 1", "seed 1 failed"] {
        assert!(output.contains(part), "{output}");
    }
}

#[test]
#[should_panic(expected = "time limit exceeded")]
fn test_that_waits_for_ever_fails() {
    simulate(1, async || {
        loop {
            sleep(60 * SECOND).await;
        }
    });
}

#[test]
#[should_panic(expected = "did not finish the simulation")]
fn process_that_exits_early_does_not_pass() {
    simulate(1, async || std::process::exit(0));
}

#[test]
fn report_lists_faults_changes_and_failed_calls_in_order_and_no_secret() {
    let message = failure(|| {
        simulate(1, async || {
            let etcd = start(1, &[]).await;
            let token = log_in(&etcd, "app-secret").await.unwrap();
            let mut watch = watch(&etcd, &token, "/app/a").await;
            next(&mut watch).await;
            etcd.revoke_role("app", "writer").await;
            next(&mut watch).await;
            etcd.change_password("app", "new-secret").await;
            for _ in 0..100 {
                put(&etcd, &token, "/app/a").await;
            }
            etcd.pause(1);
            let _ = timeout(3 * SECOND / 2, put(&etcd, &token, "/app/a")).await;
            etcd.kill(1);
            put(&etcd, &token, "/app/a").await;
            panic!("token starts with {}", &token[..8]);
        });
    });
    let (panic, mut report) = message.split_once("The last faults").unwrap();
    let token = &panic.split_once("token starts with ").unwrap().1[..8];
    assert!(
        !report.contains(token) && !report.contains("-secret"),
        "{report}"
    );
    for line in [
        " s      test: Watch at 10.79.0.1:2379 was created",
        " s  revoke role writer from user app",
        "Watch at 10.79.0.1:2379 was cancelled: ",
        "permission denied",
        "change the password of user app",
        "Put at 10.79.0.1:2379 failed: etcdserver: invalid auth token (100 times, until ",
        "pause member 1 (10.79.0.1)",
        "Put at 10.79.0.1:2379 timed out or was dropped",
        "kill member 1",
        "Put at 10.79.0.1:2379 failed: not sent",
    ] {
        report = report
            .split_once(line)
            .unwrap_or_else(|| panic!("no {line} in {message}"))
            .1;
    }
}

#[test]
fn report_has_a_call_that_found_no_member_and_a_fault_before_many_expiries() {
    let message = failure(|| {
        simulate(1, async || {
            let etcd = start(1, &[]).await;
            let token = log_in(&etcd, "app-secret").await.unwrap();
            let mut leases = LeaseClient::new(etcd.channel());
            for id in 1..=40 {
                let grant = with_token(pb::LeaseGrantRequest { ttl: 5, id }, &token);
                leases.lease_grant(grant).await.unwrap();
            }
            etcd.pause(1);
            let _ = timeout(SECOND / 2, put(&etcd, &token, "/app/a")).await;
            etcd.inject_faults(Duration::ZERO).await;
            etcd.expire_tokens().await;
            sleep(90 * SECOND).await;
            panic!();
        });
    });
    for line in [
        "pause member 1",
        "Put (not sent yet) timed out or was dropped",
        "heal all faults",
        "expire simple tokens: 1",
        "expire lease 28",
    ] {
        assert!(message.contains(line), "no {line} in {message}");
    }
}

#[test]
fn debug_log_has_cancelled_watches_and_nothing_of_h2() {
    let log = output_of(
        "expired_token_fails_new_calls_and_spares_open_watches",
        &[("RUST_LOG", "debug"), ("MADSIM_TEST_NUM", "1")],
    );
    assert!(
        log.contains("was cancelled") && log.contains("call rejected"),
        "{log}"
    );
    assert!(!log.contains("h2::"), "{log}");
}

#[test]
fn expired_token_fails_new_calls_and_spares_open_watches() {
    simulate(5, async || {
        let etcd = start(3, &[]).await;
        let token = log_in(&etcd, "app-secret").await.unwrap();
        let mut open = watch(&etcd, &token, "/app/a").await;
        assert!(!next(&mut open).await.canceled);
        etcd.expire_tokens().await;
        let refused = next(&mut watch(&etcd, &token, "/app/a").await).await;
        assert!(refused.cancel_reason.contains("invalid auth token"));
        assert_eq!(put(&etcd, &token, "/app/a").await, Code::Unauthenticated);
        let token = log_in(&etcd, "app-secret").await.unwrap();
        assert_eq!(put(&etcd, &token, "/app/a").await, Code::Ok);
        assert_eq!(next(&mut open).await.events.len(), 1);
    });
}

#[test]
fn user_has_the_access_of_its_roles_and_changes_outlast_a_frozen_leader() {
    simulate(3, async || {
        let etcd = start(3, &[]).await;
        let token = log_in(&etcd, "app-secret").await.unwrap();
        assert_eq!(put(&etcd, &token, "/app/a").await, Code::Ok);
        assert_eq!(put(&etcd, &token, "/app0").await, Code::PermissionDenied);
        assert_eq!(
            put(&etcd, &token, "/shared/a").await,
            Code::PermissionDenied
        );
        assert!(
            !next(&mut watch(&etcd, &token, "/shared/a").await)
                .await
                .canceled
        );

        let frozen = etcd.leader().unwrap();
        etcd.pause(frozen);
        etcd.revoke_role("app", "writer").await;
        assert_eq!(put(&etcd, &token, "/app/a").await, Code::PermissionDenied);
        etcd.grant_role("app", "writer").await;
        // The frozen member still has the first attempt of the revocation in its queue.
        etcd.resume(frozen);
        sleep(5 * SECOND).await;
        assert_eq!(put(&etcd, &token, "/app/a").await, Code::Ok);

        etcd.change_password("app", "new-secret").await;
        log_in(&etcd, "new-secret").await.unwrap();
        let old = log_in(&etcd, "app-secret").await.unwrap_err();
        assert_eq!(old.code(), Code::InvalidArgument);
    });
}

#[test]
fn access_to_the_same_prefix_adds_up() {
    simulate(1, async || {
        let cluster = cluster(1).role("writer", Access::Write, "/shared/");
        let etcd = cluster.start(&Handle::current()).await;
        let token = log_in(&etcd, "app-secret").await.unwrap();
        assert_eq!(put(&etcd, &token, "/shared/a").await, Code::Ok);
        let mut watch = watch(&etcd, &token, "/shared/a").await;
        assert!(!next(&mut watch).await.canceled);
    });
}

#[test]
#[should_panic(expected = "cannot grant role writer to user typo: user name not found")]
fn rejected_change_of_access_panics() {
    simulate(1, async || {
        start(1, &[]).await.grant_role("typo", "writer").await
    });
}

#[test]
#[should_panic(expected = "no effect without `Cluster::auth`")]
fn user_without_auth_panics() {
    simulate(1, async || {
        drop(
            Cluster::new(1)
                .user("app", "", &[])
                .start(&Handle::current())
                .await,
        )
    });
}

#[test]
fn debug_output_of_a_cluster_has_no_password() {
    assert!(!format!("{:?}", cluster(1)).contains("secret"));
}

#[test]
fn flags_set_the_kind_and_lifetime_of_tokens() {
    for (flag, dots) in [
        ("--auth-token-ttl=5", 1),
        (
            "--auth-token=jwt,sign-method=RS256,priv-key=absent.key,ttl=5s",
            2,
        ),
    ] {
        simulate(1, async move || {
            let etcd = start(3, &[flag]).await;
            let token = log_in(&etcd, "app-secret").await.unwrap();
            assert_eq!(token.matches('.').count(), dots);
            for member in 1..=3 {
                let range = pb::RangeRequest {
                    key: "/app/a".into(),
                    ..Default::default()
                };
                let mut client = KvClient::new(etcd.channel_to(member));
                client.range(with_token(range, &token)).await.unwrap();
            }
            sleep(11 * SECOND).await;
            assert_eq!(put(&etcd, &token, "/app/a").await, Code::Unauthenticated);
        });
    }
}

#[test]
fn flags_set_the_check_of_watches_and_the_quota() {
    simulate(1, async || {
        let etcd = start(1, &["--watch-auth", "create", "--quota-backend-bytes=1000"]).await;
        let token = log_in(&etcd, "app-secret").await.unwrap();
        let mut watch = watch(&etcd, &token, "/app/a").await;
        next(&mut watch).await;
        etcd.revoke_role("app", "writer").await;
        assert!(timeout(5 * SECOND, next(&mut watch)).await.is_err());
        etcd.grant_role("app", "writer").await;
        for _ in 0..20 {
            put(&etcd, &token, "/app/a").await;
        }
        assert_eq!(put(&etcd, &token, "/app/a").await, Code::ResourceExhausted);
    });
}

#[test]
fn stream_outlives_a_rejected_watch_only_with_watch_auth_create() {
    for (flag, stays_open) in [
        ("--watch-auth=create", true),
        ("--watch-auth=changes", false),
    ] {
        simulate(1, async move || {
            let etcd = start(1, &[flag]).await;
            let mut watch = watch(&etcd, "stale.1", "/app/a").await;
            assert!(next(&mut watch).await.canceled);
            assert_eq!(
                timeout(60 * SECOND, watch.message()).await.is_err(),
                stays_open
            );
        });
    }
}

#[test]
fn flags_that_cannot_take_effect_panic() {
    for (flag, expected) in [
        ("--watch-aut=create", "unexpected argument"),
        ("--auth-token-ttl=0x", "invalid value"),
        ("--election-timeout=100", "at least five times"),
        ("--data-dir=data", "does not take --data-dir"),
        ("--auto-tls", "does not take --auto-tls"),
        ("--config-file=etcd.yaml", "cannot read --config-file"),
        ("--auth-token=jwt,jwks=keys", "does not take jwks"),
    ] {
        let message = failure(|| drop(Cluster::new(1).flags([flag])));
        assert!(message.contains(expected), "{flag}: {message}");
    }
}

#[test]
fn injecting_faults_restarts_a_member_that_a_disk_error_has_stopped() {
    simulate(1, async || {
        let etcd = start(1, &[]).await;
        let disk = etcd.machine_of(1).disk();
        disk.set_failing(DiskOperation::Sync, Some(1));
        let stopped = log_in(&etcd, "app-secret").await.unwrap_err();
        assert_eq!(stopped.code(), Code::Unavailable);
        sleep(SECOND).await;
        timeout(60 * SECOND, etcd.inject_faults(Duration::ZERO))
            .await
            .unwrap();
        log_in(&etcd, "app-secret").await.unwrap();
    });
}

#[test]
fn injected_faults_hit_members_and_tokens_and_are_healed() {
    simulate(2, async || {
        let etcd = Arc::new(start(3, &[]).await);
        let token = log_in(&etcd, "app-secret").await.unwrap();
        let (start, nemesis) = (Instant::now(), Arc::clone(&etcd));
        let faults = tokio::spawn(async move { nemesis.inject_faults(150 * SECOND).await });
        let mut seen = BTreeSet::new();
        while !faults.is_finished() {
            for member in 1..=3 {
                let mut client = KvClient::new(etcd.tonic_channel_to(member));
                let answer = timeout(SECOND / 5, client.range(pb::RangeRequest::default())).await;
                let is_refused = answer.is_ok_and(|answer| {
                    answer.is_err_and(|status| status.code() == Code::Unavailable)
                });
                seen.insert(match etcd.machine_of(member).condition() {
                    MachineRunState::Up if is_refused => "isolated",
                    MachineRunState::Up => "up",
                    MachineRunState::Paused => "paused",
                    MachineRunState::Down => "down",
                });
            }
            sleep(SECOND).await;
        }
        assert_eq!(Vec::from_iter(seen), ["down", "isolated", "paused", "up"]);
        assert!((150..170).contains(&start.elapsed().as_secs()));
        assert!((1..=3).all(|member| etcd.machine_of(member).condition() == MachineRunState::Up));
        assert_eq!(put(&etcd, &token, "/app/a").await, Code::Unauthenticated);
        let token = log_in(&etcd, "app-secret").await.unwrap();
        assert_eq!(put(&etcd, &token, "/app/a").await, Code::Ok);
    });
}
