//! Backward compatibility test: a program written against an earlier release must still compile and behave the same. It
//! starts a member with only the settings that were required in that release.

#![expect(deprecated, reason = "the program predates the successors")]
#![expect(
    clippy::unwrap_used,
    reason = "a test stops at what it does not expect"
)]

use gatehouse::config::{
    COMPARISONS, Config, Member, SNAPSHOT_COUNT, SNAPSHOT_PART_BYTES, TOKEN_LIMITS, TOKEN_TTL,
    WATCH_RULES, cluster_id,
};
use gatehouse::observer::Unobserved;
use gatehouse::pb::etcdserverpb::kv_client::KvClient;
use gatehouse::pb::etcdserverpb::{PutRequest, RangeRequest};
use gatehouse::platform::{Channel, ChannelOptions, Clock, Disk, SimDisk};
use gatehouse::server::{Parts, Tls, run};
use madsim::runtime::Runtime;
use simulated_tokio::sync::watch;
use std::sync::Arc;
use std::time::Duration;

const CLIENTS: &str = "10.0.0.1:2379";

fn config() -> Config {
    let member = Member::new("m1", "10.0.0.1:2380", "token");
    Config {
        joins: false,
        cluster_id: cluster_id(std::slice::from_ref(&member), "token"),
        name: "m1".to_owned(),
        advertise_client: vec![format!("http://{CLIENTS}")],
        member_id: member.id,
        members: vec![member],
        listen_client: vec![CLIENTS.parse().unwrap()],
        listen_peer: vec!["10.0.0.1:2380".parse().unwrap()],
        heartbeat: Duration::from_millis(100),
        election: Duration::from_secs(1),
        bcrypt_cost: 4,
        password_workers: 1,
        token_ttl: TOKEN_TTL,
        token_limits: TOKEN_LIMITS,
        certificate_names: false,
        watch: WATCH_RULES,
        max_txn_ops: 128,
        max_request_bytes: 1 << 20,
        snapshot_count: SNAPSHOT_COUNT,
        quota_bytes: 1 << 30,
        snapshot_part_bytes: SNAPSHOT_PART_BYTES,
        comparisons: COMPARISONS,
    }
}

async fn serve() {
    let (_stop, stopped) = watch::channel(false);
    let parts = Parts {
        disk: Disk::simulated(SimDisk::new(1)),
        clock: Clock::system(),
        observer: Arc::new(Unobserved),
        jwt: None,
        tls: Tls::default(),
    };
    run(config(), parts, stopped).await.unwrap();
}

#[test]
fn member_starts_with_the_configuration_of_an_earlier_release() {
    let runtime = Runtime::with_seed_and_config(1, madsim::Config::default());
    let machine = runtime.create_node().ip("10.0.0.1".parse().unwrap());
    let _machine = machine.init(serve).build();
    let client = runtime
        .create_node()
        .ip("10.0.0.2".parse().unwrap())
        .build();
    let value = client.spawn(async {
        simulated_tokio::time::sleep(Duration::from_secs(5)).await;
        let mut client = KvClient::new(Channel::new(CLIENTS, ChannelOptions::default()));
        let put = PutRequest {
            key: "k".into(),
            value: "v".into(),
            ..PutRequest::default()
        };
        client.put(put).await.unwrap();
        let get = RangeRequest {
            key: "k".into(),
            ..RangeRequest::default()
        };
        client.range(get).await.unwrap().into_inner().kvs[0]
            .value
            .clone()
    });
    assert_eq!(runtime.block_on(value).unwrap(), "v");
}
