//! The name of a run on the command line: a seed, optionally followed by a variation, as in `7/120:3`. The name
//! of a generated run begins with its profile, as in `disk:7`.

use gatehouse_sim::fuzz::FuzzProfile;
use gatehouse_sim::plan::RunVariation;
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
pub(crate) struct SimulationRunId {
    pub(crate) seed: u64,
    pub(crate) variation: RunVariation,
}

/// Returns the word that names the run `name` of a generated plan.
pub(crate) fn generated(profile: FuzzProfile, name: impl std::fmt::Display) -> String {
    format!("{}:{name}", profile.name())
}

/// Splits the profile, if there is one, from the name of a run.
pub(crate) fn split_profile(word: &str) -> (Option<FuzzProfile>, &str) {
    let parts = word
        .split_once(':')
        .map(|(profile, rest)| (FuzzProfile::named(profile), rest));
    parts
        .filter(|(profile, _)| profile.is_some())
        .unwrap_or((None, word))
}

/// Whether `scenario` is the name of the generated plans of a profile.
pub(crate) fn is_generated(scenario: &str) -> bool {
    scenario
        .strip_prefix("fuzz-")
        .and_then(FuzzProfile::named)
        .is_some()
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
