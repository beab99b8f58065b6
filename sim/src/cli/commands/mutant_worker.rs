//! The hidden command `mutant-worker`, with which `cargo mutate` runs generated plans in a simulator that contains
//! mutants. It reads one JSON request per line from stdin, and answers each with one line on stdout.

use super::{CommandError, ExitStatus};
use gatehouse::mutant;
use gatehouse_sim::fuzz::{self, FuzzProfile};
use gatehouse_sim::run::{RunOptions, run};
use serde::Deserialize;
use serde_json::json;
use std::io::{self, Write};
use std::sync::Arc;
use std::time::Duration;

/// CPU time after which a run without new events counts as an endless loop. It is short because many mutants loop.
const LOOP_LIMIT: Duration = Duration::from_secs(2);

/// Environment variable with the number of a mutant to switch on, for any command.
const MUTANT_VARIABLE: &str = "GATEHOUSE_MUTANT";

/// Request to run one generated plan with some mutants switched on.
#[derive(Deserialize)]
struct RunRequest {
    profile: String,
    seed: u64,
    mutants: Vec<usize>,
}

/// Switches on the mutant that the environment names, if any.
pub(crate) fn activate_from_environment() {
    let variable = std::env::var(MUTANT_VARIABLE).ok();
    if let Some(number) = variable.and_then(|number| number.parse().ok()) {
        mutant::activate(&[number]);
    }
}

/// Answers requests until stdin ends.
///
/// # Errors
/// Returns an error if a request is malformed, or if stdin or stdout fails.
pub(crate) fn execute(out: &mut impl Write) -> Result<ExitStatus, CommandError> {
    for line in io::stdin().lines() {
        let request: RunRequest = serde_json::from_str(&line?)
            .map_err(|error| CommandError::Usage(format!("malformed request: {error}")))?;
        let profile = FuzzProfile::named(&request.profile)
            .ok_or_else(|| CommandError::Usage(format!("unknown profile {}", request.profile)))?;
        let plan = Arc::new(fuzz::plan(profile, request.seed));
        mutant::activate(&request.mutants);
        let options = RunOptions {
            brief: true,
            loop_limit: Some(LOOP_LIMIT),
            ..RunOptions::default()
        };
        let finished = run(&plan, request.seed, &options);
        let response = json!({
            "verdict": finished.verdict.kind,
            "property": finished.verdict.property,
            "sentence": finished.verdict.sentence,
            "trace_hash": finished.trace_hash,
            "reached": mutant::take_reached(),
        });
        writeln!(out, "{response}")?;
        out.flush()?;
    }
    Ok(ExitStatus::Success)
}
