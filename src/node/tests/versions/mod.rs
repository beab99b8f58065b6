//! Tests of clusters whose members have different versions.

use super::cluster::{NodeTestCluster, TIMEOUT, read, simulate, write};
use crate::node::{Node, NodeError, ProposalOutcome, ProposalRejection};
use crate::state::{Alarm, AlarmChange, Caller, Command, MemberOp, Op, Version, v2};
use tokio::time::{Instant, sleep};

const OLD: Version = Version::OLDEST;
const NEW: Version = Version::CURRENT;

async fn propose(node: &Node, op: Op) -> Result<ProposalOutcome, NodeError> {
    let command = Command {
        request_id: node.next_request_id(),
        caller: Caller::ANONYMOUS,
        op,
    };
    node.propose(command, Instant::now() + TIMEOUT).await
}

/// Returns an operation that members of the oldest version cannot decode.
fn op_needing_new_version(value: &str) -> Op {
    let path = v2::Path::new(value).unwrap();
    Op::V2(Box::new(v2::Command {
        caller: v2::Caller::Guest,
        op: v2::Op::Write(v2::KeyWrite::new(v2::V2WriteMethod::Put, path)),
    }))
}

/// Returns an operation that members of every version can decode, but whose effect has changed: some early releases of
/// the server apply it differently from the current release.
fn op_with_changed_semantics() -> Op {
    let (id, alarm, active) = (9, Alarm::NoSpace, false);
    Op::Member(MemberOp::Alarm(AlarmChange { id, alarm, active }))
}

async fn upgrade(cluster: &NodeTestCluster, id: u64) {
    cluster.crash(id);
    cluster.set_version(id, NEW);
    cluster.restart(id);
    let node = cluster.node(id).await;
    node.barrier(Instant::now() + TIMEOUT).await.unwrap();
}

#[test]
fn entries_needing_a_newer_version_are_rejected_until_all_members_upgrade() {
    simulate(1, 0.0, || async {
        let cluster = NodeTestCluster::start_at_version(OLD, 3, 1);
        cluster.leader().await;
        for id in cluster.ids() {
            let old = cluster.node(1 + id % 3).await;
            write(&old, "k", &id.to_string()).await.unwrap();
            assert_eq!(old.view().state.version(), OLD);
            upgrade(&cluster, id).await;
            if id < 3 {
                let node = cluster.node(id).await;
                for op in [op_needing_new_version("/k"), op_with_changed_semantics()] {
                    let error = propose(&node, op).await.unwrap_err();
                    assert_eq!(error, NodeError::Hindered(ProposalRejection::OlderMembers));
                }
            }
        }
        // The cluster version rises automatically after a short wait.
        let node = cluster.node(1).await;
        let deadline = Instant::now() + TIMEOUT;
        while node.view().state.version() == OLD {
            assert!(
                Instant::now() < deadline,
                "the cluster version did not rise"
            );
            sleep(super::cluster::HEARTBEAT).await;
        }
        for op in [op_needing_new_version("/k"), op_with_changed_semantics()] {
            propose(&node, op).await.unwrap().result.unwrap();
        }
        cluster.converge().await;
        for id in cluster.ids() {
            let node = cluster.node(id).await;
            assert_eq!(node.view().state.version(), NEW);
            assert_eq!(read(&node, "k").unwrap(), "3");
            assert_eq!(cluster.failure(id), None);
        }
    });
}

#[test]
fn cluster_version_does_not_rise_while_a_member_is_down() {
    simulate(2, 0.0, || async {
        let cluster = NodeTestCluster::start_at_version(OLD, 3, 2);
        cluster.leader().await;
        cluster.crash(3);
        upgrade(&cluster, 1).await;
        upgrade(&cluster, 2).await;
        sleep(TIMEOUT).await;
        let node = cluster.node(1).await;
        assert_eq!(node.view().state.version(), OLD);
        // The member returns with its old version and can still apply every entry.
        cluster.restart(3);
        write(&node, "k", "v").await.unwrap();
        cluster.converge().await;
        assert_eq!(cluster.failure(3), None);
    });
}

#[test]
fn member_older_than_the_cluster_version_does_not_start() {
    simulate(3, 0.0, || async {
        let cluster = NodeTestCluster::start(3, 3);
        let node = cluster.node(1).await;
        write(&node, "k", "v").await.unwrap();
        cluster.converge().await;
        cluster.crash(3);
        cluster.set_version(3, OLD);
        cluster.restart(3);
        sleep(TIMEOUT).await;
        let failure = cluster.failure(3).unwrap();
        for version in [OLD, NEW] {
            assert!(failure.contains(&version.to_string()), "{failure}");
        }
    });
}

#[test]
fn newer_cluster_at_the_address_of_a_member_does_not_stop_the_others() {
    simulate(20, 0.0, || async {
        let cluster = NodeTestCluster::start_at_version(Version::V0_4, 3, 20);
        cluster.leader().await;
        cluster.replace_with_other_cluster(3);
        let stranger = cluster.node(3).await;
        sleep(TIMEOUT).await;
        assert_eq!(stranger.view().state.version(), NEW);
        // The open streams were admitted before the version rose.
        cluster.crash(3);
        cluster.restart(3);
        sleep(TIMEOUT).await;
        assert_eq!([1, 2].map(|id| cluster.failure(id)), [None, None]);
        write(&cluster.node(1).await, "k", "1").await.unwrap();
    });
}

#[test]
fn older_former_member_stops_after_a_newer_one_has_forced_a_new_cluster() {
    simulate(21, 0.0, || async {
        let cluster = NodeTestCluster::start_at_version(Version::V0_4, 2, 21);
        write(&cluster.node(1).await, "k", "1").await.unwrap();
        cluster.ids().for_each(|id| cluster.crash(id));
        cluster.set_version(1, NEW);
        cluster
            .member(1)
            .start_options
            .lock()
            .unwrap()
            .force_new_cluster = true;
        cluster.restart(1);
        sleep(TIMEOUT).await;
        assert_eq!(cluster.node(1).await.view().state.version(), NEW);
        cluster.restart(2);
        let failure = cluster.wait_for_failure(2).await;
        assert!(failure.contains("belongs to another history"), "{failure}");
    });
}
