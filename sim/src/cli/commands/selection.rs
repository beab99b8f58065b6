//! Resolves the plan and seed arguments of the commands that take a single run.

use super::CommandError;
use crate::cli::args::PlanSelectionArgs;
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::progress::print_stderr;
use crate::cli::quoting::quoted;
use crate::cli::run_name::{SimulationRunId, generated, split_profile};
use gatehouse::planted::Bug;
use gatehouse_sim::fuzz::FuzzProfile;
use gatehouse_sim::matrix::Cell;
use gatehouse_sim::plan::Plan;
use gatehouse_sim::plan::scenarios::{self, Scenario};
use gatehouse_sim::run::{FinishedRun, RunSpec};
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub(crate) struct SelectedPlanAndSeed {
    /// The plan to run. If the seed argument has a suffix that modifies the run, as in `1+7` or `7/120:3`, the plan's
    /// `variation` field holds that suffix.
    pub(crate) plan: Arc<Plan>,
    pub(crate) seed: u64,
    pub(crate) source: PlanSource,
}

pub(crate) enum PlanSource {
    /// The plan was read from the file at this path, or it is the built-in copy of the scenario file at this path.
    File(PathBuf),
    /// The plan was generated from the seed, with this profile.
    Generated(FuzzProfile),
}

impl SelectedPlanAndSeed {
    fn new(plan: &Plan, name: SimulationRunId, source: PlanSource) -> SelectedPlanAndSeed {
        let mut plan = plan.clone();
        if !name.variation.is_empty() {
            plan.variation = name.variation;
        }
        SelectedPlanAndSeed {
            plan: Arc::new(plan),
            seed: name.seed,
            source,
        }
    }

    fn of_scenario(
        scenario: Scenario,
        name: Option<SimulationRunId>,
        args: &ValidatedArgs,
    ) -> Result<SelectedPlanAndSeed, CommandError> {
        let first_seed = scenario.plan.seeds.first().copied().unwrap_or(1);
        let name = name.unwrap_or_else(|| SimulationRunId::from(first_seed));
        let plan = args.adapted(&scenario.plan).map_err(CommandError::Usage)?;
        Ok(SelectedPlanAndSeed::new(
            &plan,
            name,
            PlanSource::File(scenario.file),
        ))
    }

    /// Returns the [`RunSpec`] that executes the selected plan and seed. `bug` is the planted bug to enable, if any.
    pub(crate) fn spec(&self, args: &ValidatedArgs, bug: Option<Bug>) -> RunSpec {
        RunSpec {
            plan: Arc::clone(&self.plan),
            seed: self.seed,
            options: args.options(bug),
        }
    }

    /// Returns the command-line arguments that make the `replay` command repeat `run`. `run` must be a run of the
    /// selected plan.
    pub(crate) fn replay_args(&self, run: &FinishedRun) -> String {
        match &self.source {
            PlanSource::File(file) => format!("{} --seed {}", quoted(file), run.name()),
            PlanSource::Generated(profile) => generated(*profile, run.name()),
        }
    }
}

/// Resolves the arguments to a plan and a seed.
///
/// # Errors
/// Returns an error if the arguments conflict or the plan does not exist.
pub(crate) fn select_run(
    plan_args: &PlanSelectionArgs,
    args: &ValidatedArgs,
) -> Result<SelectedPlanAndSeed, CommandError> {
    let selected = select(plan_args, args)?;
    let plan = &selected.plan;
    (plan.check_order()).map_err(|error| CommandError::Usage(error.to_string()))?;
    if args.etcd.is_some() && plan.variation.order.is_some() {
        let problem = "the calls of etcd cannot be held to an order; use `explore` to delay them";
        return Err(CommandError::Usage(problem.to_owned()));
    }
    Ok(selected)
}

fn select(
    plan_args: &PlanSelectionArgs,
    args: &ValidatedArgs,
) -> Result<SelectedPlanAndSeed, CommandError> {
    let usage = |problem: &str| Err(CommandError::Usage(problem.to_owned()));
    let (named, what) = split_profile(&plan_args.what);
    if named.is_some() && (plan_args.scenario.is_some() || plan_args.profile.or(named) != named) {
        return usage(
            "the name of a generated run cannot be used with --scenario or another --profile",
        );
    }
    match (what.parse::<SimulationRunId>(), &plan_args.scenario) {
        // The plan of a generated run, with another seed.
        (Ok(_), None) if named.is_some() && plan_args.seed.is_some() => {
            SelectedPlanAndSeed::of_scenario(
                load(plan_args.what.as_ref(), args)?,
                plan_args.seed.clone(),
                args,
            )
        }
        (Ok(_), _) if plan_args.seed.is_some() => {
            usage("--seed cannot be used if the positional argument is a seed")
        }
        (Ok(name), Some(scenario)) => {
            SelectedPlanAndSeed::of_scenario(scenarios::named(scenario)?, Some(name), args)
        }
        (Ok(name), None) => {
            let profile = named.or(plan_args.profile).unwrap_or_else(|| {
                print_stderr(&format!("running default:{what}, the plan of the profile default; for another profile, write PROFILE:{what}"));
                FuzzProfile::Default
            });
            let plan = args.generator(profile)?(name.seed);
            Ok(SelectedPlanAndSeed::new(
                &plan,
                name,
                PlanSource::Generated(profile),
            ))
        }
        // The argument looks like a seed, but is out of range or malformed.
        (Err(problem), _)
            if what.starts_with(|c: char| c.is_ascii_digit() || c == '-')
                && !Path::new(&plan_args.what).exists() =>
        {
            usage(&format!(
                "\"{}\" is neither a file nor a seed (a number from 0 to {}): {problem}",
                plan_args.what,
                u64::MAX
            ))
        }
        (Err(_), Some(_)) => {
            usage("with --scenario, the positional argument must be a seed, not a plan file")
        }
        (Err(_), None) if plan_args.profile.is_some() => {
            usage("--profile requires a seed as the argument, not a plan file")
        }
        (Err(_), None) => {
            let scenario = load(plan_args.what.as_ref(), args)?;
            SelectedPlanAndSeed::of_scenario(scenario, plan_args.seed.clone(), args)
        }
    }
}

/// Loads a scenario, or generates the plan of a cell of the matrix or of a run such as `disk:17`.
pub(super) fn load(file: &Path, args: &ValidatedArgs) -> Result<Scenario, CommandError> {
    if let Some(cell) = file.to_str().and_then(Cell::named) {
        if let Some(rule) = cell.why_impossible() {
            return Err(CommandError::Usage(format!(
                "the matrix has no cell {}: {rule}",
                cell.name()
            )));
        }
        let (file, plan) = (file.to_owned(), Arc::new(args.plan_of(&cell)));
        return Ok(Scenario { file, plan });
    }
    let (profile, seed) = split_profile(file.to_str().unwrap_or_default());
    let Some((profile, seed)) = profile.zip(seed.parse().ok()) else {
        return Ok(scenarios::from_files(&[file.to_owned()])?.remove(0));
    };
    let mut plan = args.generator(profile)?(seed);
    plan.seeds = vec![seed];
    let (file, plan) = (file.to_owned(), Arc::new(plan));
    Ok(Scenario { file, plan })
}

/// Returns the planted bug that `--bug` selects, for a `command` that can enable only one.
///
/// # Errors
/// Returns an error if `--bug` selects several variants.
pub(crate) fn single_bug(args: &ValidatedArgs, command: &str) -> Result<Option<Bug>, CommandError> {
    match args.bugs[..] {
        [] => Ok(None),
        [bug] => Ok(Some(bug)),
        _ => Err(CommandError::Usage(format!(
            "--bug selects several variants of a planted bug, but `{command}` needs exactly one: name it as --bug \
             SLUG/VARIANT"
        ))),
    }
}
