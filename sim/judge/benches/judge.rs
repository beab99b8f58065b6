//! Measures the checker on a large history. The benchmark generates a million calls, checks them on one thread, writes
//! them to a file and reads them back. It fails if a time or memory limit is exceeded.
//!
//! Run it with `cargo bench -p gatehouse-judge --features synthetic --bench judge`. To change the number of calls, pass it after `--`.

mod memory;

use gatehouse_judge::history_file::{load_history, save_history};
use gatehouse_judge::record::History;
use gatehouse_judge::synthetic;
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_judge::verdict_of;
use memory::peak_kib;
use std::error::Error;
use std::process::ExitCode;
use std::time::Instant;

/// Default number of calls in the history that the benchmark generates.
const CALLS: u64 = 1_000_000;

/// Maximum CPU time for checking a million calls, in seconds.
const SECONDS_MAX: f64 = 5.0;

/// Maximum CPU time for parsing and validating a history file that holds a million calls (about 700 MB), in seconds.
const READ_SECONDS_MAX: f64 = 10.0;

/// Maximum peak memory of the process for a million calls, including the history, in KiB.
const PEAK_KIB_MAX: u64 = 1 << 20;

#[expect(clippy::print_stdout, reason = "the benchmark prints its results")]
fn main() -> Result<ExitCode, Box<dyn Error>> {
    let requested = std::env::args().skip(1).find_map(|word| word.parse().ok());
    let calls: u64 = requested.unwrap_or(CALLS);
    let start = Instant::now();
    let history = synthetic::generate(calls, 1);
    let made = start.elapsed().as_secs_f64();
    let events = history.events.len();
    let before = peak_kib()?;
    println!(
        "generated {calls} calls, {events} events in {made:.2} s; peak {} MiB",
        before >> 10
    );

    let (start, cpu_start) = (Instant::now(), cpu_seconds()?);
    let verdict = verdict_of(&history);
    let (elapsed, seconds) = (start.elapsed().as_secs_f64(), cpu_seconds()? - cpu_start);
    let peak = peak_kib()?;
    let rate = f64::from(u32::try_from(calls)?) / seconds;
    println!(
        "checked in {seconds:.2} s of CPU time ({elapsed:.2} s elapsed) = {rate:.0} calls/s; peak {} MiB",
        peak >> 10
    );
    let read_seconds = measure_reload(history)?;
    let peak = peak_kib()?;
    let is_ok = verdict.kind == VerdictKind::Ok;
    if !is_ok {
        println!("the verdict is not ok: {}", verdict.sentence);
    }
    // The time limits scale with the number of calls. The memory limit applies only up to the default size.
    let share = f64::from(u32::try_from(calls)?) / f64::from(u32::try_from(CALLS)?);
    let fast = seconds <= SECONDS_MAX * share.max(0.1)
        && read_seconds <= READ_SECONDS_MAX * share.max(0.1);
    if !fast {
        println!(
            "too slow: {SECONDS_MAX} s and {READ_SECONDS_MAX} s for {CALLS} calls are the limits"
        );
    }
    let small = calls > CALLS || peak <= PEAK_KIB_MAX;
    if !small {
        println!(
            "too large: {} MiB for {CALLS} calls is the limit",
            PEAK_KIB_MAX >> 10
        );
    }
    Ok(if is_ok && fast && small {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}

/// Saves the history to a file and loads it again. Returns the CPU time of the load, in seconds.
#[expect(clippy::print_stdout, reason = "the benchmark prints its results")]
fn measure_reload(mut history: History) -> Result<f64, Box<dyn Error>> {
    history.finish(Verdict::ok());
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("history.jsonl");
    let events = history.events.len();
    save_history(&file, &history)?;
    drop(history);
    let cpu_start = cpu_seconds()?;
    let again = load_history(&file)?;
    let seconds = cpu_seconds()? - cpu_start;
    println!(
        "read {} events, {} MB, in {seconds:.2} s of CPU time; peak {} MiB",
        again.events.len(),
        std::fs::metadata(&file)?.len() / 1_000_000,
        peak_kib()? >> 10
    );
    if again.events.len() != events {
        return Err(format!("the number of events read differs from the {events} written").into());
    }
    Ok(seconds)
}

/// Returns the CPU time that this thread has used, in seconds. Unlike elapsed time, CPU time is not affected by other
/// load on the machine.
fn cpu_seconds() -> Result<f64, Box<dyn Error>> {
    let stat = std::fs::read_to_string("/proc/thread-self/schedstat")?;
    let nanos: u64 = stat.split(' ').next().unwrap_or_default().parse()?;
    Ok(std::time::Duration::from_nanos(nanos).as_secs_f64())
}
