//! The log of the runs in a report directory. Histories are kept for few passing runs, and outlive a fix, so only the log
//! tells how many runs there were, and which result of each is the latest.

use super::output::stored_line;
use super::results_file::StoredRunResult;
use gatehouse_check::file_error::with_path;
use gatehouse_judge::history_file::HistoryError;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_sim::run::FinishedRun;
use gatehouse_sim::run_name::{is_generated, original_name};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::path::Path;

/// The extension keeps the file out of `*.jsonl`, by which scripts select histories.
const FILE: &str = "runs.ndjson";

#[derive(Default)]
pub(crate) struct LatestRuns {
    pub(crate) runs: Vec<StoredRunResult>,
    /// File name of each history whose run has a later result.
    pub(crate) outdated: BTreeSet<OsString>,
}

pub(crate) fn append(
    directory: &Path,
    run: &FinishedRun,
    history: Option<&Path>,
) -> Result<(), HistoryError> {
    // `fuzz` has its own results files.
    if is_generated(&run.scenario) && history.is_none() {
        return Ok(());
    }
    let file = directory.join(FILE);
    let log = File::options().create(true).append(true).open(&file);
    // One write keeps the lines of parallel commands apart.
    log.and_then(|mut log| log.write_all(&stored_line(run, history)?))
        .map_err(|cause| HistoryError::Io { file, cause })
}

pub(crate) fn read(directory: &Path) -> io::Result<LatestRuns> {
    let file = directory.join(FILE);
    if !file.is_file() {
        return Ok(LatestRuns::default());
    }
    let (mut latest, mut outdated) = (BTreeMap::new(), BTreeSet::new());
    let (mut current_plans, mut sources) = (BTreeMap::new(), BTreeMap::new());
    let directory = directory.canonicalize().map_err(with_path(directory))?;
    for line in BufReader::new(File::open(&file).map_err(with_path(&file))?).split(b'\n') {
        // A killed command can leave half a line. If that run failed, its history still counts.
        if let Ok(mut run) = serde_json::from_slice::<StoredRunResult>(&line?) {
            // Coverage is required only of generated plans.
            run.marks.clear();
            outdated.extend(run.history_name().map(ToOwned::to_owned));
            // The copy of a plan beside a history stands for the file that it came from.
            if let Some(source) = run.plan_file.as_ref().and_then(|it| sources.get(it)) {
                run.plan_file.clone_from(source);
            }
            if let Some(history) = run.history_name() {
                let copy = directory.join(history).with_extension("toml");
                sources.insert(copy.display().to_string(), run.plan_file.clone());
            }
            let server = run.etcd.as_ref().map(|etcd| etcd.arguments.clone());
            let scenario = original_name(&run.scenario).to_owned();
            current_plans.insert((scenario.clone(), server.clone()), run.plan_hash.clone());
            let name = (
                scenario,
                run.bug.clone(),
                run.seed,
                run.variation.clone(),
                server,
            );
            let same_name: &mut Vec<StoredRunResult> =
                latest.entry((name, run.general)).or_default();
            same_name.retain(|earlier| !replaces(&run, earlier));
            same_name.push(run);
        }
    }
    // A pass says nothing about the edited plan. A failure counts until its seed has passed.
    let mut runs = Vec::new();
    for (((scenario, .., server), _), same_name) in latest {
        let current = &current_plans[&(scenario, server)];
        runs.extend(same_name.into_iter().filter(|run| {
            run.verdict != VerdictKind::Ok
                || is_generated(&run.scenario)
                || run.plan_hash == *current
        }));
    }
    for name in runs.iter().filter_map(StoredRunResult::history_name) {
        outdated.remove(name);
    }
    Ok(LatestRuns { runs, outdated })
}

/// Whether the result `later` replaces `earlier`, which has the same name. Plans in other files may have that name too.
fn replaces(later: &StoredRunResult, earlier: &StoredRunResult) -> bool {
    let files = later.plan_file.as_ref().zip(earlier.plan_file.as_ref());
    let has_passed = later.verdict == VerdictKind::Ok || earlier.verdict == VerdictKind::Ok;
    files.is_none_or(|(one, other)| one == other)
        || has_passed && later.plan_hash == earlier.plan_hash
}
