//! The name of a run on the command line: a seed, optionally followed by a variation, as in `7/120:3`.

use gatehouse_sim::plan::RunVariation;
use std::str::FromStr;

/// Command-line argument that identifies one run of a plan, such as `7` or `7/120:3`. It consists of a seed and an
/// optional variation. The variation changes the seed's normal run, by injecting delays or by making different random
/// choices after a given event.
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
        let (seed, variation) = text.split_at(text.find(['/', '+']).unwrap_or(text.len()));
        Ok(SimulationRunId {
            seed: seed.parse().map_err(|error| format!("{error}"))?,
            variation: variation.parse()?,
        })
    }
}
