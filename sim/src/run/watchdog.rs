//! Detects a simulation that loops without yielding. Such a loop stops virtual time, so the plan's time limit would
//! never end the run.

use super::recorder::HistoryRecorder;
use procfs::FromRead as _;
use procfs::process::Stat;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

/// Default CPU time that a simulation may use without recording an event. Whole runs take less than a second.
pub(super) const DEFAULT_LOOP_LIMIT: Duration = Duration::from_secs(60);

/// Start of the panic message with which a looping run is reported.
pub(super) const LOOP_MESSAGE: &str = "endless loop";

/// Real time between two looks at a running simulation.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Runs `simulation` on a new thread, and returns its result.
///
/// If the thread uses more than `limit` of CPU time while `recorder` records nothing, the result is a panic message that
/// begins with [`LOOP_MESSAGE`]. A thread cannot be stopped, so it then runs until the process ends. CPU time is used
/// because a busy machine or a stopped process must not cause this result.
pub(super) fn run_watched<T: Send + 'static>(
    builder: thread::Builder,
    recorder: &HistoryRecorder,
    limit: Duration,
    simulation: impl FnOnce() -> T + Send + 'static,
) -> thread::Result<T> {
    let failure = |message: String| Box::new(message) as Box<dyn std::any::Any + Send>;
    // The thread sends the path of its statistics, and disconnects the channel when it ends.
    let (sender, receiver) = mpsc::channel::<PathBuf>();
    let spawned = builder.spawn(move || {
        if let Ok(thread) = fs::read_link("/proc/thread-self") {
            // The send fails only if nobody waits for the run any more.
            let _ = sender.send(Path::new("/proc").join(thread).join("stat"));
        }
        let result = simulation();
        drop(sender);
        result
    });
    let running =
        spawned.map_err(|error| failure(format!("cannot start the simulation thread: {error}")))?;
    let Ok(statistics) = receiver.recv() else {
        return running.join();
    };
    let (mut events, mut cpu_at_last_event) = (0, Duration::ZERO);
    while receiver.recv_timeout(POLL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        let Some(cpu) = cpu_time(&statistics) else {
            continue;
        };
        let (count, virtual_time) = recorder.progress();
        if count != events {
            (events, cpu_at_last_event) = (count, cpu);
        } else if cpu.saturating_sub(cpu_at_last_event) > limit {
            let at = virtual_time.as_secs_f64();
            return Err(failure(format!(
                "{LOOP_MESSAGE}: the run uses CPU time, but has recorded no event since {at:.3} s"
            )));
        }
    }
    running.join()
}

/// Returns the user and system CPU time in a `stat` file of `/proc`.
fn cpu_time(statistics: &Path) -> Option<Duration> {
    let stat = Stat::from_file(statistics).ok()?;
    let millis = (stat.utime + stat.stime) * 1_000 / procfs::ticks_per_second();
    Some(Duration::from_millis(millis))
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    const LIMIT: Duration = Duration::from_millis(50);

    #[test]
    fn loop_is_reported() {
        let stop = Arc::new(AtomicBool::new(false));
        let stop_in_loop = Arc::clone(&stop);
        let looping = move || {
            while !stop_in_loop.load(Ordering::Relaxed) {
                std::hint::spin_loop();
            }
        };
        let result = run_watched(
            thread::Builder::new(),
            &HistoryRecorder::default(),
            LIMIT,
            looping,
        );
        stop.store(true, Ordering::Relaxed);
        let message = result.unwrap_err().downcast::<String>().unwrap();
        assert!(message.starts_with(LOOP_MESSAGE), "{message}");
    }

    #[test]
    fn thread_that_gets_no_cpu_time_is_not_reported() {
        let waiting = || thread::sleep(3 * POLL_INTERVAL);
        assert!(
            run_watched(
                thread::Builder::new(),
                &HistoryRecorder::default(),
                LIMIT,
                waiting
            )
            .is_ok()
        );
    }
}
