//! Tests the simulated cluster through its public API, as another project would use it.

extern crate simulated_tokio as tokio;

use gatehouse_madsim::pb::etcdserverpb as pb;
use gatehouse_madsim::{AnyChannel, Cluster, Members};
use madsim::runtime::{Handle, Runtime};
use pb::auth_client::AuthClient;
use pb::cluster_client::ClusterClient;
use pb::kv_client::KvClient;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout};
use tonic::{Code, Request, Status};

/// Runs `test` with each of a few seeds.
fn on_seeds<F: Future<Output = ()> + 'static>(test: fn(Handle) -> F) {
    (1..=3).for_each(|seed| on_seed(seed, test));
}

/// Runs `test` on its own thread, and returns its result. Within the simulation, the test runs on a madsim node that
/// has an IP address, so that the test can connect to the cluster.
fn on_seed<T: Send + 'static, F: Future<Output = T> + 'static>(
    seed: u64,
    test: impl Fn(Handle) -> F + Send + Sync + 'static,
) -> T {
    let run = move || {
        let mut runtime = Runtime::with_seed_and_config(seed, madsim::Config::default());
        runtime.set_time_limit(Duration::from_secs(700));
        runtime.block_on(async {
            let (sender, mut results) = mpsc::unbounded_channel();
            let handle = Handle::current();
            let node = handle.create_node().ip([10, 1, 0, 1].into());
            node.init(move || {
                let (test, sender) = (test(Handle::current()), sender.clone());
                async move { drop(sender.send(test.await)) }
            })
            .build();
            results.recv().await.expect("the test returns")
        })
    };
    std::thread::spawn(run)
        .join()
        .expect("the test must pass with every seed")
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

/// Ways to make a member useless to its clients.
const FAULTS: [fn(&Members, u64); 4] = [
    Members::pause,
    Members::kill,
    Members::isolate,
    cut_from_peers,
];

fn cut_from_peers(etcd: &Members, member: u64) {
    let peers = (1..=3).filter(|peer| *peer != member);
    peers.for_each(|peer| etcd.cut(member, peer));
}

/// Returns the header of a serializable read, which names the member that `channel` uses.
async fn header(channel: AnyChannel) -> Result<pb::ResponseHeader, Status> {
    let request = pb::RangeRequest {
        key: "a".into(),
        serializable: true,
        ..pb::RangeRequest::default()
    };
    let response = KvClient::new(channel).range(request).await?;
    Ok(response.into_inner().header.unwrap_or_default())
}

/// Injects `fault` into `member` while a channel uses it, and writes until a write succeeds. Returns the number of
/// failed writes, the member that took over, and the time that this took.
fn fail_over(seed: u64, member: u64, fault: fn(&Members, u64)) -> (u32, u64, Duration) {
    on_seed(seed, move |handle| async move {
        let etcd = Cluster::new(3).start(&handle).await;
        let in_use =
            async |channel: AnyChannel| retry_until_ok(|| header(channel.clone())).await.member_id;
        let others = || (1..=3).filter(|other| *other != member);
        let channel = etcd.channel();
        others().for_each(|other| etcd.isolate(other));
        assert_eq!(in_use(channel.clone()).await, member);
        others().for_each(|other| etcd.rejoin(other));
        retry_until_ok(|| put(etcd.channel_to(member), "", "1")).await;
        fault(&etcd, member);
        let (start, mut failures) = (Instant::now(), 0);
        while failures < 5 && put(channel.clone(), "", "2").await.is_err() {
            failures += 1;
        }
        assert!(
            failures <= 2,
            "seed {seed}: the channel stays with member {member}"
        );
        (failures, in_use(channel).await, start.elapsed())
    })
}

#[test]
fn channel_fails_over_from_a_paused_killed_or_partitioned_member() {
    for fault in FAULTS {
        for member in 1..=3 {
            let run = fail_over(member, member, fault);
            assert_ne!(run.1, member);
            assert_eq!(
                run,
                fail_over(member, member, fault),
                "the seed determines the run"
            );
        }
    }
}

#[test]
fn no_call_fails_if_the_member_failed_while_the_channel_was_idle() {
    on_seeds(|handle| async move {
        for (network, fault) in (1..).zip([Members::pause, Members::kill, Members::isolate]) {
            let etcd = Cluster::new(3)
                .network([10, 2, network])
                .start(&handle)
                .await;
            let channel = etcd.channel();
            fault(&etcd, header(channel.clone()).await.unwrap().member_id);
            sleep(Duration::from_secs(5)).await;
            put(channel, "", "1").await.unwrap();
            put(etcd.channel(), "", "1").await.unwrap();
        }
    });
}

#[test]
fn write_with_a_lost_response_fails_and_is_not_resent() {
    on_seeds(|handle| async move {
        let etcd = Cluster::new(3).start(&handle).await;
        let channel = etcd.channel();
        let before = header(channel.clone()).await.unwrap();
        let (member, client) = (
            etcd.machine_of(before.member_id).node(),
            madsim::plugin::node(),
        );
        madsim::net::NetSim::current().clog_link(member, client);
        let lost = put(channel.clone(), "", "once").await.unwrap_err();
        assert_eq!(lost.code(), Code::Unavailable, "{lost}");
        assert_eq!(read(channel.clone(), "").await.unwrap(), "once");
        assert_eq!(header(channel).await.unwrap().revision, before.revision + 1);
    });
}

#[test]
fn channel_serves_serializable_reads_without_a_quorum() {
    on_seeds(|handle| async move {
        let etcd = Cluster::new(3).start(&handle).await;
        etcd.kill(1);
        etcd.pause(3);
        sleep(Duration::from_secs(5)).await;
        assert_eq!(header(etcd.channel()).await.unwrap().member_id, 2);
    });
}

#[test]
fn every_member_lists_all_client_urls_once_the_cluster_has_started() {
    on_seeds(|handle| async move {
        let etcd = Cluster::new(3).start(&handle).await;
        for member in 1..=3 {
            let mut client = ClusterClient::new(etcd.channel_to(member));
            let list = client.member_list(pb::MemberListRequest::default()).await;
            let members = list.unwrap().into_inner().members.into_iter();
            let urls: Vec<String> = members.flat_map(|member| member.client_ur_ls).collect();
            assert_eq!(
                urls,
                [1, 2, 3].map(|last| format!("http://10.79.0.{last}:2379"))
            );
        }
    });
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

#[cfg(feature = "etcd-client")]
mod with_etcd_client {
    use super::*;
    use etcd_client::{Client, ConnectOptions, Error, LockOptions, WatchOptions};
    use gatehouse_madsim::client::connect;

    fn root() -> ConnectOptions {
        ConnectOptions::new().with_user("root", "secret")
    }

    fn code<T>(result: Result<T, Error>) -> Code {
        match result {
            Ok(_) => Code::Ok,
            Err(Error::GRpcStatus(status)) => status.code(),
            Err(other) => panic!("expected a gRPC status: {other}"),
        }
    }

    async fn member_in_use(client: &mut Client) -> u64 {
        let response = client.get("a", None).await.expect("the cluster works");
        response
            .header()
            .expect("a response has a header")
            .member_id()
    }

    /// The manual gives this as the reason for `client::connect`.
    #[test]
    #[should_panic(expected = "there is no reactor running")]
    fn connect_of_etcd_client_panics_in_a_simulation() {
        let _ = Runtime::new().block_on(Client::connect(["10.79.0.1:2379"], None));
    }

    #[test]
    fn client_uses_the_urls_of_member_list_and_follows_changes_of_its_endpoints() {
        on_seeds(|handle| async move {
            let etcd = Cluster::new(3).auth("secret").start(&handle).await;
            let mut client = connect(["10.79.0.2:2379"], Some(root())).await.unwrap();
            assert_eq!(member_in_use(&mut client).await, 2);
            let list = client.member_list().await.unwrap();
            let urls: Vec<_> = list
                .members()
                .iter()
                .flat_map(|member| member.client_urls().to_vec())
                .collect();
            assert_eq!(urls, etcd.endpoints());
            client.add_endpoint(&urls[2]).await.unwrap();
            client.remove_endpoint(&urls[1]).await.unwrap();
            assert_eq!(member_in_use(&mut client).await, 3);
            client.remove_endpoint(&urls[2]).await.unwrap();
            assert_eq!(code(client.get("a", None).await), Code::Unavailable);
        });
    }

    #[test]
    fn connect_rejects_bad_endpoints_and_a_wrong_password() {
        on_seeds(|handle| async move {
            let etcd = Cluster::new(1).auth("secret").start(&handle).await;
            for (endpoints, expected) in [
                (vec![], "empty endpoints"),
                (vec!["https://10.79.0.1:2379"], "has no TLS"),
                (vec!["not a URL"], "invalid uri"),
                (vec!["10.79.0.9:2379"], "connect to 10.79.0.9:2379"),
                (vec![&etcd.endpoints()[0]], "authentication failed"),
            ] {
                let options = ConnectOptions::new().with_user("root", "guess");
                let error = connect(endpoints, Some(options)).await.err().unwrap();
                assert!(error.to_string().contains(expected), "{error}");
            }
        });
    }

    #[test]
    fn watch_and_lease_keep_alive_can_be_reopened_after_their_member_fails() {
        for (seed, fault) in (1..).zip(FAULTS) {
            on_seed(seed, move |handle| async move {
                let etcd = Cluster::new(3).auth("secret").start(&handle).await;
                let second = Duration::from_secs(1);
                let options = root()
                    .with_require_leader(true)
                    .with_keep_alive(second, second);
                let mut client = connect(etcd.endpoints(), Some(options)).await.unwrap();
                let lease = client.lease_grant(60, None).await.unwrap().id();
                let (_keeper, mut renewals) = client.lease_keep_alive(lease).await.unwrap();
                let mut watch = client.watch("a", None).await.unwrap();
                assert!(watch.message().await.unwrap().unwrap().created());
                fault(&etcd, member_in_use(&mut client).await);
                assert_eq!(code(watch.message().await), Code::Unavailable);
                assert_eq!(code(renewals.message().await), Code::Unavailable);
                sleep(Duration::from_secs(3)).await;

                let (mut keeper, mut renewals) = client.lease_keep_alive(lease).await.unwrap();
                keeper.keep_alive().await.unwrap();
                assert_eq!(renewals.message().await.unwrap().unwrap().ttl(), 60);
                client.put("a", "1", None).await.unwrap();
                let options = WatchOptions::new().with_start_revision(1);
                let mut watch = client.watch("a", Some(options)).await.unwrap();
                assert!(watch.message().await.unwrap().unwrap().created());
                assert_eq!(watch.message().await.unwrap().unwrap().events().len(), 1);
            });
        }
    }

    #[test]
    fn watch_on_a_frozen_member_ends_only_as_the_keepalive_says() {
        let seconds = Duration::from_secs;
        for (options, expected) in [
            (root(), None),
            (root().with_keep_alive(seconds(4), seconds(3)), Some(7)),
        ] {
            let noticed = on_seed(1, move |handle| {
                let options = options.clone();
                async move {
                    let etcd = Cluster::new(1).auth("secret").start(&handle).await;
                    let mut client = connect(etcd.endpoints(), Some(options)).await.unwrap();
                    let mut watch = client.watch("a", None).await.unwrap();
                    assert!(watch.message().await.unwrap().unwrap().created());
                    etcd.pause(1);
                    let start = Instant::now();
                    let ended = timeout(seconds(600), watch.message()).await;
                    ended.ok().map(|_| start.elapsed().as_secs())
                }
            });
            assert_eq!(noticed, expected);
        }
    }

    #[test]
    fn idle_client_avoids_a_frozen_member_only_if_it_pings_while_idle() {
        for (while_idle, expected) in [(true, Code::Ok), (false, Code::Unavailable)] {
            on_seed(1, move |handle| async move {
                let etcd = Cluster::new(3).start(&handle).await;
                let second = Duration::from_secs(1);
                let options = ConnectOptions::new()
                    .with_keep_alive(second, second)
                    .with_keep_alive_while_idle(while_idle);
                let mut client = connect(etcd.endpoints(), Some(options)).await.unwrap();
                etcd.pause(member_in_use(&mut client).await);
                sleep(10 * second).await;
                assert_eq!(code(client.get("a", None).await), expected);
            });
        }
    }

    #[test]
    fn timeout_ends_the_wait_for_a_lock() {
        on_seeds(|handle| async move {
            let etcd = Cluster::new(3).start(&handle).await;
            let options = ConnectOptions::new().with_timeout(Duration::from_millis(1_500));
            let mut client = connect(etcd.endpoints(), Some(options)).await.unwrap();
            let mut lock = async || {
                let lease = client.lease_grant(60, None).await?.id();
                client
                    .lock("jobs", Some(LockOptions::new().with_lease(lease)))
                    .await
            };
            lock().await.unwrap();
            let start = Instant::now();
            assert_eq!(code(lock().await), Code::Cancelled);
            assert_eq!(start.elapsed().as_secs(), 1);
        });
    }

    #[test]
    fn client_with_a_short_timeout_fails_over() {
        for (seed, fault) in (1..).zip(FAULTS) {
            on_seed(seed, move |handle| async move {
                let etcd = Cluster::new(3).start(&handle).await;
                let options = ConnectOptions::new().with_timeout(Duration::from_millis(300));
                let mut client = connect(etcd.endpoints(), Some(options)).await.unwrap();
                fault(&etcd, member_in_use(&mut client).await);
                let retries = async { while client.put("a", "1", None).await.is_err() {} };
                timeout(Duration::from_secs(10), retries).await.unwrap();
            });
        }
    }

    #[test]
    fn expired_token_is_refreshed_only_if_the_options_say_so() {
        on_seed(1, |handle| async move {
            let etcd = Cluster::new(1).auth("secret").start(&handle).await;
            let mut plain = connect(etcd.endpoints(), Some(root())).await.unwrap();
            let options = root().with_auto_token_refresh(true);
            let mut refreshing = connect(etcd.endpoints(), Some(options)).await.unwrap();
            sleep(2 * gatehouse::config::TOKEN_TTL).await;
            assert_eq!(code(plain.get("a", None).await), Code::Unauthenticated);
            assert_eq!(code(refreshing.get("a", None).await), Code::Ok);
        });
    }
}

#[test]
fn overloaded_member_still_logs_in_clients_with_short_timeouts() {
    let succeeded = on_seed(1, |handle| async move {
        let members = Cluster::new(1).auth("pw").start(&handle).await;
        let mut logins = Vec::new();
        for _ in 0..400 {
            let mut client = AuthClient::new(members.tonic_channel_to(1));
            let mut request = Request::new(pb::AuthenticateRequest {
                name: "root".into(),
                password: "pw".into(),
            });
            request.set_timeout(Duration::from_secs(1));
            logins.push(tokio::spawn(async move {
                client.authenticate(request).await.is_ok()
            }));
            sleep(Duration::from_millis(10)).await;
        }
        let mut succeeded = 0;
        // By then, the queue is longer than the timeout.
        for login in logins.drain(200..300) {
            succeeded += usize::from(login.await.unwrap());
        }
        succeeded
    });
    // Each worker can check ten passwords in that second.
    assert!((8..60).contains(&succeeded), "{succeeded}");
}
