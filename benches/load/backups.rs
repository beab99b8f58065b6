//! Saves a snapshot of a large store while clients write. Write latency must barely rise, and the member must not
//! buffer the snapshot in memory. Then restores the snapshot and compares the duration with that of `etcdctl snapshot
//! restore`.

use crate::catch_up::{CALM, fill, waits};
use crate::harness::{Cluster, Member, free_port, gatehouse, run_to_end};
use crate::{block_on, keeps_below};
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Number of keys. Their values add up to one gigabyte.
const KEYS: u64 = 100_000;
const VALUE_BYTES: usize = 10_000;

/// Path of an in-memory file system.
const MEMORY: &str = "/dev/shm";

/// Maximum p99 write latency during the snapshot, as a multiple of the p99 before it.
const SLOWER_MAX: f64 = 2.0;

/// Maximum growth of the member's memory during the snapshot, in megabytes.
const MEMORY_MAX: f64 = 100.0;

/// Number of snapshots to take. The median is reported.
const ROUNDS: usize = 3;

/// Measurements of one snapshot.
struct Cost {
    /// Duration of the snapshot, in seconds.
    took: f64,
    /// The p99 write latency before and during the snapshot, in seconds.
    waits: [f64; 2],
    /// Peak growth of the member's memory, in megabytes.
    memory: f64,
}

pub(crate) fn are_unnoticed() -> bool {
    let cluster = Cluster::start(1, &["--quota-backend-bytes=-1"]);
    let member = &cluster.members[0];
    block_on(fill(member, KEYS, VALUE_BYTES));
    // A backup is normally saved on another machine, so saving it should use neither the member's disk nor its CPUs.
    let elsewhere = TempDir::new_in(MEMORY).or_else(|_| TempDir::new());
    let elsewhere = elsewhere.unwrap();
    let file = elsewhere.path().join("snapshot.db");
    let costs: Vec<Cost> = (0..ROUNDS).map(|_| save(member, &file)).collect();
    let median = |figure: fn(&Cost) -> f64| {
        let mut figures: Vec<f64> = costs.iter().map(figure).collect();
        figures.sort_by(f64::total_cmp);
        figures[ROUNDS / 2]
    };
    let size = megabytes(std::fs::metadata(&file).unwrap().len());
    let took = median(|cost| cost.took);
    println!("a snapshot of {size:.0} MB took {took:.1} s");
    println!(
        "the slowest write of 100 waited {:.1} ms before, and {:.1} ms meanwhile",
        median(|cost| cost.waits[0]) * 1e3,
        median(|cost| cost.waits[1]) * 1e3
    );
    let memory = median(|cost| cost.memory);
    let small = keeps_below("megabytes that it cost the member", memory, MEMORY_MAX);
    let slower = median(|cost| cost.waits[1] / cost.waits[0]);
    let unnoticed = keeps_below("times the wait of before", slower, SLOWER_MAX);
    let [ours, etcds] = restores(cluster.directory(), &file);
    println!("restoring it took {ours:.1} s, and etcdctl {etcds:.1} s");
    keeps_below("times etcdctl's restore", ours / etcds, 1.0) && small && unnoticed
}

fn save(member: &Member, file: &Path) -> Cost {
    let before = waits(member, |_| std::thread::sleep(CALM));
    let resident = || member.memory_bytes("VmRSS");
    let (memory_before, over) = (resident(), AtomicBool::new(false));
    let start = Instant::now();
    let (during, memory) = std::thread::scope(|threads| {
        let most = threads.spawn(|| {
            let mut most = memory_before;
            while !over.load(Ordering::Relaxed) {
                most = most.max(resident());
                std::thread::sleep(Duration::from_millis(20));
            }
            most
        });
        let during = waits(member, |_| {
            let mut save = Command::new("nice");
            save.args(["-n19", "etcdctl", "--endpoints"]);
            save.env("ETCDCTL_API", "3");
            save.arg(member.address()).args(["snapshot", "save"]);
            succeeds(save.arg(file));
        });
        over.store(true, Ordering::Relaxed);
        (during, most.join().unwrap())
    });
    Cost {
        took: start.elapsed().as_secs_f64(),
        waits: [before, during],
        memory: megabytes(memory - memory_before),
    }
}

#[expect(clippy::cast_precision_loss, reason = "a figure for people")]
fn megabytes(bytes: u64) -> f64 {
    bytes as f64 / 1e6
}

/// Returns the seconds that Gatehouse and etcdctl each take to restore a data directory from `file`. The two alternate,
/// and the better of two runs counts.
fn restores(directory: &Path, file: &Path) -> [f64; 2] {
    let mut best = [f64::INFINITY; 2];
    for round in 0..2 {
        for (at, best) in best.iter_mut().enumerate() {
            let (mut command, words) = match at {
                0 => (gatehouse(), &["restore"][..]),
                _ => (Command::new("etcdctl"), &["snapshot", "restore"][..]),
            };
            let peer = format!("http://127.0.0.1:{}", free_port());
            let made = directory.join(format!("restored-{at}-{round}"));
            command.env("ETCDCTL_API", "3").args(words).arg(file);
            command.arg("--data-dir").arg(&made).arg("--name=m0");
            command.arg(format!("--initial-advertise-peer-urls={peer}"));
            command.arg(format!("--initial-cluster=m0={peer}"));
            let start = Instant::now();
            succeeds(&mut command);
            *best = best.min(start.elapsed().as_secs_f64());
            std::fs::remove_dir_all(made).unwrap();
        }
    }
    best
}

fn succeeds(command: &mut Command) {
    let command = std::mem::replace(command, Command::new("true"));
    let ended = run_to_end(command);
    assert!(ended.status.success(), "{ended:?}");
}
