//! Resolves the plan and seed arguments of the commands that take a single run.

use super::CommandError;
use crate::cli::args::PlanSelectionArgs;
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::progress::print_stderr;
use gatehouse::planted::Bug;
use gatehouse_judge::history_file::load_history;
use gatehouse_sim::fuzz::{self, ETCD_PROFILES, FuzzProfile};
use gatehouse_sim::matrix::{self, AXES, Cell};
use gatehouse_sim::plan::Plan;
use gatehouse_sim::plan::scenarios::{self, Scenario};
use gatehouse_sim::run::{RunSpec, plan_hash};
use gatehouse_sim::run_name::{self, SimulationRunId, generated, split_profile};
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
        let name = name.unwrap_or_else(|| scenario.plan.first_seed().into());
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
            options: match &self.source {
                PlanSource::File(file) => args.options_for(file, bug),
                PlanSource::Generated(_) => args.options(bug),
            },
        }
    }

    pub(crate) fn own_seeds(&self) -> Vec<u64> {
        match &self.source {
            PlanSource::File(file) => own_seeds(file),
            PlanSource::Generated(_) => Vec::new(),
        }
    }

    /// Returns the name of the selected plan's run with the seed and variation `run`.
    pub(crate) fn name(&self, run: &str) -> String {
        match &self.source {
            PlanSource::File(file) => run_name::of(file, run),
            PlanSource::Generated(profile) => generated(*profile, run),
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
    check_order(&selected.plan, args)?;
    Ok(selected)
}

fn select(
    plan_args: &PlanSelectionArgs,
    args: &ValidatedArgs,
) -> Result<SelectedPlanAndSeed, CommandError> {
    let usage = |problem: &str| Err(CommandError::Usage(problem.to_owned()));
    let (named, what) = split_profile(&plan_args.what);
    let is_plan = |word: &str| Path::new(word).exists() || split_profile(word).0.is_some();
    match what.parse::<SimulationRunId>() {
        // The plan of a generated run, with another seed.
        Ok(_) if named.is_some() && plan_args.seed.is_some() => SelectedPlanAndSeed::of_scenario(
            load(plan_args.what.as_ref(), args)?,
            plan_args.seed.clone(),
            args,
        ),
        Ok(_) if plan_args.seed.is_some() => {
            usage("--seed cannot be used if the positional argument is a seed")
        }
        Ok(name) => {
            let profile = named.unwrap_or_else(|| {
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
        Err(problem)
            if what.starts_with(|c: char| c.is_ascii_digit() || c == '-')
                && !Path::new(&plan_args.what).exists()
                && !run_name::split(&plan_args.what).is_some_and(|(plan, _)| is_plan(plan)) =>
        {
            usage(&format!(
                "\"{}\" is neither a file nor a seed (a number from 0 to {}): {problem}",
                plan_args.what,
                u64::MAX
            ))
        }
        Err(_) => {
            let scenario = load(plan_args.what.as_ref(), args)?;
            SelectedPlanAndSeed::of_scenario(scenario, plan_args.seed.clone(), args)
        }
    }
}

/// Loads a scenario, or generates the plan of a cell of the matrix. If `file` is the name of a run, such as `disk:17`,
/// the plan has that run's seed and variation.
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
    let word = file.to_str().filter(|_| !file.exists());
    let Some((plan, run)) = word.and_then(run_name::split) else {
        if let Some((_, run)) = word.and_then(|it| it.split_once(':'))
            && run.starts_with(|c: char| c.is_ascii_digit())
            && let Err(problem) = run.parse::<SimulationRunId>()
        {
            let problem = format!(
                "\"{}\" is neither a file nor a run: {problem}",
                file.display()
            );
            return Err(CommandError::Usage(problem));
        }
        let is_like_cell = |it: &str| {
            it.split_once("--")
                .is_some_and(|(call, _)| matrix::values()[0].contains(&call))
        };
        let loaded = scenarios::from_files(&[file.to_owned()]);
        if loaded.is_err() && word.is_some_and(is_like_cell) {
            return Err(CommandError::Usage(format!(
                "the matrix has no cell {}; a name has one value of each axis, in this order:{}",
                file.display(),
                describe_axes()
            )));
        }
        return Ok(renamed_if_edited(loaded?.remove(0)));
    };
    let mut scenario = match FuzzProfile::named(plan) {
        Some(profile) => Scenario {
            file: generated(profile, run.seed).into(),
            plan: Arc::new(args.generator(profile)?(run.seed)),
        },
        None => load(plan.as_ref(), args)?,
    };
    run.apply_to(Arc::make_mut(&mut scenario.plan));
    check_order(&scenario.plan, args)?;
    Ok(scenario)
}

/// Gives an edited copy of a generated plan another name, so that it needs the same evidence as any written plan.
pub(super) fn renamed_if_edited(mut scenario: Scenario) -> Scenario {
    if let Some(profile) = run_name::profile_of(&scenario.plan.name) {
        let hash = plan_hash(&scenario.plan);
        let seed = scenario.plan.seeds.first();
        let mut originals = seed
            .into_iter()
            .flat_map(|it| generated_plans(profile, *it));
        // The generator may have changed since `fuzz` stored the plan beside its history.
        let is_stored = || {
            load_history(scenario.file.with_extension("jsonl")).is_ok_and(|it| {
                (&it.header.scenario, it.header.plan_hash.as_ref())
                    == (&scenario.plan.name, Some(&hash))
            })
        };
        if !originals.any(|it| plan_hash(&it) == hash) && !is_stored() {
            Arc::make_mut(&mut scenario.plan)
                .name
                .insert_str(0, run_name::EDITED);
        }
    }
    scenario
}

/// Generates the plans of `seed`: that for Gatehouse, and then those for the releases of etcd.
pub(super) fn generated_plans(profile: FuzzProfile, seed: u64) -> impl Iterator<Item = Plan> {
    let for_etcd = [fuzz::etcd_plan, fuzz::etcd_plan_with_range_stream].into_iter();
    let for_etcd = for_etcd.filter(move |_| ETCD_PROFILES.contains(&profile));
    std::iter::once(fuzz::plan(profile, seed)).chain(for_etcd.map(move |it| it(profile, seed)))
}

/// Returns the seeds that the scenario `file` lists. The name of a run replaces them in the loaded plan.
pub(super) fn own_seeds(file: &Path) -> Vec<u64> {
    let loaded = scenarios::from_files(&[file.to_owned()]).unwrap_or_default();
    loaded.iter().flat_map(|it| it.plan.seeds.clone()).collect()
}

/// Returns one line for each axis of the matrix, with its values.
pub(super) fn describe_axes() -> String {
    let axes = AXES.iter().zip(matrix::values());
    String::from_iter(axes.map(|(axis, all)| format!("\n  {axis}: {}", all.join(" "))))
}

fn check_order(plan: &Plan, args: &ValidatedArgs) -> Result<(), CommandError> {
    (plan.check_order()).map_err(|error| CommandError::Usage(error.to_string()))?;
    if args.etcd.is_some() && plan.variation.order.is_some() {
        let problem = "the calls of etcd cannot be held to an order; use `explore` to delay them";
        return Err(CommandError::Usage(problem.to_owned()));
    }
    Ok(())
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
