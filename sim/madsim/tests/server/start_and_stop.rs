//! Tests of a complete member, from startup to shutdown.

use super::test_cluster;
use bytes::Bytes;
use futures_util::stream::{self, StreamExt as _};
use gatehouse::config::{Config, Member as ConfigMember, TOKEN_TTL};
use gatehouse::node::MemberError;
use gatehouse::observer::NoopObserver;
use gatehouse::pb::etcdserverpb::kv_client::KvClient;
use gatehouse::pb::etcdserverpb::maintenance_client::MaintenanceClient;
use gatehouse::pb::etcdserverpb::watch_client::WatchClient;
use gatehouse::pb::etcdserverpb::watch_request::RequestUnion;
use gatehouse::pb::etcdserverpb::{PutRequest, RangeRequest, StatusRequest};
use gatehouse::pb::etcdserverpb::{WatchCreateRequest, WatchRequest};
use gatehouse::pb::v3lockpb::LockRequest;
use gatehouse::pb::v3lockpb::lock_client::LockClient;
use gatehouse::platform::{Channel, ChannelOptions, Clock, Disk, SimDisk, bind};
use gatehouse::server::{MemberDependencies, MemberTlsConfig, ServerError, run};
use gatehouse::storage::StorageError;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tonic::{Code, Status};

const CLIENTS: &str = "10.0.0.1:2379";

fn config() -> Config {
    let peer_address = "10.0.0.1:2380".to_owned();
    let member = ConfigMember {
        id: 1,
        name: "m1".to_owned(),
        peer_address,
    };
    Config {
        listen_client: vec![CLIENTS.parse().unwrap()],
        cluster_id: 5,
        ..test_cluster::config(0, &[member], TOKEN_TTL)
    }
}

fn start(
    config: Config,
    disk: &SimDisk,
    stop: watch::Receiver<bool>,
) -> JoinHandle<Result<(), ServerError>> {
    let parts = MemberDependencies {
        disk: Disk::simulated(disk.clone()),
        clock: Clock::system(),
        observer: Arc::new(NoopObserver),
        jwt: None,
        tls: MemberTlsConfig::default(),
    };
    tokio::spawn(run(config, parts, stop))
}

fn simulate<F: Future<Output = ()> + Send + 'static>(test: F) {
    let machine = Some(("m1", "10.0.0.1"));
    super::simulate::simulate(1, madsim::Config::default(), machine, || test);
}

async fn responds_to_status(address: &str) -> bool {
    let channel = Channel::new(address, ChannelOptions::default());
    let mut client = MaintenanceClient::new(channel);
    client.status(StatusRequest {}).await.is_ok()
}

#[test]
fn member_serves_until_stopped() {
    simulate(async {
        let (stop, stopped) = watch::channel(false);
        let server = start(config(), &SimDisk::new(1), stopped);
        tokio::time::sleep(Duration::from_millis(100)).await;
        assert!(responds_to_status(CLIENTS).await);
        stop.send_replace(true);
        assert!(server.await.unwrap().is_ok());
        assert!(!responds_to_status(CLIENTS).await);
    });
}

#[test]
fn port_in_use_is_reported_before_the_disk_is_touched() {
    simulate(async {
        let _taken = bind(CLIENTS.parse().unwrap()).await.unwrap();
        let (_stop, stopped) = watch::channel(false);
        let disk = SimDisk::new(1);
        let error = start(config(), &disk, stopped).await.unwrap().unwrap_err();
        assert!(error.to_string().contains(CLIENTS), "{error}");
        assert_eq!(disk.counters().writes, 0);
    });
}

#[test]
fn data_directory_of_another_member_is_rejected() {
    simulate(async {
        let (stop, stopped) = watch::channel(false);
        let disk = SimDisk::new(1);
        let server = start(config(), &disk, stopped.clone());
        tokio::time::sleep(Duration::from_millis(100)).await;
        stop.send_replace(true);
        server.await.unwrap().unwrap();
        stop.send_replace(false);
        // A member with the same name or peer URL is accepted under a different cluster id, because its member list may
        // have grown.
        let mut grown = Config {
            cluster_id: 6,
            ..config()
        };
        let server = start(grown.clone(), &disk, stopped.clone());
        tokio::time::sleep(Duration::from_millis(100)).await;
        stop.send_replace(true);
        server.await.unwrap().unwrap();
        stop.send_replace(false);
        grown.members[0].name = "m2".to_owned();
        grown.members[0].peer_address = "10.0.0.2:2380".to_owned();
        let foreign = grown;
        let error = start(foreign, &disk, stopped).await.unwrap();
        assert!(matches!(
            error,
            Err(ServerError::Member(MemberError::Open {
                cause: StorageError::ForeignCluster { .. },
                ..
            }))
        ));
    });
}

#[test]
fn disk_write_failure_stops_the_server_with_an_error() {
    simulate(async {
        let (_stop, stopped) = watch::channel(false);
        let disk = SimDisk::new(1);
        let server = start(config(), &disk, stopped);
        tokio::time::sleep(Duration::from_millis(100)).await;
        disk.set_fuse(Some(0));
        let mut client = KvClient::new(Channel::new(CLIENTS, ChannelOptions::default()));
        let put = PutRequest {
            key: Bytes::from_static(b"k"),
            ..PutRequest::default()
        };
        assert!(client.put(put).await.is_err());
        let result = server.await.unwrap();
        assert!(matches!(result, Err(ServerError::Member(_))), "{result:?}");
    });
}

#[test]
fn disk_read_failure_stops_the_server_with_an_error() {
    simulate(async {
        let (_stop, stopped) = watch::channel(false);
        let disk = SimDisk::new(1);
        let server = start(config(), &disk, stopped);
        tokio::time::sleep(Duration::from_millis(100)).await;
        let mut client = KvClient::new(Channel::new(CLIENTS, ChannelOptions::default()));
        // Write more than the database caches, so that the read must go to the disk.
        for key in 0..30 {
            let put = PutRequest {
                key: vec![key].into(),
                value: vec![7; 100_000].into(),
                ..PutRequest::default()
            };
            client.put(put).await.unwrap();
        }
        disk.set_fuse(Some(0));
        let range = RangeRequest {
            key: vec![0].into(),
            range_end: vec![0].into(),
            serializable: true,
            ..RangeRequest::default()
        };
        assert!(client.range(range).await.is_err());
        let result = server.await.unwrap();
        assert!(
            matches!(
                result,
                Err(ServerError::Member(MemberError::Storage(
                    StorageError::Failed(_)
                )))
            ),
            "{result:?}"
        );
    });
}

/// Returns the configuration of member `id` in a three-member cluster on one machine.
fn three_member_config(id: u64) -> Config {
    let members = (1..=3).map(|id| ConfigMember {
        id,
        name: format!("m{id}"),
        peer_address: format!("10.0.0.1:{}", 2380 + 10 * id),
    });
    Config {
        listen_client: vec![client_address(id).parse().unwrap()],
        ..test_cluster::config(
            usize::try_from(id - 1).unwrap(),
            &Vec::from_iter(members),
            TOKEN_TTL,
        )
    }
}

fn client_address(id: u64) -> String {
    format!("10.0.0.1:{}", 2379 + 10 * id)
}

async fn leader(address: &str) -> u64 {
    let mut client = MaintenanceClient::new(Channel::new(address, ChannelOptions::default()));
    client
        .status(StatusRequest {})
        .await
        .map_or(0, |status| status.into_inner().leader)
}

#[test]
fn leader_transfers_leadership_before_shutdown() {
    simulate(async {
        let (stops, servers): (Vec<_>, Vec<_>) = (1..=3)
            .map(|id| {
                let (stop, stopped) = watch::channel(false);
                (
                    stop,
                    start(three_member_config(id), &SimDisk::new(id), stopped),
                )
            })
            .unzip();
        let old = loop {
            tokio::time::sleep(Duration::from_millis(100)).await;
            match leader(&client_address(1)).await {
                0 => {}
                id => break id,
            }
        };
        let other = client_address(old % 3 + 1);
        // Let the cluster settle. Without a transfer, a new leader would need a full election timeout.
        tokio::time::sleep(three_member_config(1).election * 3).await;
        let begun = Instant::now();
        let index = usize::try_from(old).unwrap() - 1;
        stops[index].send_replace(true);
        while matches!(leader(&other).await, id if id == old || id == 0) {
            assert!(
                begun.elapsed() < three_member_config(1).election / 2,
                "no other member became leader in time"
            );
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        while !servers[index].is_finished() {
            assert!(
                begun.elapsed() < three_member_config(1).election,
                "the old leader did not stop in time"
            );
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    });
}

#[test]
fn shutdown_ends_open_watches_and_waiting_lock_calls() {
    simulate(async {
        let (stop, stopped) = watch::channel(false);
        let server = start(config(), &SimDisk::new(1), stopped);
        tokio::time::sleep(Duration::from_millis(100)).await;
        let channel = Channel::new(CLIENTS, ChannelOptions::default());
        let create = WatchRequest {
            request_union: Some(RequestUnion::CreateRequest(WatchCreateRequest {
                key: Bytes::from_static(b"k"),
                ..WatchCreateRequest::default()
            })),
        };
        let requests = stream::iter([create]).chain(stream::pending());
        let mut watching = WatchClient::new(channel.clone());
        let mut responses = watching.watch(requests).await.unwrap().into_inner();
        assert!(responses.message().await.unwrap().unwrap().created);
        let request = LockRequest {
            name: Bytes::from_static(b"l"),
            lease: 0,
        };
        let mut locks = LockClient::new(channel);
        locks.lock(request.clone()).await.unwrap();
        let waiting = tokio::spawn(async move { locks.lock(request).await });
        tokio::time::sleep(Duration::from_millis(100)).await;
        let begun = Instant::now();
        stop.send_replace(true);
        let code = |result: Result<(), Status>| result.unwrap_err().code();
        assert_eq!(code(responses.message().await.map(drop)), Code::Unavailable);
        assert_eq!(code(waiting.await.unwrap().map(drop)), Code::Unavailable);
        assert!(server.await.unwrap().is_ok());
        assert!(
            begun.elapsed() < Duration::from_secs(1),
            "{:?}",
            begun.elapsed()
        );
    });
}
