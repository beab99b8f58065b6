//! Tests that automatic compaction runs on time, and keeps the store's size bounded under continuous writes.

use super::cluster::{NodeTestCluster, put, simulate};
use crate::config::{AutoCompactionRetention, Config, SNAPSHOT_COUNT};
use crate::test_size::thorough;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const MINUTE: Duration = Duration::from_secs(60);

/// Runs an hour of load in virtual time. In each second, `writes` values are written, each with a size of `bytes`
/// bytes. Returns the size of the store in bytes at two points: after ten minutes, and at the end of the hour.
fn store_sizes_under_load(
    retention: AutoCompactionRetention,
    writes: u64,
    bytes: usize,
) -> (u64, u64) {
    simulate(150, 0.0, move || async move {
        let cluster = NodeTestCluster::start_with_config(1, 150, |config| Config {
            snapshot_count: SNAPSHOT_COUNT,
            ..config
        });
        let node = cluster.node(1).await;
        cluster.start_auto_compaction(1, retention);
        let begun = Instant::now();
        let mut after_ten = 0;
        for second in 0..3600 {
            let due = begun + Duration::from_secs(second);
            sleep(due.saturating_duration_since(Instant::now())).await;
            if second == 600 {
                after_ten = node.status().db_size;
            }
            let writes = (0..writes).map(|write| {
                let key = format!("k{}", (second * writes + write) % 100);
                let put = put(&node, &key, &"v".repeat(bytes));
                let (node, deadline) = (node.clone(), Instant::now() + MINUTE);
                tokio::spawn(async move { node.propose(put, deadline).await })
            });
            for write in writes.collect::<Vec<_>>() {
                write.await.unwrap().unwrap();
            }
        }
        (after_ten, node.status().db_size)
    })
}

#[test]
fn auto_compaction_keeps_store_size_bounded_over_an_hour_of_writes() {
    for (writes, bytes) in thorough(vec![(1, 1000)], vec![(1, 1000), (10, 200)]) {
        let (after_ten, at_end) =
            store_sizes_under_load(AutoCompactionRetention::Time(5 * MINUTE), writes, bytes);
        eprintln!(
            "{writes} × {bytes}: {after_ten} bytes after ten minutes, {at_end} after an hour"
        );
        assert!(2 * at_end <= 3 * after_ten, "{writes} × {bytes}");
        let (after_ten, at_end) =
            store_sizes_under_load(AutoCompactionRetention::Everything, writes, bytes);
        eprintln!(
            "without compaction: {after_ten} bytes after ten minutes, {at_end} after an hour"
        );
        assert!(2 * at_end > 3 * after_ten, "{writes} × {bytes}");
    }
}

#[test]
fn auto_compaction_runs_once_in_each_retention_period() {
    let compacted = simulate(151, 0.0, || async {
        let cluster = NodeTestCluster::start_with_config(3, 151, |config| config);
        for id in 1..=3 {
            cluster.node(id).await;
            cluster.start_auto_compaction(id, AutoCompactionRetention::Time(MINUTE / 6));
        }
        let (node, end) = (
            cluster.node(1).await,
            Instant::now() + 5 * MINUTE + MINUTE / 12,
        );
        let mut compacted = Vec::new();
        while Instant::now() < end {
            let written = node.propose(put(&node, "k", "v"), Instant::now() + MINUTE);
            written.await.unwrap();
            compacted.push(node.view().state.meta().compact_revision);
            sleep(Duration::from_secs(1)).await;
        }
        compacted.dedup();
        compacted
    });
    assert_eq!(compacted.len() - 1, 30, "{compacted:?}");
}
