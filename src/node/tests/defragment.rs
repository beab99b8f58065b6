//! Tests of defragmentation on a running member and under power cuts.

use super::cluster::{NodeTestCluster, read, read_in, simulate, write};
use crate::config::Config;
use crate::node::{Node, NodeError};
use crate::state::{Caller, Command, Op};
use std::time::Duration;
use tokio::time::Instant;

/// Size in bytes of the large test value. This single value is larger than all other test data together.
const LARGE_VALUE_BYTES: usize = 200_000;

async fn compact(node: &Node) {
    let revision = node.view().state.meta().kv_revision;
    let command = Command {
        request_id: node.next_request_id(),
        caller: Caller::INTERNAL,
        op: Op::Compact(revision),
    };
    let deadline = Instant::now() + Duration::from_secs(7);
    let outcome = node.propose(command, deadline).await.unwrap();
    outcome.result.unwrap();
}

/// Writes large values and then compacts them away. Afterwards the store holds only a few keys and has much free space.
async fn fill(node: &Node) {
    for round in 0..5 {
        write(node, "long", &"x".repeat(LARGE_VALUE_BYTES))
            .await
            .unwrap();
        write(node, &format!("k{round}"), "1").await.unwrap();
    }
    write(node, "long", "short").await.unwrap();
    compact(node).await;
}

#[test]
fn defragmentation_shrinks_the_store_without_changing_read_results() {
    simulate(320, 0.0, || async {
        // A low threshold truncates the large values from the log early.
        let cluster = NodeTestCluster::start_with_config(3, 320, |config| Config {
            snapshot_count: 4,
            ..config
        });
        let leader = cluster.leader().await;
        let node = cluster.node(leader).await;
        fill(&node).await;
        // A view from before the defragmentation can still read from the old file.
        let held = node.view();
        let before = node.status().db_size;
        node.defragment().await.unwrap();
        write(&node, "k0", "2").await.unwrap();
        let old = read_in(&held, "k0");
        assert_eq!(
            (old.as_deref(), read(&node, "k0").as_deref()),
            (Some(&b"1"[..]), Some(&b"2"[..]))
        );
        drop(held);
        node.defragment().await.unwrap();
        let after = node.status().db_size;
        assert!(after < before / 4, "{before} bytes before, {after} after");
        cluster.crash(leader);
        cluster.restart(leader);
        cluster.converge().await;
        assert_eq!(
            read(&cluster.node(leader).await, "k0").as_deref(),
            Some(&b"2"[..])
        );
    });
}

#[test]
fn defragmentation_of_a_small_store_frees_the_deleted_values_in_the_log() {
    simulate(321, 0.0, || async {
        let cluster = NodeTestCluster::start_with_config(1, 321, |config| Config {
            snapshot_count: 10_000,
            ..config
        });
        let node = cluster.node(cluster.leader().await).await;
        for _ in 0..10 {
            fill(&node).await;
        }
        let before = node.status().db_size;
        node.defragment().await.unwrap();
        let after = node.status().db_size;
        assert!(
            before > 10_000_000 && after < 2_000_000,
            "{before} bytes before, {after} after"
        );
    });
}

#[test]
fn defragmentation_fails_when_the_disk_is_almost_full() {
    simulate(322, 0.0, || async {
        let cluster = NodeTestCluster::start(1, 322);
        let node = cluster.node(1).await;
        fill(&node).await;
        cluster.members[0].disk.set_room(Some(100 << 10));
        assert_eq!(node.defragment().await, Err(NodeError::NotDefragmented));
        assert!(!cluster.members[0].disk.has_failed());
        write(&node, "k0", "2").await.unwrap();
        cluster.members[0].disk.set_room(None);
        node.defragment().await.unwrap();
    });
}

/// Writes new keys until a write fails, and adds the name of each acknowledged one to `acknowledged`.
async fn write_until_failure(node: &Node, acknowledged: &mut Vec<String>) {
    for number in 0.. {
        let key = format!("new{number}");
        if write(node, &key, "a large value").await.is_err() {
            break;
        }
        acknowledged.push(key);
    }
    std::future::pending().await
}

/// Starts a member and defragments its store while writes are running. The power is cut after `operations` disk
/// operations, or at the end if the defragmentation needs fewer operations. Checks that no acknowledged write is lost,
/// and returns whether the defragmentation finished.
fn defragment_under_writes_with_power_cut(operations: u64) -> bool {
    simulate(323, 0.0, move || async move {
        let cluster = NodeTestCluster::start_with_config(1, 323, |config| Config {
            snapshot_count: 8,
            ..config
        });
        let node = cluster.node(1).await;
        for _ in 0..10 {
            write(&node, "old", "a large value").await.unwrap();
        }
        compact(&node).await;
        let mut acknowledged = Vec::new();
        cluster.members[0].disk.set_fuse(Some(operations));
        let done = tokio::select! {
            biased;
            done = node.defragment() => done,
            () = write_until_failure(&node, &mut acknowledged) => unreachable!(),
        };
        cluster.members[0].disk.set_fuse(None);
        cluster.crash(1);
        cluster.restart(1);
        let node = cluster.node(1).await;
        assert_eq!(cluster.failure(1), None);
        let deadline = Instant::now() + Duration::from_secs(7);
        node.barrier(deadline).await.unwrap();
        for key in &acknowledged {
            let value = read(&node, key).unwrap();
            assert_eq!(value, "a large value", "{operations}: {key}");
        }
        assert!(
            done.is_err() || acknowledged.len() > 3,
            "the member must serve writes while it defragments"
        );
        done.is_ok()
    })
}

#[test]
fn power_cut_during_defragmentation_loses_no_concurrent_write() {
    let cuts = std::iter::successors(Some(0), |cut| Some(cut + 1 + cut / 10));
    let finished = cuts
        .take(80)
        .position(defragment_under_writes_with_power_cut);
    let interrupted = finished.expect("a defragmentation must finish under writes");
    assert!(
        interrupted > 20,
        "only {interrupted} power cuts interrupted it"
    );
}

#[test]
fn power_cut_during_defragmentation_loses_no_data() {
    simulate(321, 0.0, || async {
        let cluster = NodeTestCluster::start(1, 321);
        fill(&cluster.node(1).await).await;
        let (mut cut, mut operations) = (0, 0);
        loop {
            let node = cluster.node(1).await;
            let key = format!("cut{operations}");
            write(&node, &key, "1").await.unwrap();
            cluster.members[0].disk.set_fuse(Some(operations));
            let done = node.defragment().await;
            cluster.members[0].disk.set_fuse(None);
            cluster.crash(1);
            cluster.restart(1);
            let node = cluster.node(1).await;
            assert_eq!(cluster.failure(1), None);
            node.barrier(Instant::now() + Duration::from_secs(7))
                .await
                .unwrap();
            for key in ["k0", "k4", &key] {
                assert_eq!(
                    read(&node, key).as_deref(),
                    Some(&b"1"[..]),
                    "{operations}: {key}"
                );
            }
            if done.is_ok() {
                break;
            }
            cut += 1;
            // Cut the power at every early disk operation, and at a thinning sample of the many similar ones that
            // follow.
            operations += 1 + operations / 20;
        }
        assert!(
            cut > 20,
            "only {cut} power cuts interrupted a defragmentation"
        );
    });
}
