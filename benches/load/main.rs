//! Load tests of members on real sockets: `cargo bench-real --bench load`. Prints the measurements and fails if one
//! misses its target. Arguments select benchmarks by name: `cargo bench-real --bench load -- watchers`.

#![cfg_attr(
    not(simulated),
    expect(
        clippy::unwrap_used,
        clippy::print_stdout,
        reason = "a measurement stops at what it does not expect, and its figures are what it is for"
    )
)]

#[cfg(not(simulated))]
#[expect(dead_code, reason = "the stories of `tests/it` need more of it")]
#[path = "../../tests/it/client.rs"]
mod client;
#[cfg(not(simulated))]
#[expect(dead_code, reason = "the stories of `tests/it` need more of it")]
#[path = "../../tests/it/harness.rs"]
mod harness;

/// Saving and restoring a snapshot of a large store.
#[cfg(not(simulated))]
mod backups;
/// Catch-up of a lagging member by snapshot.
#[cfg(not(simulated))]
mod catch_up;
/// Granting many ranges to one user.
#[cfg(not(simulated))]
mod grants;
/// Login throughput, and put latency during the logins.
#[cfg(not(simulated))]
mod logins;
/// Memory use and put latency after a million logins.
#[cfg(not(simulated))]
mod million_logins;
/// Put throughput, and the number of puts per sync.
#[cfg(not(simulated))]
mod puts;
/// Helper that counts and delays the server's syncs.
#[cfg(not(simulated))]
mod syncs;
/// Many watches on one key.
#[cfg(not(simulated))]
mod watchers;

use std::process::ExitCode;

/// Name of the benchmark that runs only if it is selected explicitly, because it takes half an hour.
#[cfg(not(simulated))]
const LONG: &str = "million-logins";

/// A function that runs one benchmark and returns whether it met its targets.
#[cfg(not(simulated))]
type Measure = fn() -> bool;

#[cfg(simulated)]
fn main() -> ExitCode {
    eprintln!("this measures the real server: cargo bench-real --bench load");
    ExitCode::from(2)
}

#[cfg(not(simulated))]
fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&String> = words.iter().filter(|word| !word.starts_with('-')).collect();
    let parts: [(&str, Measure); 7] = [
        ("puts", puts::are_enough),
        ("watchers", watchers::hear_everything),
        ("grants", grants::are_fast),
        ("logins", logins::are_enough),
        ("catch-up", catch_up::is_unnoticed),
        ("backups", backups::are_unnoticed),
        (LONG, million_logins::are_forgotten),
    ];
    let mut enough = true;
    for (name, measure) in parts {
        let is_named = words.iter().any(|word| *word == name);
        if is_named || words.is_empty() && name != LONG {
            enough &= measure();
        }
    }
    if enough {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    }
}

/// Runs a future to completion on a multi-threaded runtime.
#[cfg(not(simulated))]
fn block_on<T>(story: impl Future<Output = T>) -> T {
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .enable_all()
        .build();
    runtime.unwrap().block_on(story)
}

/// Prints a measurement with its lower bound, and returns whether the measurement reaches the bound.
#[cfg(not(simulated))]
fn holds(what: &str, figure: f64, least: f64) -> bool {
    let keeps = figure >= least;
    let verdict = if keeps { "" } else { ": NOT ENOUGH" };
    println!("{what}: {figure:.1} (at least {least}){verdict}");
    keeps
}

/// Prints a measurement with its upper bound, and returns whether the measurement is below the bound.
#[cfg(not(simulated))]
fn keeps_below(what: &str, figure: f64, most: f64) -> bool {
    let keeps = figure < most;
    let verdict = if keeps { "" } else { ": TOO MUCH" };
    println!("{what}: {figure:.1} (below {most}){verdict}");
    keeps
}
