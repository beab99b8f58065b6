//! Benchmark of the simulator. It prints three figures that determine how much a night of fuzzing covers:
//!
//! - calls per second of generated plans, with one job, including the checker;
//! - runs per minute of the login scenario (three members, about 70 calls, 8 virtual seconds), including the checker;
//! - virtual seconds simulated per real second for an idle cluster.
//!
//! Run it with `cargo bench -p gatehouse-sim`. The second figure is measured with one job and with one job per
//! processor.

use gatehouse_judge::verdict::VerdictKind;
use gatehouse_sim::fuzz::{self, FuzzProfile};
use gatehouse_sim::plan::{Plan, scenarios};
use gatehouse_sim::run::{RunOptions, RunSpec, run, run_all};
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Number of simulator runs per measurement, each with its own seed. The runs take about ten seconds in total.
const SEEDS: u64 = 200;

/// Duration of the idle run in virtual seconds.
const IDLE_SECONDS: u32 = 1_000;

#[expect(clippy::print_stdout, reason = "the benchmark prints its results")]
fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("{}", measure_generated_plans()?);
    let scenario = scenarios::named("login-vs-change-password")?;
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    for jobs in [1, cores] {
        let spec_for_seed = |seed| RunSpec {
            plan: Arc::clone(&scenario.plan),
            seed,
            options: RunOptions::default(),
        };
        let work: Vec<RunSpec> = (1..=SEEDS).map(spec_for_seed).collect();
        let start = Instant::now();
        let mut ok = 0;
        run_all(&work, jobs, |run| {
            ok += u32::from(run.verdict.kind == VerdictKind::Ok);
            ControlFlow::Continue(())
        });
        let seconds = start.elapsed().as_secs_f64();
        let rate = f64::from(ok) * 60.0 / seconds;
        println!(
            "login-vs-change-password, {jobs} job(s): {ok} of {SEEDS} ok in {seconds:.2} s = {rate:.0} seeds/min"
        );
    }
    let idle = Arc::new(idle_plan()?);
    let start = Instant::now();
    let run = run(&idle, 1, &RunOptions::default());
    let rate = run.virtual_time.as_secs_f64() / start.elapsed().as_secs_f64();
    println!(
        "idle cluster of three, {:.0} virtual seconds: {rate:.0} times real time",
        run.virtual_time.as_secs_f64()
    );
    Ok(())
}

/// Runs the first plans of the default profile one after the other, and describes their speed.
fn measure_generated_plans() -> Result<String, Box<dyn std::error::Error>> {
    let (start, mut calls, mut simulated) = (Instant::now(), 0, Duration::ZERO);
    for seed in 1..=SEEDS {
        let plan = Arc::new(fuzz::plan(FuzzProfile::Default, seed));
        let finished = run(&plan, seed, &RunOptions::default());
        calls += u32::try_from(finished.ops)?;
        simulated += finished.virtual_time;
    }
    let elapsed = start.elapsed();
    Ok(format!(
        "{SEEDS} generated plans, {calls} calls: {:.1?} a plan, {:.0} calls/s, {:.0} times real time",
        elapsed / u32::try_from(SEEDS)?,
        f64::from(calls) / elapsed.as_secs_f64(),
        simulated.div_duration_f64(elapsed)
    ))
}

/// Returns a plan for three idle members, with a single call after a long pause.
fn idle_plan() -> Result<Plan, Box<dyn std::error::Error>> {
    let pause = IDLE_SECONDS * 1_000;
    let text = format!(
        "version = 1\nname = \"idle\"\nlimit_ms = {}\n[[client]]\nname = \"sleeper\"\n\
         steps = [{{ do = \"put\", key = \"k\", value = \"v\", after_ms = {pause} }}]\n",
        pause * 2
    );
    let plan: Plan = toml::from_str(&text)?;
    plan.check()?;
    Ok(plan)
}
