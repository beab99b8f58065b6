//! Tests of adding and removing members while the cluster runs.

use super::cluster::{NodeTestCluster, TIMEOUT, read, simulate, write};
use crate::node::{Node, NodeError, ProposalOutcome, ProposalRejection};
use crate::state::{
    ApplyError, Caller, Command, MemberAdd, MemberOp, MemberPublish, Op, PasswordHash, UserAdd,
};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::time::{Instant, sleep};

pub(super) async fn propose_as(
    node: &Node,
    caller: Caller,
    op: Op,
) -> Result<ProposalOutcome, NodeError> {
    let command = Command {
        request_id: node.next_request_id(),
        caller,
        op,
    };
    node.propose(command, Instant::now() + Duration::from_secs(7))
        .await
}

/// Proposes `op` repeatedly until it succeeds. Proposals can fail for a while after an election or after a member has
/// joined.
pub(super) async fn propose_until_ok(node: &Node, op: Op) {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let answer = propose_as(node, Caller::INTERNAL, op.clone()).await;
        if matches!(&answer, Ok(outcome) if outcome.result.is_ok()) {
            return;
        }
        assert!(Instant::now() < deadline, "{op:?}: {answer:?}");
        sleep(Duration::from_millis(50)).await;
    }
}

pub(super) fn add(id: u64, learner: bool) -> Op {
    Op::Member(MemberOp::Add(MemberAdd {
        id,
        peer_urls: vec![format!("http://10.0.0.{id}:2380")],
        learner,
    }))
}

/// Returns the operation with which a member publishes its name at startup. A real server proposes this operation
/// automatically. These tests run only the raft node, without the server, so they must propose the operation
/// themselves.
fn publish_op(id: u64) -> Op {
    Op::Member(MemberOp::Publish(MemberPublish {
        id,
        name: format!("m{id}"),
        client_urls: Vec::new(),
    }))
}

/// Adds one more member to the cluster and starts it. If `learner` is true, the member joins as a learner and is then
/// promoted to a voter. Otherwise it joins as a voter.
async fn add_voter(cluster: &mut NodeTestCluster, seed: u64, learner: bool) {
    let id = cluster.members.len() as u64 + 1;
    let first = cluster.node(1).await;
    propose_until_ok(&first, add(id, learner)).await;
    cluster.join(seed);
    let joined = cluster.node(id).await;
    propose_until_ok(&joined, publish_op(id)).await;
    if learner {
        propose_until_ok(&first, Op::Member(MemberOp::Promote(id))).await;
    }
    cluster.converge().await;
}

#[test]
fn added_members_still_count_towards_the_quorum_after_a_power_cut() {
    for seed in 90..96 {
        simulate(seed, 0.0, move || async move {
            let mut cluster = NodeTestCluster::start(1, seed);
            write(&cluster.node(1).await, "k", "1").await.unwrap();
            add_voter(&mut cluster, seed, true).await;
            add_voter(&mut cluster, seed, false).await;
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
            node.barrier(Instant::now() + TIMEOUT).await.unwrap();
            assert_eq!(read(&node, "k").as_deref(), Some(&b"2"[..]));
            write(&node, "k", "3").await.unwrap();
            cluster.restart(leader);
            cluster.converge().await;
        });
    }
}

#[test]
fn remaining_member_commits_alone_after_leader_removes_itself() {
    for seed in 100..110 {
        simulate(seed, 0.0, move || async move {
            let cluster = NodeTestCluster::start(2, seed);
            let leader = cluster.leader().await;
            let node = cluster.node(leader).await;
            propose_until_ok(&node, Op::Member(MemberOp::Remove(leader))).await;
            let failure = cluster.wait_for_failure(leader).await;
            assert!(failure.contains("has been removed"), "{failure}");
            let other = cluster.node(3 - leader).await;
            cluster.leader_among(&[3 - leader]).await;
            write(&other, "k", "1").await.unwrap();
        });
    }
}

#[test]
fn rejected_membership_change_is_not_passed_to_raft() {
    simulate(111, 0.0, || async {
        let cluster = NodeTestCluster::start(3, 111);
        let leader = cluster.leader().await;
        let node = cluster.node(leader).await;
        let root = UserAdd {
            name: "root".into(),
            password: PasswordHash::default(),
            no_password: true,
        };
        propose_until_ok(&node, Op::UserAdd(root)).await;
        propose_until_ok(&node, Op::UserGrantRole("root".into(), "root".into())).await;
        propose_until_ok(&node, Op::AuthEnable).await;
        let (kept, down) = (leader % 3 + 1, (leader + 1) % 3 + 1);
        let remove = Op::Member(MemberOp::Remove(kept));
        let rejected = propose_as(&node, Caller::ANONYMOUS, remove).await.unwrap();
        assert_eq!(rejected.result, Err(ApplyError::UserEmpty));
        // With one follower down, a commit needs the member whose removal was rejected.
        cluster.crash(down);
        propose_until_ok(&node, publish_op(leader)).await;
        cluster.restart(down);
        cluster.converge().await;
    });
}

#[test]
fn unsafe_membership_changes_are_rejected_while_a_member_is_down() {
    simulate(112, 0.0, || async {
        let cluster = NodeTestCluster::start(3, 112);
        let leader = cluster.leader().await;
        let (down, follower) = (leader % 3 + 1, (leader + 1) % 3 + 1);
        // Propose at a follower, so that the leader has to send back the reason.
        let node = cluster.node(follower).await;
        cluster.crash(down);
        sleep(Duration::from_secs(2)).await;
        let unhealthy = Err(NodeError::Hindered(ProposalRejection::Unhealthy));
        assert_eq!(
            propose_as(&node, Caller::INTERNAL, add(4, false)).await,
            unhealthy
        );
        let remove = |id| Op::Member(MemberOp::Remove(id));
        assert_eq!(
            propose_as(&node, Caller::INTERNAL, remove(follower)).await,
            unhealthy
        );
        propose_until_ok(&node, remove(down)).await;
        // The removed member learns of its removal when it restarts.
        cluster.restart(down);
        cluster.wait_for_failure(down).await;
    });
}

#[test]
fn member_with_an_outdated_member_list_accepts_a_newly_added_member_as_leader() {
    let led_by_new_member = Arc::new(AtomicU64::new(0));
    for seed in 120..132 {
        let led_by_new_member = Arc::clone(&led_by_new_member);
        simulate(seed, 0.0, move || async move {
            let mut cluster = NodeTestCluster::start(3, seed);
            let leader = cluster.leader().await;
            let (lagging, other) = (leader % 3 + 1, (leader + 1) % 3 + 1);
            let node = cluster.node(leader).await;
            // The leader has not yet noticed that the member is unreachable, so it allows the change.
            cluster.isolate(lagging);
            propose_until_ok(&node, add(4, false)).await;
            cluster.join(seed);
            propose_until_ok(&cluster.node(4).await, publish_op(4)).await;
            cluster.crash(leader);
            cluster.heal(lagging);
            // A quorum is three of four members, so the lagging member's vote is needed.
            let next = cluster.leader_among(&[lagging, other, 4]).await;
            write(&cluster.node(next).await, "k", "1").await.unwrap();
            led_by_new_member.fetch_add(u64::from(next == 4), Ordering::Relaxed);
            cluster.restart(leader);
            cluster.converge().await;
        });
    }
    let led_by_new_member = led_by_new_member.load(Ordering::Relaxed);
    assert!(
        led_by_new_member > 0,
        "the new member never became leader, so the test did not cover its case"
    );
}

#[test]
fn learner_is_not_promoted_if_the_cluster_would_lose_its_quorum() {
    simulate(133, 0.0, || async {
        let mut cluster = NodeTestCluster::start(1, 133);
        let node = cluster.node(1).await;
        propose_until_ok(&node, add(2, true)).await;
        cluster.join(133);
        propose_until_ok(&cluster.node(2).await, publish_op(2)).await;
        cluster.converge().await;
        cluster.crash(2);
        sleep(Duration::from_secs(2)).await;
        let promote = Op::Member(MemberOp::Promote(2));
        assert_eq!(
            propose_as(&node, Caller::INTERNAL, promote.clone()).await,
            Err(NodeError::Hindered(ProposalRejection::Unhealthy))
        );
        write(&node, "k", "1").await.unwrap();
        cluster.restart(2);
        propose_until_ok(&node, promote).await;
    });
}

#[test]
fn member_that_missed_a_url_update_catches_up_from_the_moved_member() {
    for seed in 140..144 {
        simulate(seed, 0.0, move || async move {
            let cluster = NodeTestCluster::start(3, seed);
            cluster.leader().await;
            cluster.crash(3);
            let update = MemberOp::Update(2, vec!["http://10.0.0.2:2381".to_owned()]);
            let moved = cluster.node(2).await;
            // With two members running, the move interrupts the quorum, so both must know of it first.
            propose_until_ok(&moved, Op::Member(update)).await;
            sleep(Duration::from_secs(1)).await;
            cluster.crash(2);
            cluster.member(2).config.lock().unwrap().listen_peer[0].set_port(2381);
            cluster.restart(2);
            write(&cluster.node(2).await, "k", "1").await.unwrap();
            cluster.crash(1);
            cluster.restart(3);
            assert_eq!(cluster.leader_among(&[2, 3]).await, 2);
            write(&cluster.node(3).await, "k", "2").await.unwrap();
        });
    }
}

#[test]
fn member_that_is_removed_before_its_first_snapshot_stops() {
    simulate(150, 0.0, || async {
        let mut cluster = NodeTestCluster::start(1, 150);
        let node = cluster.node(1).await;
        propose_until_ok(&node, add(2, true)).await;
        cluster.join(150);
        assert_eq!(cluster.node(2).await.view().applied_index(), 0);
        cluster.crash(2);
        propose_until_ok(&node, Op::Member(MemberOp::Remove(2))).await;
        cluster.restart(2);
        let failure = cluster.wait_for_failure(2).await;
        assert!(failure.contains("has been removed"), "{failure}");
    });
}
