//! Tests of basic cluster behaviour, with at most one fault each.

use super::cluster::{NodeTestCluster, TIMEOUT, config, put, read, simulate, write};
use crate::node::NodeError;
use crate::platform::Clock;
use crate::state::{Caller, Command, Op, v2};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

#[test]
fn single_member_cluster_serves_requests_after_first_start_and_after_restart() {
    simulate(1, 0.0, || async {
        let cluster = NodeTestCluster::start(1, 1);
        let began = Instant::now();
        let node = cluster.node(1).await;
        write(&node, "k", "v").await.unwrap();
        assert!(
            began.elapsed() < Duration::from_millis(100),
            "the only member waited for an election timeout"
        );
        cluster.crash(1);
        cluster.restart(1);
        let node = cluster.node(1).await;
        node.barrier(Instant::now() + TIMEOUT).await.unwrap();
        assert_eq!(read(&node, "k").unwrap(), "v");
    });
}

#[test]
fn proposals_made_on_any_member_are_applied_on_all_members() {
    simulate(2, 0.01, || async {
        let cluster = NodeTestCluster::start(3, 2);
        for round in 0..20 {
            for id in cluster.ids() {
                let node = cluster.node(id).await;
                let outcome = write(&node, &format!("k{id}"), &round.to_string())
                    .await
                    .unwrap();
                assert!(
                    node.view().applied_index() >= outcome.index,
                    "the write was acknowledged before its view was published"
                );
            }
        }
        cluster.converge().await;
        for id in cluster.ids() {
            assert_eq!(read(&cluster.node(id).await, "k3").unwrap(), "19");
        }
    });
}

#[test]
fn v2_api_keys_expire_on_time_despite_a_leader_change() {
    simulate(5, 0.0, || async {
        let cluster = NodeTestCluster::start(3, 5);
        let leader = cluster.leader().await;
        let node = cluster.node(leader).await;
        let second = |seconds: i64| Clock::system().unix_nanos() + seconds * 1_000_000_000;
        for (path, end) in [("/soon", second(2)), ("/later", second(30))] {
            let path = v2::Path::new(path).unwrap();
            let write = v2::KeyWrite {
                expires: Some(end),
                ..v2::KeyWrite::new(v2::V2WriteMethod::Put, path)
            };
            let command = Command {
                request_id: node.next_request_id(),
                caller: Caller::ANONYMOUS,
                op: Op::V2(Box::new(v2::Command {
                    caller: v2::Caller::Guest,
                    op: v2::Op::Write(write),
                })),
            };
            node.propose(command, Instant::now() + TIMEOUT)
                .await
                .unwrap();
        }
        drop(node);
        let remaining_nodes = async |id| {
            let state = cluster.node(id).await.view().state.clone();
            let listing = state.v2().read(
                &v2::Caller::Guest,
                &v2::V2KeyOrSubtree::one(v2::Path::root()),
            );
            listing.unwrap().nodes.len()
        };
        assert_eq!(remaining_nodes(leader).await, 2);
        cluster.crash(leader);
        sleep(Duration::from_secs(8)).await;
        cluster.restart(leader);
        cluster.converge().await;
        for id in cluster.ids() {
            assert_eq!(remaining_nodes(id).await, 1, "member {id}");
        }
        sleep(Duration::from_secs(30)).await;
        cluster.converge().await;
        assert_eq!(remaining_nodes(leader).await, 0);
    });
}

#[test]
fn concurrent_proposals_share_disk_syncs() {
    simulate(3, 0.0, || async {
        let cluster = NodeTestCluster::start(3, 3);
        let leader = cluster.leader().await;
        let node = cluster.node(leader).await;
        write(&node, "warm", "up").await.unwrap();
        let disk = &cluster.members[usize::try_from(leader).unwrap() - 1].disk;
        let before = disk.counters().syncs;
        let writers: Vec<_> = (0..200)
            .map(|n| {
                let node = node.clone();
                tokio::spawn(async move { write(&node, &format!("k{n}"), "v").await })
            })
            .collect();
        for writer in writers {
            writer.await.unwrap().unwrap();
        }
        let syncs = disk.counters().syncs - before;
        assert!(syncs <= 20, "200 proposals took {syncs} syncs");
    });
}

#[test]
fn idle_cluster_does_not_write_to_disk() {
    simulate(4, 0.0, || async {
        let cluster = NodeTestCluster::start(3, 4);
        cluster.leader().await;
        cluster.converge().await;
        sleep(Duration::from_secs(5)).await;
        let writes = || {
            cluster
                .members
                .iter()
                .map(|m| m.disk.counters().writes)
                .sum::<u64>()
        };
        let before = writes();
        sleep(Duration::from_secs(60)).await;
        assert_eq!(writes(), before);
    });
}

#[test]
fn remaining_members_accept_writes_after_leader_crash() {
    simulate(5, 0.0, || async {
        let cluster = NodeTestCluster::start(3, 5);
        let leader = cluster.leader().await;
        write(&cluster.node(leader).await, "before", "1")
            .await
            .unwrap();
        cluster.crash(leader);
        let survivors: Vec<u64> = cluster.ids().filter(|id| *id != leader).collect();
        for id in &survivors {
            write(&cluster.node(*id).await, &format!("after{id}"), "2")
                .await
                .unwrap();
        }
        cluster.restart(leader);
        cluster.converge().await;
        let node = cluster.node(leader).await;
        assert_eq!(read(&node, "before").unwrap(), "1");
        assert_eq!(read(&node, &format!("after{}", survivors[0])).unwrap(), "2");
    });
}

#[test]
fn linearizable_read_sees_writes_acknowledged_by_any_member() {
    simulate(6, 0.01, || async {
        let cluster = NodeTestCluster::start(3, 6);
        for round in 0..30_u64 {
            let writer = cluster.node(round % 3 + 1).await;
            let reader = cluster.node((round + 1) % 3 + 1).await;
            let written = write(&writer, "k", &round.to_string()).await.unwrap();
            let view = reader.barrier(Instant::now() + TIMEOUT).await.unwrap();
            assert!(view.applied_index() >= written.index);
            assert_eq!(read(&reader, "k").unwrap(), round.to_string());
        }
    });
}

#[test]
fn concurrent_read_index_requests_all_complete() {
    simulate(7, 0.0, || async {
        let cluster = NodeTestCluster::start(3, 7);
        let leader = cluster.leader().await;
        let follower = cluster.node(leader % 3 + 1).await;
        let readers: Vec<_> = (0..500)
            .map(|_| {
                let node = follower.clone();
                tokio::spawn(async move { node.read_index(Instant::now() + TIMEOUT).await })
            })
            .collect();
        for reader in readers {
            reader.await.unwrap().unwrap();
        }
    });
}

/// An isolated leader appends a proposal to its log. The other members elect a new leader, whose entries later
/// overwrite that proposal. The old leader must then resend the proposal. The test cluster's observer checks that the
/// proposal is applied exactly once.
#[test]
fn isolated_leader_resends_its_proposal_after_the_partition_heals() {
    simulate(8, 0.0, || async {
        let cluster = NodeTestCluster::start(3, 8);
        let leader = cluster.leader().await;
        let node = cluster.node(leader).await;
        write(&node, "warm", "up").await.unwrap();
        cluster.isolate(leader);
        let command = put(&node, "k", "v");
        let request_id = command.request_id;
        let proposed = tokio::spawn({
            let node = node.clone();
            async move {
                node.propose(command, Instant::now() + Duration::from_secs(60))
                    .await
            }
        });
        let others: Vec<u64> = cluster.ids().filter(|id| *id != leader).collect();
        cluster.leader_among(&others).await;
        write(&cluster.node(others[0]).await, "other", "1")
            .await
            .unwrap();
        assert_eq!(cluster.observer.applied_at(request_id), None);
        cluster.heal(leader);
        let outcome = timeout(TIMEOUT, proposed).await.unwrap().unwrap().unwrap();
        assert_eq!(cluster.observer.applied_at(request_id), Some(outcome.index));
        cluster.converge().await;
    });
}

#[test]
fn writes_fail_when_the_leader_has_lost_its_quorum() {
    simulate(9, 0.0, || async {
        let cluster = NodeTestCluster::start(3, 9);
        let leader = cluster.leader().await;
        let others: Vec<u64> = cluster.ids().filter(|id| *id != leader).collect();
        for id in &others {
            cluster.crash(*id);
        }
        let node = cluster.node(leader).await;
        // The leader has not yet noticed that it has lost its quorum.
        assert_eq!(write(&node, "k", "v").await, Err(NodeError::Timeout));
        // The leader has stepped down by now.
        assert_eq!(write(&node, "k", "v").await, Err(NodeError::NoLeader));
        let deadline = Instant::now() + Duration::from_secs(2);
        assert_eq!(node.read_index(deadline).await, Err(NodeError::NoLeader));
        let waiting = node
            .wait_applied(1_000_000, Instant::now() + Duration::from_secs(1))
            .await;
        assert_eq!(waiting.unwrap_err(), NodeError::WaitTimeout);
    });
}

#[test]
fn write_above_request_size_limit_is_rejected() {
    simulate(10, 0.0, || async {
        let cluster = NodeTestCluster::start(1, 10);
        let node = cluster.node(1).await;
        let large = "x".repeat(config(1, 1).max_request_bytes);
        assert_eq!(write(&node, "k", &large).await, Err(NodeError::TooLarge));
        let largest = "x".repeat(config(1, 1).max_request_bytes - 64);
        assert!(write(&node, "k", &largest).await.is_ok());
    });
}

/// Checks that a restarted follower catches up when the log entries that it missed each have the maximum size.
/// Together, these entries are too large for one gRPC message between peers.
#[test]
fn follower_catches_up_on_large_log_entries() {
    simulate(11, 0.0, || async {
        let cluster = NodeTestCluster::start(3, 11);
        let leader = cluster.leader().await;
        let follower = leader % 3 + 1;
        cluster.crash(follower);
        let node = cluster.node(leader).await;
        let large = "x".repeat(config(1, 3).max_request_bytes - 64);
        for n in 0..20 {
            write(&node, &format!("k{n}"), &large).await.unwrap();
        }
        cluster.restart(follower);
        cluster.converge().await;
        assert_eq!(
            read(&cluster.node(follower).await, "k19").unwrap().len(),
            large.len()
        );
    });
}

#[test]
fn disk_failure_stops_the_member_and_fails_pending_requests() {
    simulate(12, 0.0, || async {
        let cluster = NodeTestCluster::start(3, 12);
        let leader = cluster.leader().await;
        let node = cluster.node(leader).await;
        write(&node, "k", "1").await.unwrap();
        cluster.members[usize::try_from(leader).unwrap() - 1]
            .disk
            .set_fuse(Some(1));
        assert_eq!(write(&node, "k", "2").await, Err(NodeError::Stopped));
        sleep(Duration::from_millis(10)).await;
        assert!(
            cluster.failure(leader).is_some(),
            "the member must report why it stopped"
        );
        assert_eq!(write(&node, "k", "3").await, Err(NodeError::Stopped));
        let deadline = Instant::now() + TIMEOUT;
        assert_eq!(
            node.barrier(deadline).await.unwrap_err(),
            NodeError::Stopped
        );
        cluster.crash(leader);
        cluster.restart(leader);
        cluster.converge().await;
    });
}

#[test]
fn request_ids_are_not_repeated_after_a_restart() {
    simulate(13, 0.0, || async {
        let cluster = NodeTestCluster::start(1, 13);
        let mut ids = std::collections::BTreeSet::new();
        for _ in 0..5 {
            let node = cluster.node(1).await;
            for _ in 0..1_000 {
                assert!(ids.insert(node.next_request_id()));
            }
            cluster.crash(1);
            cluster.restart(1);
        }
    });
}
