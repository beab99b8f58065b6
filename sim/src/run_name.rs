//! The name of a run, which is also an argument of the commands: its plan, a colon, its seed and any variation, as in
//! `token-lag:7/120:3`. The plan is a scenario, a file, or the profile of a generated plan, as in `disk:7`.

use crate::quoting::quoted;
use gatehouse_plans::fuzz::FuzzProfile;
use gatehouse_plans::plan::{Plan, RunVariation, scenarios};
use std::path::Path;
use std::str::FromStr;

/// Command-line argument that identifies one run of a plan: a seed with an optional suffix. For example:
///
/// - `7` is the normal run of seed 7;
/// - `7/120:3` switches to random sequence number 3 after event 120;
/// - `7+5` injects a delay at the fifth opportunity for a delay;
/// - `7@5n2` crashes member 2 at that point;
/// - `7%5` preempts a call at the fifth read of shared state;
/// - `7=skCRcAar` holds the two steps of `[race]` to that order.
#[derive(Clone, Debug)]
pub struct SimulationRunId {
    /// The seed.
    pub seed: u64,
    /// The suffix.
    pub variation: RunVariation,
}

/// Returns the word that names the run `name` of a generated plan.
pub fn generated(profile: FuzzProfile, name: impl std::fmt::Display) -> String {
    format!("{}:{name}", profile.name())
}

/// Returns the name of a run, quoted for a shell. `plan` is the argument that selects its plan, and `run` is its seed and
/// variation.
pub fn of(plan: impl AsRef<Path>, run: &str) -> String {
    let word = plan.as_ref().to_string_lossy();
    let seed_of = |text: &str| text.parse().ok().map(|id: SimulationRunId| id.seed);
    if let (Some(profile), seed) = split_profile(&word)
        && seed_of(seed) == seed_of(run)
    {
        return generated(profile, run);
    }
    let is_unambiguous =
        |name: &&str| FuzzProfile::named(name).is_none() && name.starts_with(char::is_alphabetic);
    let scenario = scenarios::name_of(plan.as_ref()).filter(is_unambiguous);
    quoted(format!("{}:{run}", scenario.unwrap_or(&word)))
}

/// Like [`of`], if only the name of the plan is known.
pub fn of_scenario(scenario: &str, run: &str) -> String {
    profile_of(scenario).map_or_else(|| of(scenario, run), |profile| generated(profile, run))
}

/// Splits the name of a run into its plan, and its seed and variation.
pub fn split(word: &str) -> Option<(&str, SimulationRunId)> {
    let mut colons = word.match_indices(':');
    colons.find_map(|(at, _)| Some((&word[..at], word[at + 1..].parse().ok()?)))
}

/// Splits the profile, if there is one, from the name of a run.
pub fn split_profile(word: &str) -> (Option<FuzzProfile>, &str) {
    let parts = word
        .split_once(':')
        .map(|(profile, rest)| (FuzzProfile::named(profile), rest));
    parts
        .filter(|(profile, _)| profile.is_some())
        .unwrap_or((None, word))
}

/// Whether `scenario` is the name of the generated plans of a profile.
pub fn is_generated(scenario: &str) -> bool {
    profile_of(scenario).is_some()
}

/// Start of the name that an edited copy of a generated plan gets.
pub const EDITED: &str = "edited-";

/// Returns the name that the plan `scenario` has in its file.
pub fn original_name(scenario: &str) -> &str {
    let original = scenario.strip_prefix(EDITED).filter(|it| is_generated(it));
    original.unwrap_or(scenario)
}

/// Returns the profile whose generated plans are called `scenario`.
pub fn profile_of(scenario: &str) -> Option<FuzzProfile> {
    FuzzProfile::named(scenario.strip_prefix("fuzz-")?)
}

impl SimulationRunId {
    /// Makes this the only run of `plan`. Without a suffix, the plan keeps its own variation.
    pub fn apply_to(self, plan: &mut Plan) {
        plan.seeds = vec![self.seed];
        if !self.variation.is_empty() {
            plan.variation = self.variation;
        }
    }
}

impl From<u64> for SimulationRunId {
    fn from(seed: u64) -> SimulationRunId {
        SimulationRunId {
            seed,
            variation: RunVariation::default(),
        }
    }
}

impl FromStr for SimulationRunId {
    type Err = String;

    fn from_str(text: &str) -> Result<SimulationRunId, String> {
        // A leading plus sign belongs to the number.
        let text = text.strip_prefix('+').unwrap_or(text);
        let (seed, variation) =
            text.split_at(text.find(['/', '+', '@', '%', '=']).unwrap_or(text.len()));
        Ok(SimulationRunId {
            seed: seed.parse().map_err(|error| format!("{error}"))?,
            variation: variation.parse()?,
        })
    }
}
