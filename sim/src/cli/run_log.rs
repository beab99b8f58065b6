//! The results file that all commands in a report directory share. Histories are kept for few passing runs, and outlive a
//! fix, so only this log tells how many runs there were, and which result of each is the latest.

use super::results_file::{ResultsFile, parse_run};
use super::stored_result::StoredRunResult;
use gatehouse_check::file_error::with_path;
use gatehouse_judge::history_file::HistoryError;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_sim::plan;
use gatehouse_sim::run::{FinishedRun, plan_hash};
use gatehouse_sim::run_name::{is_generated, original_name};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, BufRead as _, BufReader};
use std::path::Path;

/// The extension keeps the file out of `*.jsonl`, by which scripts select histories.
pub(crate) const FILE: &str = "runs.ndjson";

#[derive(Default)]
pub(crate) struct LatestRuns {
    pub(crate) runs: Vec<StoredRunResult>,
    /// File name of each history whose run has a later result.
    pub(crate) outdated: BTreeSet<OsString>,
    /// The file of each failure that a run in another checkout has replaced, with the file of that run.
    pub(crate) replaced_elsewhere: BTreeSet<(String, String)>,
}

impl LatestRuns {
    /// Adds to `run`, which was read from a history, what only the log records.
    pub(crate) fn complete(&self, run: &mut StoredRunResult) {
        let name = run.history_name();
        let mut runs = self.runs.iter();
        if let Some(logged) = runs.find(|it| name.is_some() && it.history_name() == name) {
            (run.cpu_ms, run.missed_bug) = (logged.cpu_ms, logged.missed_bug);
            run.rules = logged.rules.clone();
        }
    }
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
    let added = ResultsFile::open(&file).and_then(|mut log| log.add(run, history));
    added.map_err(|cause| HistoryError::Io { file, cause })
}

/// Returns all results in the log, from the oldest to the latest.
fn results(directory: &Path) -> io::Result<impl Iterator<Item = io::Result<StoredRunResult>>> {
    let file = directory.join(FILE);
    let log = file.is_file().then(|| File::open(&file)).transpose();
    let log = log.map_err(with_path(&file))?.map(BufReader::new);
    let parse = move |line: Vec<u8>| {
        // A killed command can leave half a line. If that run failed, its history still counts.
        let mut run = parse_run(&file, &line).ok()?;
        // Coverage is required only of generated plans.
        run.marks.clear();
        Some(run)
    };
    let lines = log.into_iter().flat_map(|log| log.split(b'\n'));
    Ok(lines.filter_map(move |line| line.map(&parse).transpose()))
}

/// If `file` is the unedited copy of a plan beside a history, returns the run that stored it.
pub(crate) fn original_run(file: &Path) -> Option<StoredRunResult> {
    let history = Some(file.with_extension("jsonl")).filter(|it| it.is_file())?;
    let hash = Some(plan_hash(&plan::read(file).ok()?));
    let mut runs = results(file.parent()?).ok()?.map_while(Result::ok);
    runs.find(|it| it.history_name() == history.file_name() && it.plan_hash == hash)
}

/// Whether the plan of `run` is no longer the one in its file.
pub(crate) fn has_edited_source(run: &StoredRunResult) -> bool {
    // Reading a pipe, such as standard input, could block.
    let file = run
        .plan_file
        .as_ref()
        .map(Path::new)
        .filter(|it| it.is_file());
    let current = file.and_then(|file| plan::read(file).ok());
    current.map(|plan| plan_hash(&plan)) != run.plan_hash
}

pub(crate) fn read(directory: &Path) -> io::Result<LatestRuns> {
    // The plan hash of the latest run of each plan file, and of each history.
    let (mut current_plans, mut stored_plans) = (BTreeMap::new(), BTreeMap::new());
    let mut latest = BTreeMap::new();
    let mut replaced_elsewhere = BTreeSet::new();
    for run in results(directory)? {
        let run = run?;
        let history = run.history_name().map(ToOwned::to_owned);
        stored_plans.extend(history.map(|name| (name, run.plan_hash.clone())));
        let server = run.etcd.as_ref().map(|etcd| etcd.arguments.clone());
        let scenario = original_name(&run.scenario).to_owned();
        let source = (scenario.clone(), server.clone(), run.plan_file.clone());
        if !run.is_stored_copy || !current_plans.contains_key(&source) {
            current_plans.insert(source, run.plan_hash.clone());
        }
        let name = (
            scenario,
            run.bug.clone(),
            run.seed,
            run.variation.clone(),
            server,
        );
        let same_name: &mut Vec<StoredRunResult> = latest.entry((name, run.general)).or_default();
        // The replay of a stored plan says nothing about another version of its file.
        let is_other_version =
            |it: &StoredRunResult| it.plan_file == run.plan_file && it.plan_hash != run.plan_hash;
        if !(run.is_stored_copy && same_name.iter().any(is_other_version)) {
            let replaced = same_name.extract_if(.., |earlier| replaces(&run, earlier));
            let failures = replaced
                .filter(|it| it.verdict != VerdictKind::Ok && it.plan_file != run.plan_file);
            replaced_elsewhere
                .extend(failures.filter_map(|it| it.plan_file.zip(run.plan_file.clone())));
            same_name.push(run);
        }
    }
    // A pass says nothing about the edited plan. A failure counts until its seed has passed.
    let mut runs = Vec::new();
    for (((scenario, .., server), _), same_name) in latest {
        runs.extend(same_name.into_iter().filter(|run| {
            let source = (scenario.clone(), server.clone(), run.plan_file.clone());
            run.verdict != VerdictKind::Ok
                || is_generated(&run.scenario)
                || run.plan_hash == current_plans[&source]
        }));
    }
    let mut outdated = BTreeSet::from_iter(stored_plans.keys().cloned());
    for run in &mut runs {
        match run.history_name() {
            Some(name) if stored_plans[name] == run.plan_hash => _ = outdated.remove(name),
            // Another plan with this name has replaced the history.
            _ => run.history = None,
        }
    }
    Ok(LatestRuns {
        runs,
        outdated,
        replaced_elsewhere,
    })
}

/// Whether the result `later` replaces `earlier`, which has the same name. Plans in other files may have that name too,
/// but the same path in another checkout is the same file.
fn replaces(later: &StoredRunResult, earlier: &StoredRunResult) -> bool {
    let has_passed = later.verdict == VerdictKind::Ok || earlier.verdict == VerdictKind::Ok;
    let is_same_path = later.plan_path.is_some() && later.plan_path == earlier.plan_path;
    is_same_path
        || later.plan_file == earlier.plan_file
        || has_passed && later.plan_hash == earlier.plan_hash
}
