//! Tests that corruption checks detect a member whose state has diverged because of a planted startup bug.

use super::cluster::{Cluster, PATIENCE, simulate, write};
use super::members::{ask, done};
use crate::config::{Comparisons, Config};
use crate::node::Node;
use crate::planted::{Bug, plant};
use crate::state::{Alarm, ApplyError, Caller, MemberOp, Op};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Starts three members with the given corruption check settings.
fn start(seed: u64, at_start: bool, every: Duration) -> Cluster {
    let comparisons = Comparisons { at_start, every };
    Cluster::start_as(3, seed, |config| Config {
        comparisons,
        ..config
    })
}

/// Restarts member `id` with a different auth revision than its peers.
async fn corrupt(cluster: &Cluster, id: u64) {
    cluster.witness.let_members_differ();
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
    let named = members.filter(|(_, member)| member.alarms.contains(&Alarm::Corrupt));
    named.map(|(id, _)| id).collect()
}

#[test]
fn a_member_that_differs_is_named_and_its_removal_lets_the_others_go_on() {
    for seed in 130..136 {
        simulate(seed, 0.0, move || async move {
            let cluster = start(seed, false, Duration::from_secs(1));
            let odd = seed % 3 + 1;
            let other = cluster.node(odd % 3 + 1).await;
            write(&other, "k", "1").await.unwrap();
            sleep(Duration::from_secs(5)).await;
            assert_eq!(corrupt_members(&other), [0_u64; 0]);

            corrupt(&cluster, odd).await;
            let patience = Instant::now() + PATIENCE;
            while corrupt_members(&other).is_empty() {
                assert!(Instant::now() < patience, "nobody notices");
                sleep(Duration::from_millis(20)).await;
            }
            assert_eq!(corrupt_members(&other), [odd]);
            let refused = write(&other, "k", "2").await.unwrap().result;
            assert_eq!(refused, Err(ApplyError::Corrupt));
            // An alarm that is disarmed without a repair is raised again.
            let end = crate::state::AlarmChange {
                id: odd,
                alarm: Alarm::Corrupt,
                active: false,
            };
            let ended = ask(&other, Caller::INTERNAL, Op::Member(MemberOp::Alarm(end))).await;
            assert!(ended.unwrap().result.is_ok());
            let patience = Instant::now() + PATIENCE;
            while corrupt_members(&other).is_empty() {
                assert!(Instant::now() < patience, "nobody notices any more");
                sleep(Duration::from_millis(20)).await;
            }

            done(&other, Op::Member(MemberOp::Remove(odd))).await;
            let written = write(&other, "k", "3").await.unwrap().result;
            assert!(written.is_ok(), "{written:?}");
        });
    }
}

#[test]
fn a_member_that_differs_does_not_come_to_serve() {
    for seed in 140..146 {
        simulate(seed, 0.0, move || async move {
            let cluster = start(seed, true, Duration::ZERO);
            for id in cluster.ids() {
                cluster.serves(id).await;
            }
            let odd = seed % 3 + 1;
            let other = odd % 3 + 1;
            write(&cluster.node(other).await, "k", "1").await.unwrap();
            cluster.crash(other);
            cluster.restart(other);
            cluster.serves(other).await;

            corrupt(&cluster, odd).await;
            let patience = Instant::now() + PATIENCE;
            while cluster.failure(odd).is_none() {
                assert!(Instant::now() < patience, "it goes on");
                sleep(Duration::from_millis(20)).await;
            }
            let failure = cluster.failure(odd).unwrap();
            assert!(
                failure.starts_with("the data of this member is corrupt"),
                "{failure}"
            );
            write(&cluster.node(other).await, "k", "2").await.unwrap();
        });
    }
}
