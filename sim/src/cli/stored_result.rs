//! The result of a run, as a results file or its history has it.

use super::output::RunSummary;
use gatehouse_judge::coverage::RuleCoverage;
use gatehouse_judge::marks::{self, CoverageCounts};
use gatehouse_judge::record::{Event, History, HistoryEventKind, SimulatedEtcd};
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use serde::Deserialize;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Result of an earlier run, as read from a results file or rebuilt from its history.
#[derive(Debug, Deserialize)]
pub(crate) struct StoredRunResult {
    pub(crate) scenario: String,
    pub(crate) seed: u64,
    #[serde(default)]
    pub(crate) bug: Option<String>,
    pub(crate) verdict: VerdictKind,
    pub(crate) property: Option<String>,
    #[serde(default)]
    pub(crate) reason: Option<String>,
    pub(crate) sentence: String,
    /// Path of the run's history, if it was stored.
    pub(crate) history: Option<PathBuf>,
    /// The folder in which the result was found.
    #[serde(skip)]
    pub(crate) folder: PathBuf,
    ops: u64,
    virtual_ms: u64,
    wall_ms: u64,
    /// It is 0 in the results of earlier releases.
    #[serde(default)]
    pub(crate) cpu_ms: u64,
    #[serde(default)]
    pub(crate) plan_hash: Option<String>,
    #[serde(default)]
    pub(crate) plan_file: Option<String>,
    /// The same file, from the top of its checkout.
    #[serde(default)]
    pub(crate) plan_path: Option<String>,
    #[serde(default)]
    pub(crate) is_stored_copy: bool,
    /// Whether the run had a planted bug and did not show it, even if it failed.
    #[serde(default)]
    pub(crate) missed_bug: bool,
    /// Whether the expectations of its steps were not checked.
    #[serde(default)]
    pub(crate) general: bool,
    pub(crate) marks: CoverageCounts,
    #[serde(default)]
    pub(crate) rules: RuleCoverage,
    /// The suffix of the run's name.
    #[serde(default)]
    pub(crate) variation: String,
    /// Commit of the build that executed the run.
    #[serde(default)]
    commit: Option<String>,
    #[serde(default)]
    pub(crate) etcd: Option<SimulatedEtcd>,
    /// Signatures of all failures of a run on etcd.
    #[serde(default)]
    pub(crate) findings: Vec<String>,
}

impl StoredRunResult {
    /// Builds the result of a run from its history. `file` is the path of the history file, and `verdict` comes from
    /// checking the history again.
    pub(crate) fn from_history(
        history: &History,
        verdict: Verdict,
        file: Option<PathBuf>,
    ) -> StoredRunResult {
        let header = &history.header;
        let is_call = |event: &&Event| matches!(event.what, HistoryEventKind::Invoke { .. });
        StoredRunResult {
            scenario: header.scenario.clone(),
            seed: header.seed,
            bug: header.bug.clone(),
            verdict: verdict.kind,
            property: verdict.property,
            reason: verdict.subjects.reason.map(|it| it.kind.name().to_owned()),
            sentence: verdict.sentence,
            folder: file
                .as_deref()
                .and_then(Path::parent)
                .map(Path::to_owned)
                .unwrap_or_default(),
            history: file,
            ops: history.events.iter().filter(is_call).count() as u64,
            virtual_ms: history.events.last().map_or(0, |event| event.at_us / 1_000),
            wall_ms: 0,
            cpu_ms: 0,
            plan_hash: header.plan_hash.clone(),
            plan_file: None,
            plan_path: None,
            is_stored_copy: false,
            missed_bug: false,
            general: header.general,
            marks: marks::count(history),
            rules: RuleCoverage::default(),
            variation: header.variation.clone(),
            commit: header.commit.clone(),
            etcd: header.etcd.clone(),
            findings: Vec::new(),
        }
    }

    /// Notes that the result was read from a file in `folder`. The folder may have been moved since, with its histories.
    pub(crate) fn found_in(&mut self, folder: &Path) {
        self.history = self.history_name().map(|name| folder.join(name));
        folder.clone_into(&mut self.folder);
    }

    /// Returns the file name of the history.
    pub(crate) fn history_name(&self) -> Option<&std::ffi::OsStr> {
        self.history.as_deref()?.file_name()
    }

    pub(crate) fn commit(&self) -> Option<&str> {
        self.commit.as_deref()
    }

    pub(crate) fn summary(&self) -> RunSummary<'_> {
        RunSummary {
            scenario: &self.scenario,
            bug: self.bug.as_deref(),
            verdict: self.verdict,
            property: self.property.as_deref(),
            ops: self.ops,
            virtual_time: Duration::from_millis(self.virtual_ms),
            wall_time: Duration::from_millis(self.wall_ms),
            marks: &self.marks,
        }
    }
}

/// Sorts `runs` and keeps one run for each combination of scenario, planted bug, seed, commit and etcd. If duplicates have
/// different verdicts, a failing one is kept.
pub(crate) fn deduplicate(runs: &mut Vec<StoredRunResult>) {
    fn name(run: &StoredRunResult) -> impl Ord {
        (&run.scenario, &run.bug, run.seed, &run.commit, &run.etcd)
    }
    let is_ok = |run: &StoredRunResult| run.verdict == VerdictKind::Ok;
    runs.sort_by(|one, other| (name(one), is_ok(one)).cmp(&(name(other), is_ok(other))));
    runs.dedup_by(|one, other| name(one) == name(other));
}
