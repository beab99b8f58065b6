//! Differential test that sends the same random calls to Gatehouse and to Debian's `etcd`.
//!
//! The responses must have the same code, message and content, unless a row of `docs/differences.md` explains the
//! difference. A failure prints the seed, the step, both responses and a minimised list of steps.

mod administration;
mod data;
mod generator;
mod heavy_loads;
pub(crate) mod request;
mod run;
mod shrink;
pub(crate) mod step;

use crate::client::block_on;
use crate::etcd::EtcdVersion;
use generator::RandomCallGenerator;
use run::{DifferentialTestRun, UndocumentedResponseDifference};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Instant;
use step::DifferentialStep;

/// Seeds that the differential test uses by default. The test starts new servers for each seed. To use other seeds, run
/// `GATEHOUSE_DIFFERENTIAL_SEEDS=7..200 cargo test-real --test it differential`.
const SEEDS: Range<u64> = 1..9;
const SEEDS_VARIABLE: &str = "GATEHOUSE_DIFFERENTIAL_SEEDS";
/// Number of random calls that the differential test sends for each seed.
const STEPS: usize = 1_500;

/// Statistics of the differential test, summed over the runs of all seeds.
#[derive(Default)]
struct DifferentialTestTotals {
    calls: u64,
    /// Maps each RPC name to the number of calls that succeeded and the number of calls that failed.
    outcomes: BTreeMap<&'static str, [u64; 2]>,
    /// Number of times that each documented difference between etcd and Gatehouse occurred. The map key is the name of
    /// the difference in `docs/differences.md`.
    explained: BTreeMap<&'static str, u64>,
}

#[test]
fn random_calls_match_etcd_except_for_documented_differences() {
    let Some(version) = EtcdVersion::installed() else {
        return;
    };
    let start = Instant::now();
    let mut totals = DifferentialTestTotals::default();
    for seed in seeds(SEEDS_VARIABLE, SEEDS) {
        run_seed(version, seed, &mut totals);
    }
    let seconds = start.elapsed().as_secs_f64();
    eprintln!(
        "{} calls in {seconds:.1} s; [successes, errors] by call: {:?}",
        totals.calls, totals.outcomes
    );
    eprintln!("differences by row: {:?}", totals.explained);
    for (call, [ok, errors]) in totals.outcomes {
        assert!(ok > 0, "{call} never succeeded");
        // Gatehouse answers AuthStatus for every caller.
        assert!(
            errors > 0 || call == "AuthStatus",
            "{call} never returned an error"
        );
    }
}

/// Returns the seeds in the environment variable `variable`, or else `default`.
fn seeds(variable: &str, default: Range<u64>) -> Range<u64> {
    let Ok(text) = std::env::var(variable) else {
        return default;
    };
    let (from, to) = text.split_once("..").expect("seeds have the form FROM..TO");
    from.parse().expect("a number")..to.parse().expect("a number")
}

fn run_seed(version: EtcdVersion, seed: u64, totals: &mut DifferentialTestTotals) {
    let mut run = DifferentialTestRun::start(version);
    let mut generator = RandomCallGenerator::new(seed);
    let mut steps = Vec::new();
    let result = block_on(async {
        for _ in 0..STEPS {
            let step = generator.next();
            steps.push(step.clone());
            let response = run.execute(&step).await?;
            if response.outcome.is_ok() {
                generator.record_success(&step, &response);
            }
        }
        Ok::<(), Box<UndocumentedResponseDifference>>(())
    });
    if let Err(found) = result {
        drop(run);
        let number = steps.len();
        let minimised = shrink::shrink(version, steps);
        panic!("{}", report(seed, number, &found, &minimised));
    }
    totals.calls += steps.len() as u64;
    for (call, [ok, errors]) in run.outcomes {
        let counted = totals.outcomes.entry(call).or_default();
        counted[0] += ok;
        counted[1] += errors;
    }
    for (row, count) in run.explained {
        *totals.explained.entry(row).or_default() += count;
    }
}

fn report(
    seed: u64,
    number: usize,
    found: &UndocumentedResponseDifference,
    minimised: &[DifferentialStep],
) -> String {
    use std::fmt::Write as _;
    let UndocumentedResponseDifference {
        step,
        etcd,
        ours,
        rows,
        resync_error,
    } = found;
    let mut text = format!(
        "seed {seed}, step {number}: no row of docs/differences.md explains this\n  {step:?}\n  etcd: {:?}\n  ours: {:?}\n",
        etcd.outcome, ours.outcome
    );
    if !rows.is_empty() {
        let _ = writeln!(text, "  after the resync for {rows:?} {resync_error}");
    }
    let _ = writeln!(
        text,
        "these {} steps reproduce the difference:",
        minimised.len()
    );
    for DifferentialStep { caller, request } in minimised {
        let _ = writeln!(text, "  {caller:?}: {request:?}");
    }
    text
}
