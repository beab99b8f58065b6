//! Resolves the plan and seed arguments of the commands that take a single plan.

use super::Failure;
use crate::cli::args::Selection;
use gatehouse_sim::fuzz::Profile;
use gatehouse_sim::plan::scenarios::{self, Scenario};
use std::path::{Path, PathBuf};

/// Plan and seed selected on the command line.
pub(crate) enum Selected {
    /// A single scenario or plan file, with the seed if one is known.
    Scenarios(Vec<Scenario>, Option<u64>),
    /// A plan generated from a profile and a seed.
    Drawn(Profile, u64),
}

fn first_seed(scenario: &Scenario) -> u64 {
    scenario.plan.seeds.first().copied().unwrap_or(1)
}

/// Resolves the arguments to a plan and a seed.
///
/// # Errors
/// Returns an error if the arguments conflict or the plan does not exist.
pub(crate) fn selected(typed: &Selection) -> Result<Selected, Failure> {
    let usage = |problem: &str| Err(Failure::Usage(problem.to_owned()));
    match (typed.what.parse::<u64>(), &typed.scenario) {
        (Ok(_), _) if typed.seed.is_some() => {
            usage("--seed belongs to a plan file; a bare seed says it already")
        }
        (Ok(seed), Some(name)) => Ok(Selected::Scenarios(
            vec![scenarios::named(name)?],
            Some(seed),
        )),
        (Ok(seed), None) => Ok(Selected::Drawn(
            typed.profile.unwrap_or(Profile::Default),
            seed,
        )),
        (Err(_), Some(_)) => {
            usage("--scenario belongs to a bare seed; a plan file says it already")
        }
        (Err(_), None) if typed.profile.is_some() => {
            usage("--profile belongs to a bare seed; a plan file says everything")
        }
        // The argument looks like a seed, but is out of range or not a decimal number.
        (Err(problem), None)
            if typed
                .what
                .starts_with(|c: char| c.is_ascii_digit() || c == '-')
                && !Path::new(&typed.what).exists() =>
        {
            usage(&format!(
                "\"{}\" is neither a file nor a seed, 0 to {}: {problem}",
                typed.what,
                u64::MAX
            ))
        }
        (Err(_), None) => {
            let scenarios = scenarios::from_files(&[PathBuf::from(&typed.what)])?;
            let seed = typed.seed.or_else(|| scenarios.first().map(first_seed));
            Ok(Selected::Scenarios(scenarios, seed))
        }
    }
}
