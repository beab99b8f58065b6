//! Reads the results of a campaign, and groups its failures.

use crate::cli::commands::CommandError;
use crate::cli::commands::batch_status::BatchStatus;
use crate::cli::results_file::{RESULTS_SUFFIX, ResultsFile, SearchRequest};
use crate::cli::run_log;
use crate::cli::stored_result::{StoredRunResult, deduplicate};
use gatehouse_check::file_error::with_path;
use gatehouse_judge::abbreviate::one_line;
use gatehouse_judge::coverage::{CaseCounts, Rule, RuleCoverage};
use gatehouse_judge::history_file::load_history;
use gatehouse_judge::marks::CoverageCounts;
use gatehouse_judge::record::History;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_judge::{Diagnosis, Effort, judge};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};

pub(crate) struct Campaign {
    pub(super) directory: PathBuf,
    /// The runs, without duplicates.
    pub(crate) runs: Vec<StoredRunResult>,
    pub(super) shards: Vec<Shard>,
}

/// The totals of one results file.
pub(super) struct Shard {
    /// Its path below the directory of the campaign.
    pub(super) file: PathBuf,
    pub(super) runs: usize,
    pub(super) failures: usize,
    /// The lowest and the highest seed.
    pub(super) seeds: Option<(u64, u64)>,
    has_planted_bug: bool,
    request: Option<SearchRequest>,
    why_incomplete: Option<String>,
}

/// The runs that failed in the same way: with the same finding on etcd, or else the same property and planted bug.
pub(crate) struct FailureGroup<'c> {
    pub(crate) name: String,
    /// Signature of the finding on etcd.
    pub(super) finding: Option<&'c str>,
    pub(crate) runs: Vec<&'c StoredRunResult>,
}

/// A failed run whose history is still in the directory.
pub(crate) struct StoredFailure {
    pub(crate) file: PathBuf,
    pub(crate) history: History,
    pub(crate) checked: Diagnosis,
}

impl Campaign {
    /// Reads all results files in `directory` and below it.
    pub(crate) fn read(directory: &Path) -> io::Result<Campaign> {
        let (mut runs, mut shards) = (Vec::new(), Vec::new());
        let folders = result_folders(directory)?.into_iter();
        let files = folders.map(|folder| files_with_suffix(&folder, RESULTS_SUFFIX));
        for file in files.collect::<io::Result<Vec<_>>>()?.concat() {
            let results = ResultsFile::read(&file)?;
            let seeds = results.runs.iter().map(|run| run.seed);
            let failed = results
                .runs
                .iter()
                .filter(|it| it.verdict != VerdictKind::Ok);
            if !results.runs.is_empty() || results.request.is_some() {
                shards.push(Shard {
                    file: file.strip_prefix(directory).unwrap_or(&file).to_owned(),
                    runs: results.runs.len(),
                    failures: failed.count(),
                    seeds: seeds.clone().min().zip(seeds.max()),
                    has_planted_bug: results.runs.iter().any(|run| run.bug.is_some())
                        || results
                            .request
                            .as_ref()
                            .is_some_and(|it| it.has_planted_bug),
                    why_incomplete: results.why_incomplete().map(one_line),
                    request: results.request,
                });
            }
            runs.extend(results.runs);
        }
        // The same seeds may have been run both with and without sharding.
        deduplicate(&mut runs);
        Ok(Campaign {
            directory: directory.to_owned(),
            runs,
            shards,
        })
    }

    /// Returns the runs without a planted bug. Only these decide the verdict and the coverage.
    pub(crate) fn clean_runs(&self) -> impl Iterator<Item = &StoredRunResult> {
        self.runs.iter().filter(|run| run.bug.is_none())
    }

    pub(in crate::cli::commands) fn status(&self) -> BatchStatus {
        let mut status = BatchStatus::default();
        self.clean_runs().for_each(|run| status.add(&run.summary()));
        status
    }

    /// Returns the cases of each rule, or nothing if no run has counted them.
    pub(super) fn rules(&self) -> impl Iterator<Item = (Rule, CaseCounts)> {
        let mut sum = RuleCoverage::default();
        self.clean_runs().for_each(|run| sum.merge(&run.rules));
        // Only some of etcd's rules count their cases.
        let lists_unused = !sum.is_empty() && self.clean_runs().any(|run| run.etcd.is_none());
        let rules = Rule::ALL.iter().map(move |rule| (*rule, sum.of(*rule)));
        rules.filter(move |(_, cases)| lists_unused || *cases != CaseCounts::default())
    }

    /// Returns a sentence for each reason why the results without a planted bug are incomplete.
    pub(crate) fn gaps(&self) -> Vec<String> {
        let mut gaps = Vec::new();
        let mut series: BTreeMap<_, Vec<(u16, Option<&SearchRequest>)>> = BTreeMap::new();
        for shard in self.shards.iter().filter(|shard| !shard.has_planted_bug) {
            let name = shard.file.file_name().unwrap_or_default().to_string_lossy();
            let name = name.trim_end_matches(RESULTS_SUFFIX);
            if let Some(reason) = &shard.why_incomplete {
                let file = shard.file.display();
                gaps.push(format!(
                    "{name} is incomplete: {reason}. Repeat the command, with --resume if it has that option, or delete {file}"
                ));
            }
            if let Some((name, number, count)) = split_shard_name(name) {
                let shards = series.entry((name.to_owned(), count)).or_default();
                shards.push((number, shard.request.as_ref()));
            }
        }
        for ((name, count), shards) in series {
            let requests = shards.iter().map(|(_, request)| {
                request.map(|it| (*it.seeds.start(), *it.seeds.end(), &it.commit))
            });
            let requests = BTreeSet::from_iter(requests);
            let numbers = BTreeSet::from_iter(shards.iter().map(|(number, _)| *number));
            if requests.len() > 1 {
                gaps.push(format!(
                    "{name} is incomplete: its {count} shards are from different seeds or commits"
                ));
            }
            // A shard without seeds writes no results.
            let spans = requests
                .iter()
                .flatten()
                .map(|(first, last, _)| last.saturating_sub(*first));
            let span = spans.max().unwrap_or(u64::MAX);
            let missing =
                (1..=count).filter(|it| u64::from(it - 1) <= span && !numbers.contains(it));
            gaps.extend(missing.map(|number| {
                format!("no results from {name}-{number}-of-{count}; run --shard {number}/{count}")
            }));
        }
        gaps
    }

    /// Returns the number of runs that reached each coverage point.
    pub(crate) fn coverage(&self) -> CoverageCounts {
        let mut coverage: BTreeMap<&str, u64> = BTreeMap::new();
        for (name, count) in self
            .clean_runs()
            .flat_map(|run| run.summary().relevant_marks())
        {
            *coverage.entry(name).or_default() += u64::from(*count > 0);
        }
        coverage
            .into_iter()
            .map(|(name, runs)| (name.to_owned(), runs))
            .collect()
    }

    pub(crate) fn failure_groups(&self) -> Vec<FailureGroup<'_>> {
        let mut groups: BTreeMap<(String, Option<&str>), Vec<&StoredRunResult>> = BTreeMap::new();
        for run in &self.runs {
            for signature in &run.findings {
                groups
                    .entry((signature.clone(), Some(signature)))
                    .or_default()
                    .push(run);
            }
            if run.verdict != VerdictKind::Ok && run.findings.is_empty() {
                // One mistake can violate several properties, depending on the timing.
                let cause = match &run.reason {
                    Some(reason) => format!("({reason})"),
                    None => run.property.clone().unwrap_or_default(),
                };
                let bug = run
                    .bug
                    .as_ref()
                    .map(|bug| format!(" with the planted bug {bug}"));
                let name = format!("{} {cause}{}", run.verdict.word(), bug.unwrap_or_default());
                groups.entry((name, None)).or_default().push(run);
            }
        }
        let groups = groups.into_iter();
        groups
            .map(|((name, finding), runs)| FailureGroup {
                name,
                finding,
                runs,
            })
            .collect()
    }

    /// Loads the first run of `group` whose history is in the directory.
    pub(crate) fn first_stored(
        group: &FailureGroup<'_>,
    ) -> Result<Option<StoredFailure>, CommandError> {
        for run in &group.runs {
            if let Some(file) = run.history.clone().filter(|file| file.is_file()) {
                let history = load_history(&file)?;
                let mut checked = judge(&history, Effort::Full);
                // The run of an edited plan may have replaced the history.
                if run.findings.is_empty() && checked.verdict.kind != run.verdict {
                    continue;
                }
                if let Some(named) = checked
                    .findings
                    .iter()
                    .find(|it| it.signature == group.name)
                {
                    checked.verdict = named.clone();
                }
                return Ok(Some(StoredFailure {
                    file,
                    history,
                    checked,
                }));
            }
        }
        Ok(None)
    }
}

/// Splits `NAME-2-of-8` into its three parts.
fn split_shard_name(name: &str) -> Option<(&str, u16, u16)> {
    let (start, count) = name.rsplit_once("-of-")?;
    let (name, number) = start.rsplit_once('-')?;
    Some((name, number.parse().ok()?, count.parse().ok()?))
}

/// Returns the path at which a campaign keeps the minimised plan of a run, for one `finding` if the run is on etcd.
pub(crate) fn minimised_plan_path(
    directory: &Path,
    (scenario, seed): (&str, u64),
    finding: Option<&str>,
) -> PathBuf {
    let finding = finding
        .map(|signature| format!("-{signature}"))
        .unwrap_or_default();
    directory.join(format!("{scenario}-{seed}{finding}.min.toml").replace('/', "-"))
}

/// Returns `directory`, and the folders below it that have results. If it has results itself, a folder in which every run
/// has a planted bug is left out. That is where the nightly run keeps its canaries.
pub(crate) fn result_folders(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let has_search =
        |folder: &Path| files_with_suffix(folder, RESULTS_SUFFIX).map(|it| !it.is_empty());
    let has_own = has_search(directory)? || directory.join(run_log::FILE).is_file();
    let mut found = vec![directory.to_owned()];
    let mut pending = vec![directory.to_owned()];
    while let Some(parent) = pending.pop() {
        for entry in std::fs::read_dir(&parent).map_err(with_path(&parent))? {
            let entry = entry?;
            // Links are not followed, because they may form a cycle.
            if !entry.file_type()?.is_dir() {
                continue;
            }
            let folder = entry.path();
            let logged = run_log::read(&folder)?.runs;
            if has_search(&folder)? || logged.iter().any(|run| run.bug.is_none() || !has_own) {
                found.push(folder.clone());
            }
            pending.push(folder);
        }
    }
    found.sort();
    Ok(found)
}

/// Returns the files in `directory` whose names end with `suffix`, sorted by name.
pub(crate) fn files_with_suffix(directory: &Path, suffix: &str) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory).map_err(with_path(directory))? {
        let file = entry?.path();
        if file.to_string_lossy().ends_with(suffix) {
            files.push(file);
        }
    }
    files.sort();
    Ok(files)
}
