//! Tests of the gRPC health service and the metrics of simulated members.

use super::http::ask;
use super::world::{World, refusal, simulate};
use crate::pb::etcdserverpb as pb;
use crate::platform::Channel;
use pb::maintenance_client::MaintenanceClient;
use std::time::Duration;
use tokio::time::sleep;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus::{
    self, NotServing, ServiceUnknown, Serving,
};
use tonic_health::pb::health_client::HealthClient;

fn question(service: &str) -> HealthCheckRequest {
    HealthCheckRequest {
        service: service.to_owned(),
    }
}

fn client(world: &World, at: usize) -> HealthClient<Channel> {
    HealthClient::new(world.client(at).channel)
}

#[test]
fn the_server_as_a_whole_serves_and_nothing_else_is_known() {
    simulate(1, None, |world| async move {
        world.guard().await;
        let mut health = client(&world, 1);
        // The health client sends no token.
        let answer = health.check(question("")).await.unwrap().into_inner();
        assert_eq!(answer.status(), Serving);
        let unknown = health.check(question("etcdserverpb.KV")).await;
        assert_eq!(refusal(&unknown), Some((5, "unknown service")));
        let mut watch = health.watch(question("etcdserverpb.KV")).await.unwrap();
        let answer = watch.get_mut().message().await.unwrap().unwrap();
        assert_eq!(answer.status(), ServiceUnknown);
    });
}

#[test]
fn a_member_that_defragments_says_that_it_does_not_serve() {
    simulate(1, None, |world| async move {
        let root = world.guard().await;
        let mut watch = client(&world, 0).watch(question("")).await.unwrap();
        let mut next = async || -> ServingStatus {
            let answer = watch.get_mut().message().await.unwrap();
            answer.unwrap().status()
        };
        assert_eq!(next().await, Serving);
        let mut maintenance = MaintenanceClient::new(root.channel.clone());
        let defragment = root.signed(pb::DefragmentRequest {});
        maintenance.defragment(defragment).await.unwrap();
        assert_eq!([next().await, next().await], [NotServing, Serving]);
    });
}

/// Returns the value of the metric `name`, which includes its labels, from member `at`.
async fn metric(at: usize, name: &str) -> f64 {
    let (status, text) = ask(at, "/metrics").await;
    assert_eq!(status, 200);
    let value = text.lines().find_map(|line| {
        let (found, value) = line.rsplit_once(' ')?;
        (found == name).then(|| value.parse().unwrap())
    });
    value.unwrap_or_else(|| panic!("no {name} in:\n{text}"))
}

#[test]
fn metrics_tell_of_a_leader_that_is_lost() {
    simulate(1, None, |world| async move {
        let token = world.guard().await.login("root", "rootpw").await.unwrap();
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
        world.isolate(leader);
        let client = world.client(leader).with("token", &token);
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
