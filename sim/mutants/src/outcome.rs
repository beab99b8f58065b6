//! A generated plan, the outcome of one run of it, and the accumulated result for one mutant.

use crate::catalogue::{CodeArea, Mutant};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The profiles of `gatehouse-sim fuzz` that test the server, in the order in which the plans use them.
pub(crate) const PROFILES: &[&str] = &["default", "auth", "disk", "jwt", "v2"];

/// Stands for the profile in a generated data directory of etcd, which tests the unsimulated code.
pub(crate) const ETCD_DIRECTORY: &str = "etcd directory";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct GeneratedPlan {
    pub(crate) profile: &'static str,
    pub(crate) seed: u64,
}

/// The plans of a search: each seed from the first on, with each profile.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PlanSequence {
    pub(crate) first_seed: u64,
    pub(crate) profiles: &'static [&'static str],
}

impl PlanSequence {
    /// Returns the sequence that uses only the profile `only`, or all profiles.
    pub(crate) fn new(first_seed: u64, only: Option<&str>) -> Self {
        let found = PROFILES.iter().find(|profile| Some(**profile) == only);
        PlanSequence {
            first_seed,
            profiles: found.map_or(PROFILES, std::slice::from_ref),
        }
    }

    pub(crate) fn nth(self, index: usize) -> GeneratedPlan {
        let seed = self
            .first_seed
            .wrapping_add((index / self.profiles.len()) as u64);
        GeneratedPlan {
            profile: self.profiles[index % self.profiles.len()],
            seed,
        }
    }
}

impl fmt::Display for GeneratedPlan {
    /// Writes the name of the run for `gatehouse-sim replay`, or the seed of the directory.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.profile {
            ETCD_DIRECTORY => write!(f, "{ETCD_DIRECTORY} {}", self.seed),
            profile => write!(f, "{profile}:{}", self.seed),
        }
    }
}

/// The simulator's verdict about a run, or the reason why there is none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum RunVerdict {
    Ok,
    Violation,
    Stuck,
    Undecided,
    /// The process ended, for example because its stack overflowed.
    Crash,
    /// The run exceeded its limit of real time.
    OutOfTime,
}

#[derive(Clone, Debug, Deserialize)]
pub(crate) struct RunOutcome {
    pub(crate) verdict: RunVerdict,
    pub(crate) property: Option<String>,
    #[serde(default)]
    pub(crate) sentence: String,
    #[serde(default)]
    pub(crate) trace_hash: u64,
    /// Numbers of the mutants whose switches the run evaluated, in ascending order.
    pub(crate) reached: Vec<usize>,
}

impl RunOutcome {
    pub(crate) fn without_details(verdict: RunVerdict) -> Self {
        RunOutcome {
            verdict,
            property: None,
            sentence: String::new(),
            trace_hash: 0,
            reached: Vec::new(),
        }
    }

    /// Whether the run shows that the server is wrong. An undecided or unfinished run does not.
    pub(crate) fn is_failure(&self) -> bool {
        matches!(
            self.verdict,
            RunVerdict::Violation | RunVerdict::Stuck | RunVerdict::Crash
        )
    }
}

/// The first plan that failed with a mutant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Detection {
    /// The violated property, or `crash`.
    pub(crate) property: String,
    pub(crate) sentence: String,
    /// Number of plans up to and including the failing one.
    pub(crate) plans: usize,
    /// Arguments that select the failing plan in `gatehouse-sim replay`.
    pub(crate) replay: String,
}

/// Everything that the plans so far have shown about one mutant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MutantResult {
    pub(crate) name: String,
    pub(crate) line: usize,
    pub(crate) area: CodeArea,
    /// Number of the mutant's switch in this build.
    #[serde(skip)]
    pub(crate) number: usize,
    /// Number of plans that were run with the mutant. These are the plans that execute the mutated code.
    pub(crate) executions: usize,
    /// A plan that passed although the mutant, switched on alone, changed its events.
    pub(crate) changed_run: Option<String>,
    /// A plan that did not finish in time with the mutant. The mutant gets no further plans.
    pub(crate) out_of_time: Option<String>,
    pub(crate) detection: Option<Detection>,
}

impl MutantResult {
    /// Returns the result before the first plan.
    pub(crate) fn new(mutant: &Mutant) -> Self {
        MutantResult {
            name: mutant.name.clone(),
            line: mutant.site.line,
            area: mutant.area,
            number: mutant.number,
            executions: 0,
            changed_run: None,
            out_of_time: None,
            detection: None,
        }
    }

    /// Whether the mutant needs more plans.
    pub(crate) fn is_open(&self) -> bool {
        self.detection.is_none() && self.out_of_time.is_none()
    }
}
