//! The name of a run on the command line: a seed, optionally followed by a variation, as in `7/120:3`.

use gatehouse_sim::plan::RunVariation;
use std::str::FromStr;

/// Command-line argument that identifies one run of a plan: a seed with an optional suffix. For example:
///
/// - `7` is the normal run of seed 7;
/// - `7/120:3` switches to random sequence number 3 after event 120;
/// - `7+5` injects a delay at the fifth opportunity for a delay;
/// - `7@5n2` crashes member 2 at that point.
#[derive(Clone, Debug)]
pub(crate) struct SimulationRunId {
    pub(crate) seed: u64,
    pub(crate) variation: RunVariation,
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
        let (seed, variation) = text.split_at(text.find(['/', '+', '@']).unwrap_or(text.len()));
        Ok(SimulationRunId {
            seed: seed.parse().map_err(|error| format!("{error}"))?,
            variation: variation.parse()?,
        })
    }
}
