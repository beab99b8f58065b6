//! Measures CPU time for the whole process, because a run has several threads, and on etcd child processes.

use procfs::FromRead as _;
use procfs::process::Stat;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

static COUNTED_MS: LazyLock<AtomicU64> = LazyLock::new(|| AtomicU64::new(used_ms()));

/// Excludes the time before the first run, such as a build of etcd.
pub(super) fn start() {
    LazyLock::force(&COUNTED_MS);
}

pub(super) fn since_last_call() -> Duration {
    let used = used_ms();
    Duration::from_millis(used.saturating_sub(COUNTED_MS.fetch_max(used, Ordering::Relaxed)))
}

fn used_ms() -> u64 {
    let ticks = |it: Stat| it.utime + it.stime + (it.cutime + it.cstime).unsigned_abs();
    Stat::from_file("/proc/self/stat").map_or(0, ticks) * 1_000 / procfs::ticks_per_second()
}
