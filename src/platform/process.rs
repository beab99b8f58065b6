//! Resource usage of this process, as reported by the operating system.

use procfs::process::{LimitValue, Process};
use procfs::{boot_time_secs, page_size, ticks_per_second};
use std::time::Duration;

/// CPU, memory and file descriptor usage of this process.
#[derive(Clone, Copy, Debug)]
pub struct ProcessUsage {
    /// CPU time used, user plus system.
    pub cpu: Duration,
    /// Resident memory in bytes.
    pub resident_bytes: u64,
    /// Virtual memory in bytes.
    pub virtual_bytes: u64,
    /// Number of open file descriptors, including sockets.
    pub open_files: u64,
    /// Soft limit on the number of open file descriptors.
    pub open_files_max: u64,
    /// Start time of the process in seconds since the Unix epoch.
    pub started: f64,
}

impl ProcessUsage {
    /// Returns the current usage, or `None` if the operating system does not report it.
    pub fn now() -> Option<ProcessUsage> {
        let process = Process::myself().ok()?;
        let stat = process.stat().ok()?;
        let seconds = |ticks: u64| ticks as f64 / ticks_per_second() as f64;
        Some(ProcessUsage {
            cpu: Duration::from_secs_f64(seconds(stat.utime + stat.stime)),
            resident_bytes: stat.rss * page_size(),
            virtual_bytes: stat.vsize,
            open_files: process.fd_count().ok()? as u64,
            open_files_max: match process.limits().ok()?.max_open_files.soft_limit {
                LimitValue::Value(max) => max,
                LimitValue::Unlimited => u64::MAX,
            },
            started: boot_time_secs().ok()? as f64 + seconds(stat.starttime),
        })
    }
}
