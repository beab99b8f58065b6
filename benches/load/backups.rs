//! Saves a snapshot of a large store while clients write. Write latency must barely rise, and the member must not
//! buffer the snapshot in memory. The benchmark then restores the snapshot, and compares the restore time with that of
//! `etcdctl snapshot restore`.

use crate::catch_up::{BASELINE_DURATION, fill, p99_write_latency_during};
use crate::harness::{GatehouseCluster, GatehouseMember, free_port, gatehouse, run_to_exit};
use crate::{block_on, check_below};
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Number of keys in the store. The values of all keys add up to one gigabyte.
const KEYS: u64 = 100_000;
const VALUE_BYTES: usize = 10_000;

/// Path of an in-memory file system.
const TMPFS: &str = "/dev/shm";

/// Maximum p99 write latency during the snapshot, as a multiple of the p99 before it.
const P99_RATIO_MAX: f64 = 2.0;

/// Maximum growth of the member's memory during the snapshot, in megabytes.
const MEMORY_MAX: f64 = 100.0;

/// Number of snapshots to take. The median of their measurements is reported.
const ROUNDS: usize = 3;

/// Measurements of one snapshot.
struct SnapshotMeasurements {
    /// Duration of the snapshot, in seconds.
    seconds: f64,
    /// Two p99 write latencies, in seconds. The first was measured before the snapshot, and the second during it.
    p99_latencies: [f64; 2],
    /// Peak growth of the member's memory, in megabytes.
    memory: f64,
}

pub(crate) fn run() -> bool {
    let cluster = GatehouseCluster::start(1, &["--quota-backend-bytes=-1"]);
    let member = &cluster.members[0];
    block_on(fill(member, KEYS, VALUE_BYTES));
    // A backup is normally saved on another machine, so saving it should use neither the member's disk nor its CPUs.
    let backup_dir = TempDir::new_in(TMPFS).or_else(|_| TempDir::new());
    let backup_dir = backup_dir.unwrap();
    let file = backup_dir.path().join("snapshot.db");
    let costs: Vec<SnapshotMeasurements> = (0..ROUNDS).map(|_| save(member, &file)).collect();
    let median = |figure: fn(&SnapshotMeasurements) -> f64| {
        let mut figures: Vec<f64> = costs.iter().map(figure).collect();
        figures.sort_by(f64::total_cmp);
        figures[ROUNDS / 2]
    };
    let size = megabytes(std::fs::metadata(&file).unwrap().len());
    let took = median(|cost| cost.seconds);
    println!("a snapshot of {size:.0} MB took {took:.1} s");
    println!(
        "p99 write latency: {:.1} ms before the snapshot, {:.1} ms during it",
        median(|cost| cost.p99_latencies[0]) * 1e3,
        median(|cost| cost.p99_latencies[1]) * 1e3
    );
    let memory = median(|cost| cost.memory);
    let memory_ok = check_below("memory growth of the member, in MB", memory, MEMORY_MAX);
    let p99_ratio = median(|cost| cost.p99_latencies[1] / cost.p99_latencies[0]);
    let latency_ok = check_below(
        "ratio of p99 write latency, during to before",
        p99_ratio,
        P99_RATIO_MAX,
    );
    let [ours, etcdctl] = time_restores(cluster.directory(), &file);
    println!("restore took {ours:.1} s with gatehouse and {etcdctl:.1} s with etcdctl");
    check_below(
        "ratio of restore time, gatehouse to etcdctl",
        ours / etcdctl,
        1.0,
    ) && memory_ok
        && latency_ok
}

fn save(member: &GatehouseMember, file: &Path) -> SnapshotMeasurements {
    let before = p99_write_latency_during(member, |_| std::thread::sleep(BASELINE_DURATION));
    let resident = || member.memory_bytes("VmRSS");
    let (memory_before, done) = (resident(), AtomicBool::new(false));
    let start = Instant::now();
    let (during, memory) = std::thread::scope(|threads| {
        let peak = threads.spawn(|| {
            let mut peak = memory_before;
            while !done.load(Ordering::Relaxed) {
                peak = peak.max(resident());
                std::thread::sleep(Duration::from_millis(20));
            }
            peak
        });
        let during = p99_write_latency_during(member, |_| {
            let mut save = Command::new("nice");
            save.args(["-n19", "etcdctl", "--endpoints"]);
            save.env("ETCDCTL_API", "3");
            save.arg(member.address()).args(["snapshot", "save"]);
            assert_succeeds(save.arg(file));
        });
        done.store(true, Ordering::Relaxed);
        (during, peak.join().unwrap())
    });
    SnapshotMeasurements {
        seconds: start.elapsed().as_secs_f64(),
        p99_latencies: [before, during],
        memory: megabytes(memory - memory_before),
    }
}

#[expect(clippy::cast_precision_loss, reason = "the value is only displayed")]
fn megabytes(bytes: u64) -> f64 {
    bytes as f64 / 1e6
}

/// Measures how long it takes to restore a data directory from the snapshot `file`. Returns the time of Gatehouse and
/// then the time of etcdctl, in seconds. The two programs take turns. Each runs twice, and the faster of its two runs
/// counts.
fn time_restores(directory: &Path, file: &Path) -> [f64; 2] {
    let mut best = [f64::INFINITY; 2];
    for round in 0..2 {
        for (at, best) in best.iter_mut().enumerate() {
            let (mut command, args) = match at {
                0 => (gatehouse(), &["restore"][..]),
                _ => (Command::new("etcdctl"), &["snapshot", "restore"][..]),
            };
            let peer = format!("http://127.0.0.1:{}", free_port());
            let data_dir = directory.join(format!("restored-{at}-{round}"));
            command.env("ETCDCTL_API", "3").args(args).arg(file);
            command.arg("--data-dir").arg(&data_dir).arg("--name=m0");
            command.arg(format!("--initial-advertise-peer-urls={peer}"));
            command.arg(format!("--initial-cluster=m0={peer}"));
            let start = Instant::now();
            assert_succeeds(&mut command);
            *best = best.min(start.elapsed().as_secs_f64());
            std::fs::remove_dir_all(data_dir).unwrap();
        }
    }
    best
}

fn assert_succeeds(command: &mut Command) {
    let command = std::mem::replace(command, Command::new("true"));
    let output = run_to_exit(command);
    assert!(output.status.success(), "{output:?}");
}
