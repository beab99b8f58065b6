//! Measures the search for a linearization of histories that contain only the clients' calls and responses. Each
//! history has 2,000 calls from 16 clients, with up to a third of the responses lost. A history is either correct or
//! contains one successful put that should have been denied.
//!
//! `cargo bench -p gatehouse-judge --features synthetic --bench search` prints verdicts, times and peak memory. It fails if a history stays
//! undecided or takes too long.

mod memory;

use gatehouse_judge::search::{Budget, SearchOutcome, find_order};
use gatehouse_judge::synthetic::workload::{WorkloadParams, generate};
use memory::peak_kib;
use std::error::Error;
use std::process::ExitCode;
use std::time::Instant;

/// Limits for the search for a linearization: the number of steps that it may take, and the number of states that it
/// may memoise. The checker uses the same limits for histories that contain only client events.
const BUDGET: Budget = Budget {
    steps: 30_000_000,
    states: 2_000_000,
};

const SEEDS: u64 = 12;

/// Maximum time that the search for a linearization may take for one history, in seconds.
const SECONDS_MAX: f64 = 30.0;

#[expect(clippy::print_stdout, reason = "the benchmark prints its results")]
fn main() -> Result<ExitCode, Box<dyn Error>> {
    let mut passed = true;
    for unknown_percent in [0, 10, 20, 33] {
        for wrong in [false, true] {
            let size = WorkloadParams {
                clients: 16,
                calls: 2_000,
                unknown_percent,
                wrong,
            };
            let (mut decided, mut worst, mut total) = (0, 0.0_f64, 0.0);
            for seed in 1..=SEEDS {
                let history = generate(seed, size);
                let start = Instant::now();
                let outcome = find_order(&history, BUDGET);
                let seconds = start.elapsed().as_secs_f64();
                decided += u64::from(!matches!(outcome, SearchOutcome::Open { .. }));
                worst = worst.max(seconds);
                total += seconds;
            }
            let kind = if wrong { "one wrong put" } else { "right" };
            println!(
                "2,000 calls, {unknown_percent} % lost, {kind}: {decided} of {SEEDS} decided, {total:.1} s in all, \
                 {worst:.1} s at most, peak {} MiB",
                peak_kib()? >> 10
            );
            if decided < SEEDS {
                println!("undecided: {} of {SEEDS}", SEEDS - decided);
                passed = false;
            }
            if worst > SECONDS_MAX {
                println!("too slow: {SECONDS_MAX} s for a history is the limit");
                passed = false;
            }
        }
    }
    Ok(if passed {
        ExitCode::SUCCESS
    } else {
        ExitCode::FAILURE
    })
}
