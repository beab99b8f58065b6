//! Tests of the v2 statistics that a leader reports about itself and its followers.

use crate::etcd::{EtcdCluster, EtcdVersion};
use crate::harness::{GatehouseCluster, eventually, scratch_dir};
use crate::transport::http::client::http_request;
use serde_json::{Value, json};

/// Replaces the strings and numbers in a JSON value with their type names, so that only its structure is compared.
///
/// Fields named after a member id are renamed to `id`. Rate fields are dropped, because etcd omits them when they are 0
/// and Gatehouse does not report them.
fn json_structure(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            let fields = fields.iter().filter(|(name, _)| !name.ends_with("Rate"));
            let fields = fields.map(|(name, value)| {
                let is_id = name.len() > 12 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
                let name = if is_id { "id" } else { name };
                (name.to_owned(), json_structure(value))
            });
            fields.collect()
        }
        Value::String(_) => json!("text"),
        Value::Number(_) => json!("number"),
        other => other.clone(),
    }
}

/// Returns the `/v2/stats/self` and `/v2/stats/leader` responses of the leader of a three-member cluster.
fn leader_stats(addresses: &[String]) -> [Value; 2] {
    let write = http_request(&addresses[0], "PUT /v2/keys/a", &[], "");
    assert_eq!(write.status, 201);
    eventually("a leader with responses from both followers", || {
        let is_leader = |address: &&String| {
            http_request(address, "GET /v2/stats/leader", &[], "").status == 200
        };
        let leader = addresses.iter().find(is_leader)?;
        let [own, followers] = ["self", "leader"]
            .map(|what| http_request(leader, &format!("GET /v2/stats/{what}"), &[], "").json());
        let all = followers["followers"].as_object()?;
        let mut answered = all.values().map(|one| &one["counts"]["success"]);
        let has_all = all.len() == 2 && answered.all(|count| count.as_u64() > Some(0));
        has_all.then_some([own, followers])
    })
}

#[test]
fn v2_leader_stats_report_start_times_latencies_and_request_counts() {
    let cluster = GatehouseCluster::start(3, &["--enable-v2"]);
    let addresses: Vec<String> = cluster.members.iter().map(|m| m.address()).collect();
    let [own, followers] = leader_stats(&addresses);
    assert_eq!(own["state"], "StateLeader");
    assert_eq!(own["leaderInfo"]["leader"], own["id"]);
    assert!(own["sendAppendRequestCnt"].as_u64() > Some(0), "{own}");
    for time in [&own["startTime"], &own["leaderInfo"]["startTime"]] {
        assert!(time.as_str().unwrap().starts_with("20"), "{own}");
    }
    for follower in followers["followers"].as_object().unwrap().values() {
        let latency = |name: &str| follower["latency"][name].as_f64().unwrap();
        assert!(latency("minimum") <= latency("average"), "{follower}");
        assert!(latency("average") <= latency("maximum"), "{follower}");
        assert!(latency("maximum") > 0.0, "{follower}");
    }
    if EtcdVersion::installed().is_some() {
        let etcd = EtcdCluster::start_in(scratch_dir(), 3, &["--enable-v2".to_owned()]);
        let theirs = leader_stats(&etcd.addresses());
        assert_eq!(
            [&own, &followers].map(json_structure),
            [&theirs[0], &theirs[1]].map(json_structure)
        );
    }
}
