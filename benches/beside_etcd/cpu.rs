//! Measures the CPU time of processes. The server and the clients share a machine, and this shows how much of a call's
//! CPU time each side uses.

/// Clock ticks per second in `/proc`. The value is the same on every Linux system.
const TICKS_PER_SECOND: f64 = 100.0;

/// Returns the total user and system CPU time of `processes` since they started, in seconds.
pub(crate) fn seconds(processes: &[u32]) -> f64 {
    processes.iter().map(|process| ticks(*process)).sum::<f64>() / TICKS_PER_SECOND
}

fn ticks(process: u32) -> f64 {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap();
    // The process name is in parentheses and may contain any character. User and system time are the 12th and 13th
    // field after it.
    let (_, fields) = stat
        .rsplit_once(')')
        .expect("/proc/<pid>/stat has the process name in parentheses");
    let times = fields.split_whitespace().skip(11).take(2);
    times.map(|ticks| ticks.parse::<f64>().unwrap()).sum()
}
