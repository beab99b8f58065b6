//! Tests that corruption checks detect a member whose state has diverged. The tests cause the divergence by enabling a
//! known bug (a planted bug) while the member restarts.

use super::cluster::{NodeTestCluster, TIMEOUT, simulate, write};
use super::members::{add, propose_as, propose_until_ok};
use crate::config::{Config, CorruptionCheckConfig};
use crate::node::Node;
use crate::planted::{Bug, plant};
use crate::state::{Alarm, ApplyError, Caller, MemberOp, Op};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Starts a cluster of three members. `at_start` enables the corruption check at startup, and `every` is the interval
/// of the periodic corruption check.
fn start(seed: u64, at_start: bool, every: Duration) -> NodeTestCluster {
    let comparisons = CorruptionCheckConfig { at_start, every };
    NodeTestCluster::start_with_config(3, seed, |config| Config {
        comparisons,
        ..config
    })
}

/// Corrupts the state of member `id`. The member is restarted with a planted bug (a known bug that tests can switch
/// on), which makes its auth revision differ from that of its peers.
async fn corrupt(cluster: &NodeTestCluster, id: u64) {
    cluster.observer.let_members_differ();
    cluster.crash(id);
    plant(Some(Bug::AuthRevBumpOnBoot));
    cluster.restart(id);
    cluster.node(id).await;
    plant(None);
}

/// Returns the members that have a CORRUPT alarm.
fn corrupt_members(node: &Node) -> Vec<u64> {
    let view = node.view();
    let members = view.state.members();
    let alarmed = members.filter(|(_, member)| member.alarms.contains(&Alarm::Corrupt));
    alarmed.map(|(id, _)| id).collect()
}

#[test]
fn corrupt_alarm_blocks_writes_until_the_diverged_member_is_removed() {
    for seed in 130..136 {
        simulate(seed, 0.0, move || async move {
            let cluster = start(seed, false, Duration::from_secs(1));
            let corrupted = seed % 3 + 1;
            let other = cluster.node(corrupted % 3 + 1).await;
            write(&other, "k", "1").await.unwrap();
            sleep(Duration::from_secs(5)).await;
            assert_eq!(corrupt_members(&other), [0_u64; 0]);

            corrupt(&cluster, corrupted).await;
            let deadline = Instant::now() + TIMEOUT;
            while corrupt_members(&other).is_empty() {
                assert!(Instant::now() < deadline, "the corruption was not detected");
                sleep(Duration::from_millis(20)).await;
            }
            assert_eq!(corrupt_members(&other), [corrupted]);
            let rejected = write(&other, "k", "2").await.unwrap().result;
            assert_eq!(rejected, Err(ApplyError::Corrupt));
            // An alarm that is disarmed without a repair is raised again.
            let disarm = crate::state::AlarmChange {
                id: corrupted,
                alarm: Alarm::Corrupt,
                active: false,
            };
            let disarmed = propose_as(
                &other,
                Caller::INTERNAL,
                Op::Member(MemberOp::Alarm(disarm)),
            )
            .await;
            assert!(disarmed.unwrap().result.is_ok());
            let deadline = Instant::now() + TIMEOUT;
            while corrupt_members(&other).is_empty() {
                assert!(Instant::now() < deadline, "the alarm was not raised again");
                sleep(Duration::from_millis(20)).await;
            }

            propose_until_ok(&other, Op::Member(MemberOp::Remove(corrupted))).await;
            let written = write(&other, "k", "3").await.unwrap().result;
            assert!(written.is_ok(), "{written:?}");
        });
    }
}

#[test]
fn diverged_member_fails_startup_corruption_check_and_stops() {
    for seed in 140..146 {
        simulate(seed, 0.0, move || async move {
            let cluster = start(seed, true, Duration::ZERO);
            for id in cluster.ids() {
                cluster.wait_until_serving(id).await;
            }
            let corrupted = seed % 3 + 1;
            let other = corrupted % 3 + 1;
            write(&cluster.node(other).await, "k", "1").await.unwrap();
            cluster.crash(other);
            cluster.restart(other);
            cluster.wait_until_serving(other).await;

            corrupt(&cluster, corrupted).await;
            let deadline = Instant::now() + TIMEOUT;
            while cluster.failure(corrupted).is_none() {
                assert!(
                    Instant::now() < deadline,
                    "the diverged member did not stop"
                );
                sleep(Duration::from_millis(20)).await;
            }
            let failure = cluster.failure(corrupted).unwrap();
            assert!(
                failure.starts_with("the data of this member is corrupt"),
                "{failure}"
            );
            write(&cluster.node(other).await, "k", "2").await.unwrap();
        });
    }
}

#[test]
fn learner_does_not_complete_a_quorum_in_its_startup_corruption_check() {
    simulate(150, 0.0, || async {
        let mut cluster = NodeTestCluster::start(2, 150);
        propose_until_ok(&cluster.node(1).await, add(3, true)).await;
        let learner = cluster.join(150);
        cluster.converge().await;
        cluster.crash(learner);
        corrupt(&cluster, 2).await;
        cluster
            .member(learner)
            .config
            .lock()
            .unwrap()
            .comparisons
            .at_start = true;
        cluster.restart(learner);
        let failure = cluster.wait_for_failure(learner).await;
        assert!(failure.contains("is corrupt"), "{failure}");
    });
}
