//! Load tests of members on real sockets: `cargo bench-real --bench load`. Prints the measurements and fails if one
//! misses its target. Arguments select benchmarks by name: `cargo bench-real --bench load -- watchers`.
//!
//! `audit` compares the put throughput of two members, one with an audit log and one without. `logins` measures how
//! much logins with a bcrypt cost of 10 delay another client's puts.

#![cfg_attr(
    not(simulated),
    expect(
        clippy::unwrap_used,
        clippy::print_stdout,
        reason = "the benchmark prints its results, and stops at any unexpected error"
    )
)]

#[cfg(not(simulated))]
#[expect(
    dead_code,
    reason = "only the tests in `tests/it` use all of this module"
)]
#[path = "../../tests/it/support/client.rs"]
mod client;
#[cfg(not(simulated))]
#[expect(
    dead_code,
    reason = "only the tests in `tests/it` use all of this module"
)]
#[path = "../../tests/it/support/harness.rs"]
mod harness;

/// Benchmark of the cost of the audit log.
#[cfg(not(simulated))]
mod audit;
/// Benchmark of saving and restoring a snapshot of a large store.
#[cfg(not(simulated))]
mod backups;
/// Benchmark of a lagging member that catches up by snapshot.
#[cfg(not(simulated))]
mod catch_up;
/// Benchmark of granting permissions on many key ranges to one user.
#[cfg(not(simulated))]
mod grants;
/// Benchmark of login throughput, and of put latency while clients log in.
#[cfg(not(simulated))]
mod logins;
/// Benchmark of memory use and put latency after a million logins.
#[cfg(not(simulated))]
mod million_logins;
/// Benchmark of put throughput and of the number of puts per disk sync.
#[cfg(not(simulated))]
mod puts;
/// Helper that counts and delays the server's disk syncs.
#[cfg(not(simulated))]
mod syncs;
/// Benchmark of many watches on one key.
#[cfg(not(simulated))]
mod watchers;

use std::process::ExitCode;

/// Name of the benchmark that runs only if it is selected explicitly, because it takes half an hour.
#[cfg(not(simulated))]
const LONG_BENCHMARK: &str = "million-logins";

/// A function that runs one benchmark and returns whether it met its targets.
#[cfg(not(simulated))]
type BenchmarkFn = fn() -> bool;

#[cfg(simulated)]
fn main() -> ExitCode {
    eprintln!("this benchmark needs the real build: run `cargo bench-real --bench load`");
    ExitCode::from(2)
}

#[cfg(not(simulated))]
fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&String> = args.iter().filter(|arg| !arg.starts_with('-')).collect();
    let benchmarks: [(&str, BenchmarkFn); 8] = [
        ("puts", puts::run),
        ("audit", audit::run),
        ("watchers", watchers::run),
        ("grants", grants::run),
        ("logins", logins::run),
        ("catch-up", catch_up::run),
        ("backups", backups::run),
        (LONG_BENCHMARK, million_logins::run),
    ];
    let mut passed = true;
    for (name, measure) in benchmarks {
        let is_named = args.iter().any(|arg| *arg == name);
        if is_named || args.is_empty() && name != LONG_BENCHMARK {
            passed &= measure();
        }
    }
    if passed {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// Runs a future to completion on a multi-threaded runtime.
#[cfg(not(simulated))]
fn block_on<T>(future: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build();
    runtime.unwrap().block_on(future)
}

/// Prints a measurement with its lower bound, and returns whether the measurement reaches the bound.
#[cfg(not(simulated))]
fn check_at_least(label: &str, value: f64, min: f64) -> bool {
    let passed = value >= min;
    let verdict = if passed { "" } else { ": NOT ENOUGH" };
    println!("{label}: {value:.1} (at least {min}){verdict}");
    passed
}

/// Prints a measurement with its upper bound, and returns whether the measurement is below the bound.
#[cfg(not(simulated))]
fn check_below(label: &str, value: f64, max: f64) -> bool {
    let passed = value < max;
    let verdict = if passed { "" } else { ": TOO MUCH" };
    println!("{label}: {value:.1} (below {max}){verdict}");
    passed
}
