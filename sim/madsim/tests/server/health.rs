//! Tests of the gRPC health service and the metrics of simulated members.

use super::http::http_get;
use super::test_cluster::{TestCluster, error_code_and_text, simulate};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::platform::Channel;
use pb::maintenance_client::MaintenanceClient;
use std::time::Duration;
use tokio::time::sleep;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus::{
    self, NotServing, ServiceUnknown, Serving,
};
use tonic_health::pb::health_client::HealthClient;

fn health_request(service: &str) -> HealthCheckRequest {
    HealthCheckRequest {
        service: service.to_owned(),
    }
}

fn client(cluster: &TestCluster, at: usize) -> HealthClient<Channel> {
    HealthClient::new(cluster.client(at).channel)
}

#[test]
fn grpc_health_check_accepts_only_the_empty_service_name() {
    simulate(1, None, |cluster| async move {
        cluster.enable_auth().await;
        let mut health = client(&cluster, 1);
        // The health client sends no token.
        let response = health.check(health_request("")).await.unwrap().into_inner();
        assert_eq!(response.status(), Serving);
        let unknown = health.check(health_request("etcdserverpb.KV")).await;
        assert_eq!(error_code_and_text(&unknown), Some((5, "unknown service")));
        let mut watch = health
            .watch(health_request("etcdserverpb.KV"))
            .await
            .unwrap();
        let response = watch.get_mut().message().await.unwrap().unwrap();
        assert_eq!(response.status(), ServiceUnknown);
    });
}

#[test]
fn grpc_health_reports_not_serving_during_defragmentation() {
    simulate(1, None, |cluster| async move {
        let root = cluster.enable_auth().await;
        let mut watch = client(&cluster, 0).watch(health_request("")).await.unwrap();
        let mut next = async || -> ServingStatus {
            let response = watch.get_mut().message().await.unwrap();
            response.unwrap().status()
        };
        assert_eq!(next().await, Serving);
        let mut maintenance = MaintenanceClient::new(root.channel.clone());
        let defragment = root.build_request(pb::DefragmentRequest {});
        maintenance.defragment(defragment).await.unwrap();
        assert_eq!([next().await, next().await], [NotServing, Serving]);
    });
}

/// Fetches `/metrics` from the member with index `at`, and returns the value of one metric. `name` must include the
/// metric's labels, if it has any.
pub(super) async fn metric(at: usize, name: &str) -> f64 {
    let (status, text) = http_get(at, "/metrics").await;
    assert_eq!(status, 200);
    let value = text.lines().find_map(|line| {
        let (found, value) = line.rsplit_once(' ')?;
        (found == name).then(|| value.parse().unwrap())
    });
    value.unwrap_or_else(|| panic!("metric {name} not found in:\n{text}"))
}

#[test]
fn metrics_reflect_a_network_partition_of_the_leader() {
    simulate(1, None, |cluster| async move {
        let token = cluster
            .enable_auth()
            .await
            .login("root", "rootpw")
            .await
            .unwrap();
        let mut leader = 0;
        while metric(leader, "etcd_server_is_leader").await == 0.0 {
            leader += 1;
        }
        let other = (leader + 1) % 3;
        let changes = "etcd_server_leader_changes_seen_total";
        let (before, failures) = (
            metric(other, changes).await,
            metric(leader, "etcd_server_proposals_failed_total").await,
        );
        assert_eq!(metric(other, "etcd_server_has_leader").await, 1.0);
        cluster.isolate(leader);
        let client = cluster.client(leader).with("token", &token);
        assert!(client.set("foo", "lost").await.is_err());
        sleep(Duration::from_secs(5)).await;
        assert_eq!(metric(leader, "etcd_server_has_leader").await, 0.0);
        assert_eq!(metric(leader, "etcd_server_is_leader").await, 0.0);
        assert_eq!(metric(other, "etcd_server_has_leader").await, 1.0);
        assert!(metric(other, changes).await > before);
        let lost = metric(leader, "etcd_server_proposals_failed_total").await;
        assert_eq!(lost, failures + 1.0);
    });
}
