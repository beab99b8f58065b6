//! Tests of followers that need a snapshot, and of faults while they catch up.

use super::cluster::{NodeTestCluster, SNAPSHOT_COUNT, TIMEOUT, config, read, simulate, write};
use super::members::propose_until_ok;
use super::transfer::populated_store;
use crate::node::open_store::open_as;
use crate::node::{RestoredMemberConfig, restore};
use crate::platform::{Disk, SimDataFile, SimDisk};
use crate::state::{Op, Version, v2};
use crate::storage::{BackupFile, BackupStream};
use crate::test_size::thorough;
use std::io::Cursor;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The points at which the test cuts the power, each given as the number of disk operations that complete before the
/// cut. The range covers more operations than a member needs to receive and install a snapshot.
const POWER_CUT_POINTS: std::ops::Range<u64> = 0..160;

async fn write_many(cluster: &NodeTestCluster, through: u64, from: u64, count: u64) {
    let node = cluster.node(through).await;
    for number in from..from + count {
        while write(&node, &format!("k{number}"), &number.to_string())
            .await
            .is_err()
        {
            sleep(Duration::from_millis(50)).await;
        }
    }
}

async fn assert_all_members_have_keys(cluster: &NodeTestCluster, count: u64) {
    cluster.converge().await;
    for id in cluster.ids() {
        let node = cluster.node(id).await;
        node.barrier(Instant::now() + TIMEOUT).await.unwrap();
        for number in 0..count {
            let found = read(&node, &format!("k{number}"));
            assert_eq!(
                found.as_deref(),
                Some(number.to_string().as_bytes()),
                "member {id}"
            );
        }
    }
}

/// Starts a cluster with an isolated follower that lags so far that it needs a snapshot. Returns the cluster and the
/// follower's id.
async fn cluster_with_lagging_follower(seed: u64, count: u64) -> (NodeTestCluster, u64) {
    let cluster = NodeTestCluster::start(3, seed);
    let leader = cluster.leader().await;
    let follower = leader % 3 + 1;
    cluster.isolate(follower);
    write_many(&cluster, leader, 0, count).await;
    (cluster, follower)
}

#[test]
fn follower_that_needs_truncated_entries_gets_a_snapshot() {
    simulate(41, 0.0, || async {
        let count = 4 * SNAPSHOT_COUNT;
        let (cluster, follower) = cluster_with_lagging_follower(41, count).await;
        assert_eq!(cluster.observer.installed(), 0);
        cluster.heal(follower);
        assert_all_members_have_keys(&cluster, count).await;
        assert!(cluster.observer.installed() > 0);
        // After the snapshot, the follower works like any other member.
        write_many(&cluster, follower, count, 10).await;
        cluster.crash(follower);
        cluster.restart(follower);
        assert_all_members_have_keys(&cluster, count + 10).await;
    });
}

#[test]
fn pending_proposal_has_an_unknown_outcome_after_a_snapshot_install() {
    simulate(42, 0.0, || async {
        let cluster = NodeTestCluster::start(3, 42);
        let leader = cluster.leader().await;
        let follower = leader % 3 + 1;
        write_many(&cluster, leader, 0, 1).await;
        // The follower's proposal reaches the leader, and nothing comes back.
        cluster.block_incoming(follower);
        let node = cluster.node(follower).await;
        let waiting = tokio::spawn(async move {
            let start = Instant::now();
            let outcome = write(&node, "waiting", "1").await;
            (outcome, start.elapsed())
        });
        write_many(&cluster, leader, 1, 4 * SNAPSHOT_COUNT).await;
        cluster.unblock_incoming(follower);
        let (outcome, took) = waiting.await.unwrap();
        assert_eq!(outcome, Err(crate::node::NodeError::Timeout));
        assert_all_members_have_keys(&cluster, 4 * SNAPSHOT_COUNT).await;
        assert!(cluster.observer.installed() > 0);
        assert!(
            took < Duration::from_secs(7),
            "the proposal must fail before its deadline, but took {took:?}"
        );
        let node = cluster.node(follower).await;
        assert_eq!(read(&node, "waiting").as_deref(), Some(&b"1"[..]));
    });
}

#[test]
fn snapshot_install_is_atomic_under_power_cuts() {
    let installed = std::sync::Arc::new(std::sync::atomic::AtomicU64::new(0));
    for cut_after in POWER_CUT_POINTS.step_by(thorough(9, 3)) {
        let installed = std::sync::Arc::clone(&installed);
        simulate(1_000 + cut_after, 0.0, move || async move {
            let count = 3 * SNAPSHOT_COUNT;
            let (cluster, follower) = cluster_with_lagging_follower(1_000 + cut_after, count).await;
            let disk = &cluster.members[usize::try_from(follower).unwrap() - 1].disk;
            disk.set_fuse(Some(cut_after));
            cluster.heal(follower);
            // Wait until the power cut has happened or the install has had time to finish.
            let deadline = Instant::now() + Duration::from_secs(3);
            while cluster.failure(follower).is_none() && Instant::now() < deadline {
                sleep(Duration::from_millis(5)).await;
            }
            cluster.crash(follower);
            cluster.restart(follower);
            assert_all_members_have_keys(&cluster, count).await;
            installed.fetch_add(
                cluster.observer.installed(),
                std::sync::atomic::Ordering::SeqCst,
            );
        });
    }
    let installed = installed.load(std::sync::atomic::Ordering::SeqCst);
    assert!(
        installed > thorough(13, 40),
        "only {installed} snapshots were installed"
    );
}

#[test]
fn follower_catches_up_from_one_snapshot_under_steady_writes() {
    for seed in 50..thorough(51, 53) {
        simulate(seed, 0.0, move || async move {
            let (cluster, follower) = cluster_with_lagging_follower(seed, 4 * SNAPSHOT_COUNT).await;
            let leader = cluster
                .node(
                    cluster
                        .leader_among(&[follower % 3 + 1, (follower + 1) % 3 + 1])
                        .await,
                )
                .await;
            // The installation takes several of the leader's commits.
            let sync = Duration::from_millis(100);
            cluster.member(follower).disk.set_latency(sync..2 * sync);
            cluster.heal(follower);
            let start = Instant::now();
            while start.elapsed() < TIMEOUT {
                write(&leader, "k", "v").await.unwrap();
            }
            assert_eq!(cluster.observer.installed(), 1, "seed {seed}");
            let applied = cluster.node(follower).await.view().applied_index();
            assert!(leader.view().applied_index() - applied < SNAPSHOT_COUNT);
        });
    }
}

#[test]
fn restored_member_does_not_start_without_its_store() {
    simulate(54, 0.0, || async {
        let source = populated_store();
        let mut stream = BackupStream::new(source.snapshot().unwrap()).unwrap();
        let backup: Vec<u8> = std::iter::from_fn(|| stream.read().unwrap())
            .flatten()
            .collect();
        let restored = RestoredMemberConfig {
            cluster_id: 77,
            member_id: 1,
            members: config(1, 1).members,
            secured: false,
        };
        // The commit counter of a store that was created and never written, as earlier releases restore it.
        let unused = SimDisk::new(1);
        drop(
            open_as(
                (77, 1),
                (&[], Version::OLDEST),
                true,
                &Disk::simulated(unused.clone()),
            )
            .await
            .unwrap(),
        );
        unused.crash();
        let empty = SimDisk::new(2);
        for (file, from) in [
            (SimDataFile::Journal, &empty),
            (SimDataFile::Counter, &unused),
        ] {
            let disk = SimDisk::new(3);
            let backup = BackupFile::open(Cursor::new(&backup)).unwrap();
            restore(&restored, &Disk::simulated(disk.clone()), backup)
                .await
                .unwrap();
            disk.crash();
            disk.copy_file(SimDataFile::Store, &empty);
            disk.copy_file(file, from);
            let opened = open_as(
                (77, 1),
                (&[], Version::OLDEST),
                true,
                &Disk::simulated(disk),
            )
            .await;
            let error = opened.map(drop).unwrap_err().to_string();
            assert!(error.contains("missing"), "{error}");
        }
    });
}

#[test]
fn v2_key_below_the_deepest_directory_survives_a_snapshot_and_a_restart() {
    simulate(55, 0.0, || async {
        let (cluster, follower) = cluster_with_lagging_follower(55, 1).await;
        let other = follower % 3 + 1;
        let path = v2::Path::new("/d".repeat(128)).unwrap();
        let op = v2::Op::Write(v2::KeyWrite::new(v2::V2WriteMethod::Post, path));
        let post = Op::V2(Box::new(v2::Command {
            caller: v2::Caller::Guest,
            op,
        }));
        propose_until_ok(&cluster.node(other).await, post).await;
        write_many(&cluster, other, 1, 4 * SNAPSHOT_COUNT).await;
        cluster.heal(follower);
        cluster.converge().await;
        cluster.crash(other);
        cluster.restart(other);
        cluster.converge().await;
    });
}
