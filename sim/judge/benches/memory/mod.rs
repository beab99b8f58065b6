//! Memory measurement for the benchmarks.

use std::error::Error;

/// Returns the peak resident memory of this process in KiB (Linux's `VmHWM`).
pub(crate) fn peak_kib() -> Result<u64, Box<dyn Error>> {
    let status = std::fs::read_to_string("/proc/self/status")?;
    let line = status.lines().find_map(|line| line.strip_prefix("VmHWM:"));
    let words = line.ok_or("/proc/self/status has no VmHWM line")?;
    let number = words.trim().trim_end_matches("kB").trim();
    Ok(number.parse()?)
}
