//! Rows of the table that the `bugs` command prints. Each row shows whether and how one planted bug was detected.

use crate::cli::checked_args::ValidatedArgs;
use gatehouse::planted::Bug;
use gatehouse_sim::run::FinishedRun;
use serde::Serialize;

/// Result of trying to detect one planted bug. The `bugs` command prints it as a table row or as a JSON line.
#[derive(Serialize)]
pub(super) struct BugDetectionResult {
    pub(super) bug: &'static str,
    /// Whether the bug caused a violation of one of the properties in `expected`.
    pub(super) found: bool,
    pub(super) property: Option<String>,
    /// Ids of the checker properties, such as `P6`, that the bug is expected to violate. A violation of any one of them
    /// counts as a detection.
    pub(super) expected: &'static [&'static str],
    pub(super) scenario: Option<String>,
    pub(super) seed: Option<u64>,
    pub(super) seeds_to_find: Option<usize>,
    /// Number of runs that were executed. The next field, `runs_found`, says how many of them detected the bug.
    pub(super) runs: usize,
    pub(super) runs_found: usize,
    /// Median number of runs that it takes to detect the bug.
    ///
    /// Each executed run gives one sample: the number of runs from that run to the next detection, both included. A
    /// sample with no later detection counts as infinite. The field is `None` if the median is infinite.
    pub(super) median_runs_to_find: Option<usize>,
    pub(super) seconds_to_find: Option<f64>,
    /// Number of calls in the minimised plan, or `None` if the plan was not minimised.
    pub(super) shrunk_ops: Option<u64>,
    /// Arguments for the `replay` command that reproduce the bug. Set only for a generated plan or a cell.
    pub(super) again: Option<String>,
    pub(super) sentence: Option<String>,
    /// The runs that miss the bug although their scenario lists it in `shows`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) false_shows: Vec<String>,
}

impl BugDetectionResult {
    /// Creates the result for `bug`. `found` is the run that detected the bug, if any. The run counts and timings are
    /// left empty.
    pub(super) fn new(bug: Bug, found: Option<FinishedRun>) -> BugDetectionResult {
        BugDetectionResult {
            bug: bug.slug(),
            found: found.is_some(),
            expected: bug.properties(),
            property: found.as_ref().and_then(|run| run.verdict.property.clone()),
            scenario: found.as_ref().map(|run| run.scenario.clone()),
            seed: found.as_ref().map(|run| run.seed),
            seeds_to_find: None,
            runs: 0,
            runs_found: 0,
            median_runs_to_find: None,
            seconds_to_find: None,
            shrunk_ops: None,
            again: None,
            false_shows: Vec::new(),
            sentence: found.map(|run| run.verdict.sentence),
        }
    }
}

/// Whether `run` violated a property that is expected to detect `bug`. A violation of another property does not count.
pub(super) fn is_detected_by_expected_property(bug: Bug, run: &FinishedRun) -> bool {
    run.shows(bug, &[])
}

/// Formats the result for one planted bug as a row of the `bugs` command's text output.
pub(super) fn format_row(line: &BugDetectionResult, args: &ValidatedArgs) -> String {
    let (Some(scenario), Some(seed), Some(seconds)) =
        (&line.scenario, line.seed, line.seconds_to_find)
    else {
        let (by, runs) = (line.expected.join(" or "), line.runs);
        return format!("{}: NOT FOUND by {by} in {runs} runs", line.bug);
    };
    let (bug, sentence) = (line.bug, line.sentence.as_deref().unwrap_or_default());
    let property = line.property.as_deref().unwrap_or("the checker");
    if let Some(again) = &line.again {
        return format!(
            "{bug}: found by {property} in {again}, after {} runs and {seconds:.2} s\n    \
             {sentence}\n    again: {} replay {again} --bug {bug}",
            line.runs, args.program
        );
    }
    let median = line.median_runs_to_find;
    let median = median.map_or("unknown (too few detections)".to_owned(), |runs| {
        format!("{runs} run(s)")
    });
    format!(
        "{bug}: detected as a violation of {property} in {scenario}:{seed} after {seconds:.2} s; \
         detected in {} of {} runs; median runs needed to detect it: {median}\n    {sentence}",
        line.runs_found, line.runs
    )
}
