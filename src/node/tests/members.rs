//! Tests of adding and removing members while the cluster runs.

use super::cluster::{Cluster, PATIENCE, read, simulate, write};
use crate::node::{Hindrance, Node, NodeError, Outcome};
use crate::state::{
    ApplyError, Caller, Command, MemberAdd, MemberOp, MemberPublish, Op, PasswordHash, UserAdd,
};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::{Instant, sleep};

pub(super) async fn ask(node: &Node, caller: Caller, op: Op) -> Result<Outcome, NodeError> {
    let command = Command {
        request_id: node.next_request_id(),
        caller,
        op,
    };
    node.propose(command, Instant::now() + Duration::from_secs(7))
        .await
}

/// Proposes `op` until it succeeds. A recent join or an election can make it fail for a while.
pub(super) async fn done(node: &Node, op: Op) {
    let patience = Instant::now() + PATIENCE;
    loop {
        let answer = ask(node, Caller::INTERNAL, op.clone()).await;
        if matches!(&answer, Ok(outcome) if outcome.result.is_ok()) {
            return;
        }
        assert!(Instant::now() < patience, "{op:?}: {answer:?}");
        sleep(Duration::from_millis(50)).await;
    }
}

fn add(id: u64, learner: bool) -> Op {
    Op::Member(MemberOp::Add(MemberAdd {
        id,
        peer_urls: vec![format!("http://10.0.0.{id}:2380")],
        learner,
    }))
}

/// Returns the operation with which a full server publishes its name at startup.
fn started(id: u64) -> Op {
    Op::Member(MemberOp::Publish(MemberPublish {
        id,
        name: format!("m{id}"),
        client_urls: Vec::new(),
    }))
}

/// Adds and starts one more member. If it joins as a `learner`, promotes it to a voter.
async fn grow(cluster: &mut Cluster, seed: u64, learner: bool) {
    let id = cluster.members.len() as u64 + 1;
    let first = cluster.node(1).await;
    done(&first, add(id, learner)).await;
    cluster.join(seed);
    let joined = cluster.node(id).await;
    done(&joined, started(id)).await;
    if learner {
        done(&first, Op::Member(MemberOp::Promote(id))).await;
    }
    cluster.converge().await;
}

#[test]
fn members_join_and_go_on_after_every_power_cut() {
    for seed in 90..96 {
        simulate(seed, 0.0, move || async move {
            let mut cluster = Cluster::start(1, seed);
            write(&cluster.node(1).await, "k", "1").await.unwrap();
            grow(&mut cluster, seed, true).await;
            grow(&mut cluster, seed, false).await;
            for id in cluster.ids() {
                cluster.crash(id);
            }
            for id in cluster.ids() {
                cluster.restart(id);
            }
            let leader = cluster.leader().await;
            write(&cluster.node(leader).await, "k", "2").await.unwrap();
            // Any two of the three members form a quorum, regardless of the order in which they joined.
            cluster.crash(leader);
            let others: Vec<u64> = cluster.ids().filter(|id| *id != leader).collect();
            let next = cluster.leader_among(&others).await;
            let node = cluster.node(next).await;
            node.barrier(Instant::now() + PATIENCE).await.unwrap();
            assert_eq!(read(&node, "k").as_deref(), Some(&b"2"[..]));
            write(&node, "k", "3").await.unwrap();
            cluster.restart(leader);
            cluster.converge().await;
        });
    }
}

#[test]
fn a_leader_that_removes_itself_leaves_the_other_able_to_decide_alone() {
    for seed in 100..110 {
        simulate(seed, 0.0, move || async move {
            let cluster = Cluster::start(2, seed);
            let leader = cluster.leader().await;
            let node = cluster.node(leader).await;
            done(&node, Op::Member(MemberOp::Remove(leader))).await;
            let patience = Instant::now() + PATIENCE;
            while cluster.failure(leader).is_none() {
                assert!(Instant::now() < patience, "it stays");
                sleep(Duration::from_millis(20)).await;
            }
            let failure = cluster.failure(leader).unwrap();
            assert!(failure.contains("has been removed"), "{failure}");
            let other = cluster.node(3 - leader).await;
            cluster.leader_among(&[3 - leader]).await;
            write(&other, "k", "1").await.unwrap();
        });
    }
}

#[test]
fn raft_does_not_hear_of_a_change_that_was_refused() {
    simulate(111, 0.0, || async {
        let cluster = Cluster::start(3, 111);
        let leader = cluster.leader().await;
        let node = cluster.node(leader).await;
        let root = UserAdd {
            name: "root".into(),
            password: PasswordHash::default(),
            no_password: true,
        };
        done(&node, Op::UserAdd(root)).await;
        done(&node, Op::UserGrantRole("root".into(), "root".into())).await;
        done(&node, Op::AuthEnable).await;
        let (kept, away) = (leader % 3 + 1, (leader + 1) % 3 + 1);
        let remove = Op::Member(MemberOp::Remove(kept));
        let refused = ask(&node, Caller::ANONYMOUS, remove).await.unwrap();
        assert_eq!(refused.result, Err(ApplyError::UserEmpty));
        // With one follower down, a commit needs the member whose removal was rejected.
        cluster.crash(away);
        done(&node, started(leader)).await;
        cluster.restart(away);
        cluster.converge().await;
    });
}

#[test]
fn members_that_are_away_are_a_hindrance_but_can_be_removed() {
    simulate(112, 0.0, || async {
        let cluster = Cluster::start(3, 112);
        let leader = cluster.leader().await;
        let (away, follower) = (leader % 3 + 1, (leader + 1) % 3 + 1);
        // Propose at a follower, so that the leader has to send back the reason.
        let node = cluster.node(follower).await;
        cluster.crash(away);
        sleep(Duration::from_secs(2)).await;
        let unhealthy = Err(NodeError::Hindered(Hindrance::Unhealthy));
        assert_eq!(ask(&node, Caller::INTERNAL, add(4, false)).await, unhealthy);
        let remove = |id| Op::Member(MemberOp::Remove(id));
        assert_eq!(
            ask(&node, Caller::INTERNAL, remove(follower)).await,
            unhealthy
        );
        done(&node, remove(away)).await;
        // The removed member learns of its removal when it restarts.
        cluster.restart(away);
        let patience = Instant::now() + PATIENCE;
        while cluster.failure(away).is_none() {
            assert!(Instant::now() < patience, "it stays");
            sleep(Duration::from_millis(20)).await;
        }
    });
}

#[test]
fn a_member_follows_a_leader_of_which_it_has_not_heard_yet() {
    let unheard_of = Arc::new(AtomicU64::new(0));
    for seed in 120..132 {
        let unheard_of = Arc::clone(&unheard_of);
        simulate(seed, 0.0, move || async move {
            let mut cluster = Cluster::start(3, seed);
            let leader = cluster.leader().await;
            let (behind, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
            let node = cluster.node(leader).await;
            // The leader has not yet noticed that the member is unreachable, so it allows the change.
            cluster.cut_off(behind);
            done(&node, add(4, false)).await;
            cluster.join(seed);
            done(&cluster.node(4).await, started(4)).await;
            cluster.crash(leader);
            cluster.heal(behind);
            // A quorum is three of four members, so the lagging member's vote is needed.
            let next = cluster.leader_among(&[behind, other, 4]).await;
            write(&cluster.node(next).await, "k", "1").await.unwrap();
            unheard_of.fetch_add(u64::from(next == 4), Ordering::Relaxed);
            cluster.restart(leader);
            cluster.converge().await;
        });
    }
    let unheard_of = unheard_of.load(Ordering::Relaxed);
    assert!(
        unheard_of > 0,
        "it always knew its leader, which proves little"
    );
}
