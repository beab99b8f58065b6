//! Runs a test with many seeds, each in a process of its own.
//!
//! A thread per seed is not enough. tokio seeds the generator behind `select!` and `watch` from a counter of the process, and
//! other crates have such state too, so a run would depend on the runs before it. The test's program is therefore
//! started again for each seed, and runs only this test.

use crate::fault_selection::{self, FAULTS};
use crate::repeat_command::{SEED, STALL_LIMIT, repeat_command};
use crate::seed_process::{CALL, Failure, PASSED, REPORT_HEADING, RunResult, Simulation};
use crate::{logging, needed_faults, syscall_shim, timeline};
use madsim::runtime::{Builder, Runtime};
use madsim::time::TimeHandle;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;
use std::{env, thread};
use tracing::Level;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::writer::BoxMakeWriter;

/// Default limit of simulated time. Heartbeats never end, so madsim cannot notice that a test waits for ever.
const TIME_LIMIT: Duration = Duration::from_hours(1);

/// Default of [`STALL_LIMIT`].
const STALL_SECONDS: u64 = 30;

const STALL_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// IP address of the node that runs the test.
const TEST_ADDRESS: [u8; 4] = [10, 78, 0, 1];

/// Held by the test that uses all cores.
static CORES: Mutex<()> = Mutex::new(());

thread_local! {
    static CALLS: Cell<u64> = const { Cell::new(0) };
}

/// Runs `test` in a simulation with each seed from 1 to `seeds`, on all cores. Call it in a `#[test]` function.
///
/// Each seed has its own process, so it gives the same run in a batch as alone. That process also runs the code of the
/// test function before this call. `test` runs on a node with the address 10.78.0.1, so it can use clients directly.
///
/// | variable | effect |
/// |---|---|
/// | `MADSIM_TEST_SEED` | runs only this seed, or starts with it if `MADSIM_TEST_NUM` is set |
/// | `MADSIM_TEST_NUM`, `MADSIM_TEST_JOBS` | the number of seeds, and of simultaneous processes |
/// | `MADSIM_TEST_TIME_LIMIT` | the simulated seconds after which a seed fails; by default 3600 |
/// | `MADSIM_TEST_CHECK_DETERMINISM` | runs each seed twice, and compares the output and the final time |
/// | `MADSIM_TEST_CONFIG` | madsim's configuration file |
/// | `GATEHOUSE_MADSIM_FAULTS` | the only faults that `inject_faults` causes, as a failure prints them |
/// | `GATEHOUSE_MADSIM_STALL_LIMIT` | the real seconds after which a task that never yields fails its seed; by default 30 |
/// | `RUST_LOG` | prints a log, such as `debug`. It omits h2 and hyper unless it names them |
///
/// # Panics
/// Panics if a seed fails. The first such seed then runs again for up to a minute, to leave out the injected faults that
/// the failure does not need. The message has the output of the reduced run, its last faults, changes of
/// access and failed calls, and the command that repeats it.
#[track_caller]
#[expect(clippy::print_stdout, reason = "the test harness captures the output")]
pub fn simulate(seeds: u64, test: impl AsyncFnOnce() + Send + 'static) {
    let (call, settings) = (
        CALLS.replace(CALLS.get() + 1).to_string(),
        Builder::from_env(),
    );
    match env::var(CALL) {
        Ok(wanted) if wanted == call => run_here(settings, test),
        Ok(_) => return,
        Err(_) => {}
    }
    let thread = thread::current();
    let name = thread.name().filter(|name| *name != "main");
    let name = name.expect("call `simulate` on the thread of a #[test] function");
    let first = number(SEED);
    let count = number("MADSIM_TEST_NUM").unwrap_or(first.map_or(seeds, |_| 1));
    assert!(count > 0, "a test needs at least one seed");
    let cores = thread::available_parallelism().map_or(1, |cores| cores.get() as u64);
    let jobs = number("MADSIM_TEST_JOBS").unwrap_or(cores).clamp(1, count);
    let simulation = Simulation {
        test: name,
        call: &call,
    };
    let runs = run_batch(first.unwrap_or(1), count, jobs, |seed| {
        let output = simulation.run(seed, None, None)?;
        match settings.check.then(|| simulation.run(seed, None, None)) {
            Some(Ok(again) | Err(Failure { output: again, .. })) if again != output => {
                let both = format!("{output}but a second run differs:\n{again}");
                Err(Failure::without_faults(both))
            }
            _ => Ok(output),
        }
    });
    let mut outputs = String::new();
    for (seed, run) in runs {
        match run {
            Ok(output) => outputs += &output,
            Err(failure) => panic!("{}", explain(&simulation, seed, failure)),
        }
    }
    print!("{outputs}");
}

/// Returns the message for the `failure` of `seed`, after it has reduced the faults and tried the command.
fn explain(simulation: &Simulation<'_>, seed: u64, mut failure: Failure) -> String {
    let total = failure.faults.len();
    let mut selection = None;
    let mut message = String::new();
    if total > 0 && env::var_os(FAULTS).is_none() {
        let needed = needed_faults::search(failure, |faults, limit| {
            simulation.run(seed, Some(faults), Some(limit))
        });
        (failure, selection) = (needed.failure, needed.selection);
        let count = failure.faults.len();
        message = format!(
            "The seed failed with {total} injected faults, and the run below has {count}. "
        );
        message += if needed.has_timed_out {
            "There was no time to leave out more.\n"
        } else {
            "No more can be left out.\n"
        };
    }
    message += &failure.output;
    let again = simulation.run(seed, selection.as_deref(), None);
    if !again
        .is_err_and(|it| it.location() == failure.location() && it.report() == failure.report())
    {
        message += "\nA second run of this seed differs, so the command may not repeat the failure. Look for threads, files, \
                    or hash tables that depend on addresses.";
    }
    let command = repeat_command(simulation.test, seed, selection.as_deref());
    format!("{message}\nseed {seed} failed. To repeat it:\n{command}")
}

fn number(variable: &str) -> Option<u64> {
    let number = env::var(variable).ok()?.parse();
    Some(number.unwrap_or_else(|error| panic!("invalid {variable}: {error}")))
}

/// Runs seeds in ascending order until one fails. So the lowest failing seed does not depend on `jobs`.
fn run_batch(
    first: u64,
    count: u64,
    jobs: u64,
    run: impl Fn(u64) -> RunResult + Sync,
) -> BTreeMap<u64, RunResult> {
    let _cores = (jobs > 1).then(|| CORES.lock().unwrap_or_else(PoisonError::into_inner));
    let (started, has_failed) = (AtomicU64::new(0), AtomicBool::new(false));
    let work = || {
        let mut runs = Vec::new();
        while !has_failed.load(Ordering::Relaxed)
            && let offset = started.fetch_add(1, Ordering::Relaxed)
            && offset < count
        {
            let seed = first.wrapping_add(offset);
            let result = run(seed);
            has_failed.fetch_or(result.is_err(), Ordering::Relaxed);
            runs.push((seed, result));
        }
        runs
    };
    thread::scope(|scope| {
        let workers = Vec::from_iter((0..jobs).map(|_| scope.spawn(work)));
        let runs = workers.into_iter().map(|worker| worker.join());
        runs.flat_map(|runs| runs.expect("a worker only waits for processes"))
            .collect()
    })
}

/// Runs one seed, and ends the process.
fn run_here(settings: Builder, test: impl AsyncFnOnce() + Send + 'static) -> ! {
    static TIME: OnceLock<TimeHandle> = OnceLock::new();
    syscall_shim::install();
    fault_selection::read_from_env();
    let stall_limit = number(STALL_LIMIT).unwrap_or(STALL_SECONDS);
    // The subscriber's hash tables would affect the run if its thread created them.
    let log = env::var("RUST_LOG").ok().map(|directives| log(&directives));
    let simulation = thread::spawn(move || {
        let _log = log.as_ref().map(tracing::dispatcher::set_default);
        let mut runtime = Runtime::with_seed_and_config(settings.seed, settings.config);
        runtime.set_time_limit(settings.time_limit.unwrap_or(TIME_LIMIT));
        runtime.set_allow_system_thread(settings.allow_system_thread);
        let time = TIME.get_or_init(|| runtime.block_on(async { TimeHandle::current() }));
        let node = runtime.create_node().name("test").ip(TEST_ADDRESS.into());
        let task = node
            .build()
            .spawn(async { tokio::task::spawn_local(async { test().await }).await });
        let result = catch_unwind(AssertUnwindSafe(|| runtime.block_on(task)));
        let (seed, seconds) = (settings.seed, time.elapsed().as_secs_f64());
        let _ = io::Write::flush(&mut io::stdout());
        if let Ok(Ok(Ok(()))) = result {
            eprintln!("seed {seed} passed at {seconds:.9} s");
            std::process::exit(PASSED);
        }
        fail(time.elapsed())
    });
    // The time limit cannot end a task that never yields, because simulated time then stands still.
    let now = || TIME.get().map_or(Duration::ZERO, TimeHandle::elapsed);
    let mut stalled = Duration::ZERO;
    while !simulation.is_finished() {
        let before = now();
        thread::sleep(STALL_CHECK_INTERVAL);
        stalled = if now() == before {
            stalled + STALL_CHECK_INTERVAL
        } else {
            Duration::ZERO
        };
        if stalled > Duration::from_secs(stall_limit) {
            eprintln!(
                "a task has not yielded for {stall_limit} real seconds ({STALL_LIMIT}): look for a blocking call, or a loop whose awaits are always ready"
            );
            break;
        }
    }
    fail(now())
}

/// Prints the report, and ends the process.
fn fail(now: Duration) -> ! {
    let (report, seconds) = (timeline::report(), now.as_secs_f64());
    eprintln!("\n{REPORT_HEADING}, and (indented) calls:\n{report}{seconds:9.3} s  the test fails");
    eprintln!("{FAULTS}={}", fault_selection::injected());
    std::process::exit(1)
}

fn log(directives: &str) -> tracing::Dispatch {
    let targets = directives.parse::<Targets>();
    let mut targets = targets.unwrap_or_else(|error| panic!("invalid RUST_LOG: {error}"));
    // A longer target takes precedence, so only a directive for the whole crate must be kept from being replaced.
    for noisy in ["h2", "hyper"] {
        if targets.iter().all(|(target, _)| target != noisy) {
            targets = targets.with_target(noisy, LevelFilter::OFF);
        }
    }
    // madsim's spans name the node of each line.
    if !targets.would_enable("madsim", &Level::ERROR) {
        targets = targets.with_target("madsim", Level::ERROR);
    }
    logging::subscriber(targets, BoxMakeWriter::new(io::stderr))
}
