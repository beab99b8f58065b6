//! Resolves the plan and seed arguments of the commands that take a single plan.

use super::CommandError;
use crate::cli::args::PlanSelectionArgs;
use gatehouse_sim::fuzz::FuzzProfile;
use gatehouse_sim::plan::scenarios::{self, Scenario};
use std::path::{Path, PathBuf};

/// Plan and seed that the command-line arguments select: an existing plan, or one to generate.
pub(crate) enum SelectedPlan {
    /// A plan that was loaded from a scenario or a plan file. The `Vec` always holds exactly that one plan. The second
    /// field is the seed to run it with, if one is known.
    Scenarios(Vec<Scenario>, Option<u64>),
    /// A plan generated from a profile and a seed.
    Generated(FuzzProfile, u64),
}

fn first_seed(scenario: &Scenario) -> u64 {
    scenario.plan.seeds.first().copied().unwrap_or(1)
}

/// Resolves the arguments to a plan and a seed.
///
/// # Errors
/// Returns an error if the arguments conflict or the plan does not exist.
pub(crate) fn select_plan(plan_args: &PlanSelectionArgs) -> Result<SelectedPlan, CommandError> {
    let usage = |problem: &str| Err(CommandError::Usage(problem.to_owned()));
    match (plan_args.what.parse::<u64>(), &plan_args.scenario) {
        (Ok(_), _) if plan_args.seed.is_some() => {
            usage("--seed cannot be used if the positional argument is a seed")
        }
        (Ok(seed), Some(name)) => Ok(SelectedPlan::Scenarios(
            vec![scenarios::named(name)?],
            Some(seed),
        )),
        (Ok(seed), None) => Ok(SelectedPlan::Generated(
            plan_args.profile.unwrap_or(FuzzProfile::Default),
            seed,
        )),
        (Err(_), Some(_)) => {
            usage("with --scenario, the positional argument must be a seed, not a plan file")
        }
        (Err(_), None) if plan_args.profile.is_some() => {
            usage("--profile requires a seed as the argument, not a plan file")
        }
        // The argument looks like a seed, but is out of range or not a decimal number.
        (Err(problem), None)
            if plan_args
                .what
                .starts_with(|c: char| c.is_ascii_digit() || c == '-')
                && !Path::new(&plan_args.what).exists() =>
        {
            usage(&format!(
                "\"{}\" is neither a file nor a seed (a number from 0 to {}): {problem}",
                plan_args.what,
                u64::MAX
            ))
        }
        (Err(_), None) => {
            let scenarios = scenarios::from_files(&[PathBuf::from(&plan_args.what)])?;
            let seed = plan_args.seed.or_else(|| scenarios.first().map(first_seed));
            Ok(SelectedPlan::Scenarios(scenarios, seed))
        }
    }
}
