//! The `shrink` command: minimises a failing plan and saves it as a scenario.

use super::selected::{Selected, selected};
use super::{Exit, Failure};
use crate::cli::args::Selection;
use crate::cli::checked_args::CheckedArgs;
use crate::cli::found_plans::{self, Place};
use crate::cli::interrupt::Interrupt;
use crate::cli::options::Format;
use crate::cli::output::json_line;
use crate::cli::progress::say;
use crate::cli::report_directory::ReportDirectory;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_sim::fuzz;
use gatehouse_sim::plan::{Plan, scenarios};
use gatehouse_sim::run::{Run, run};
use gatehouse_sim::shrink::{LONGEST, Shrunk, after, can_shrink, shrink};
use serde::Serialize;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Result of minimising a plan, which is also the command's JSON output line.
#[derive(Serialize)]
pub(crate) struct Stored {
    scenario: String,
    seed: u64,
    verdict: VerdictKind,
    property: Option<String>,
    bug: Option<&'static str>,
    /// Number of client steps before minimisation, including repetitions. The next two fields count the steps and
    /// faults that remain.
    steps: u64,
    pub(crate) shrunk_ops: u64,
    shrunk_faults: usize,
    runs: u64,
    wall_ms: u128,
    plan: PathBuf,
    sentence: String,
}

/// Outcome of an attempt to minimise a failing plan.
pub(crate) enum Outcome {
    /// The plan was minimised and saved.
    Stored(Stored),
    /// The failure did not reproduce. The original plan was saved at this path.
    NotRepeated(PathBuf),
}

/// Minimises the plan that `what` selects.
///
/// # Errors
/// Returns an error if the arguments are invalid, the run does not fail, or the output cannot be written.
pub(crate) fn execute(
    what: &Selection,
    longest: Option<Duration>,
    args: &CheckedArgs,
    out: &mut impl Write,
) -> Result<Exit, Failure> {
    let (plan, seed) = match selected(what)? {
        Selected::Scenarios(scenarios, seed) => {
            let scenario = scenarios.first().expect("one file gives one plan");
            (Arc::clone(&scenario.plan), seed.unwrap_or(1))
        }
        Selected::Drawn(profile, seed) => (Arc::new(fuzz::plan(profile, seed)), seed),
    };
    let bug = match args.bugs[..] {
        [] => None,
        [bug] => Some(bug),
        _ => {
            let problem =
                "that name selects several switches, and one plan is made smaller for one of them";
            return Err(Failure::Usage(problem.to_owned()));
        }
    };
    let run = run(&plan, seed, &args.options(bug));
    if !can_shrink(&run) {
        let verdict = &run.verdict;
        let problem = format!(
            "{} seed {seed} does not fail, so there is nothing to reduce: {verdict}",
            plan.name
        );
        return Err(Failure::Usage(problem));
    }
    let interrupt = Interrupt::watch()?;
    let is_late = after(longest.unwrap_or(LONGEST));
    let stored = match store(&plan, &run, args, &|| is_late() || interrupt.came())? {
        Outcome::Stored(stored) => stored,
        Outcome::NotRepeated(whole) => {
            say(&not_repeated(&run, &whole));
            return Ok(Exit::Nondeterminism);
        }
    };
    match args.format {
        Format::Json => json_line(out, &stored)?,
        Format::Text => writeln!(out, "{}", stored.text(args))?,
    }
    Ok(Exit::Expected)
}

/// Minimises `plan`, whose failing run is `failed`, until it is minimal or `is_over` returns true. Saves the result in
/// `scenarios/found`, or in the report directory if a planted bug was enabled or the source tree is not writable.
///
/// # Errors
/// Returns an error if the plan or its history cannot be written.
pub(crate) fn store(
    plan: &Plan,
    failed: &Run,
    args: &CheckedArgs,
    is_over: &dyn Fn() -> bool,
) -> Result<Outcome, Failure> {
    let start = Instant::now();
    let mut directory = ReportDirectory::new(args.report.clone())?;
    let mut bugs = args.bugs.iter().copied();
    let bug = bugs.find(|planted| Some(planted.slug()) == failed.bug);
    let options = args.options(bug);
    let Some(shrunk) = shrink(plan, failed.clone(), &options, args.jobs, is_over) else {
        let whole = directory.offer_with_plan(failed, plan)?;
        return Ok(Outcome::NotRepeated(whole));
    };
    let Shrunk {
        plan: mut smaller,
        mut run,
        runs,
    } = shrunk;
    smaller.why = run.verdict.to_string();
    let origin = format!("Found with seed {} of \"{}\"", failed.seed, plan.name);
    let file = found_plans::keep(&mut smaller, &origin, &places(plan, failed, args))?;
    // The history must name the minimised plan, since that is the plan that reproduces it.
    run.scenario.clone_from(&smaller.name);
    run.history.header.scenario.clone_from(&smaller.name);
    directory.offer(&run)?;
    Ok(Outcome::Stored(Stored {
        scenario: run.scenario,
        seed: run.seed,
        verdict: run.verdict.kind,
        property: run.verdict.property,
        bug: failed.bug,
        steps: plan.calls(),
        shrunk_ops: smaller.calls(),
        shrunk_faults: smaller.faults.len(),
        runs,
        wall_ms: start.elapsed().as_millis(),
        plan: file,
        sentence: smaller.why,
    }))
}

/// Returns the possible destinations of the minimised plan, in order of preference.
fn places(plan: &Plan, failed: &Run, args: &CheckedArgs) -> Vec<Place> {
    let name = format!("{}-{}", plan.name, failed.seed);
    let bug = failed
        .bug
        .map(|slug| format!("-{}", slug.replace('/', "-")));
    let beside_history = Place {
        directory: args.report.clone(),
        name: format!("{name}{}-shrunk", bug.unwrap_or_default()),
    };
    if failed.bug.is_some() {
        return vec![beside_history];
    }
    let directory = scenarios::directory().join("found");
    vec![Place { directory, name }, beside_history]
}

/// Returns the message for a failure that did not reproduce. Such nondeterminism casts doubt on all other results.
pub(crate) fn not_repeated(failed: &Run, whole: &Path) -> String {
    format!(
        "{} seed {}: the failure did not repeat with the same plan and seed, which is nondeterminism; the plan stays as it \
         is: {}",
        failed.scenario,
        failed.seed,
        whole.display()
    )
}

impl Stored {
    /// Formats the result for text output.
    pub(crate) fn text(&self, args: &CheckedArgs) -> String {
        let bug = self.bug.map(|slug| format!(" --bug {slug}"));
        format!(
            "{}: {} steps made {} and {} fault(s), in {} runs and {:.1} s\n    {}\n    again: {} replay {}{}",
            self.scenario,
            self.steps,
            self.shrunk_ops,
            self.shrunk_faults,
            self.runs,
            std::time::Duration::from_millis(u64::try_from(self.wall_ms).unwrap_or(u64::MAX))
                .as_secs_f64(),
            self.sentence,
            args.program,
            self.plan.display(),
            bug.unwrap_or_default(),
        )
    }
}
