//! Stress test that combines crashes during commits, partitions and pauses under write load.

use super::cluster::{HEARTBEAT, NodeTestCluster, TIMEOUT, read, simulate, write};
use crate::config::TOKEN_TTL;
use crate::test_size::thorough;
use fastrand::Rng;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const FAULTS: u64 = 8;
const WRITERS: u64 = 4;
/// Number of applied entries after which the log is truncated. It is so low that a member usually needs a snapshot to
/// catch up after a fault.
const SNAPSHOT_COUNT: u64 = 10;

fn millis(rng: &mut Rng, from: u64, to: u64) -> Duration {
    Duration::from_millis(rng.u64(from..to))
}

#[test]
fn members_agree_and_keep_acknowledged_writes_under_random_faults() {
    let seeds = thorough(2, 50);
    let (mut acknowledged, mut installed) = (0, 0);
    for seed in 0..seeds {
        let (writes, snapshots) = simulate(seed, 0.01, move || run_seed(seed));
        acknowledged += writes;
        installed += snapshots;
    }
    // The test proves nothing unless enough writes were acknowledged.
    assert!(
        acknowledged > 100 * seeds,
        "only {acknowledged} writes were acknowledged"
    );
    assert!(
        installed > seeds,
        "only {installed} snapshots were installed"
    );
}

/// Runs the stress test with one seed. Returns the number of acknowledged writes and the number of installed snapshots.
async fn run_seed(seed: u64) -> (u64, u64) {
    let cluster = Arc::new(NodeTestCluster::start_with(
        3,
        seed,
        TOKEN_TTL,
        SNAPSHOT_COUNT,
    ));
    let acked: Arc<Mutex<BTreeMap<String, u64>>> = Arc::default();
    let until = Instant::now() + Duration::from_secs(20);
    let writers: Vec<_> = (0..WRITERS)
        .map(|writer| {
            tokio::spawn(keep_writing(
                Arc::clone(&cluster),
                Arc::clone(&acked),
                seed,
                writer,
                until,
            ))
        })
        .collect();
    let mut rng = Rng::with_seed(seed);
    for _ in 0..FAULTS {
        inject_random_fault(&cluster, &mut rng).await;
        sleep(millis(&mut rng, 100, 1_500)).await;
    }
    for writer in writers {
        writer.await.unwrap();
    }
    cluster.converge().await;
    let acked = acked.lock().unwrap().clone();
    for id in cluster.ids() {
        let node = cluster.node(id).await;
        node.barrier(Instant::now() + TIMEOUT).await.unwrap();
        for (key, value) in &acked {
            let found = read(&node, key).map(|value| String::from_utf8(value.to_vec()).unwrap());
            assert_eq!(found, Some(value.to_string()), "member {id} lost {key}");
        }
    }
    (acked.len() as u64, cluster.observer.installed())
}

async fn keep_writing(
    cluster: Arc<NodeTestCluster>,
    acked: Arc<Mutex<BTreeMap<String, u64>>>,
    seed: u64,
    writer: u64,
    until: Instant,
) {
    let mut rng = Rng::with_seed(seed << 8 | writer);
    let mut count = 0;
    while Instant::now() < until {
        count += 1;
        let node = cluster.node(1 + rng.u64(..3)).await;
        // Each key is written once, so a write with an unknown outcome cannot affect an acknowledged value.
        let key = format!("{writer}/{count}");
        if write(&node, &key, &count.to_string()).await.is_ok() {
            acked.lock().unwrap().insert(key, count);
        } else {
            sleep(HEARTBEAT).await;
        }
        sleep(millis(&mut rng, 0, 50)).await;
    }
}

async fn inject_random_fault(cluster: &NodeTestCluster, rng: &mut Rng) {
    let id = 1 + rng.u64(..3);
    match rng.u64(..4) {
        0 => {
            // Cut the power after a few more disk operations, which usually falls inside a commit.
            let disk = &cluster.members[usize::try_from(id).unwrap() - 1].disk;
            disk.set_fuse(Some(rng.u64(..20)));
            sleep(millis(rng, 50, 500)).await;
            cluster.crash(id);
            sleep(millis(rng, 10, 3_000)).await;
            cluster.restart(id);
        }
        1 => {
            cluster.crash(id);
            sleep(millis(rng, 0, 3_000)).await;
            cluster.restart(id);
        }
        2 => {
            cluster.isolate(id);
            sleep(millis(rng, 100, 4_000)).await;
            cluster.heal(id);
        }
        _ => {
            cluster.pause(id);
            sleep(millis(rng, 100, 3_000)).await;
            cluster.resume(id);
        }
    }
}
