//! Reads the results of a campaign, and groups its failures.

use super::session::SessionRecord;
use crate::cli::commands::CommandError;
use crate::cli::commands::batch_status::BatchStatus;
use crate::cli::results_file::{FuzzResultsFile, RESULTS_SUFFIX, StoredRunResult, deduplicate};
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
    pub(super) file_name: String,
    pub(super) runs: usize,
    pub(super) failures: usize,
    /// The lowest and the highest seed.
    pub(super) seeds: Option<(u64, u64)>,
    has_planted_bug: bool,
    session: Option<SessionRecord>,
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
    /// Reads all results files in `directory`.
    pub(crate) fn read(directory: &Path) -> io::Result<Campaign> {
        let (mut runs, mut shards) = (Vec::new(), Vec::new());
        for file in files_with_suffix(directory, RESULTS_SUFFIX)? {
            let shard = FuzzResultsFile::read(&file)?;
            let seeds = shard.iter().map(|run| run.seed);
            let session = SessionRecord::read(&file)?;
            if !shard.is_empty() || session.is_some() {
                shards.push(Shard {
                    file_name: file
                        .file_name()
                        .unwrap_or_default()
                        .to_string_lossy()
                        .into_owned(),
                    runs: shard.len(),
                    failures: shard
                        .iter()
                        .filter(|run| run.verdict != VerdictKind::Ok)
                        .count(),
                    seeds: seeds.clone().min().zip(seeds.max()),
                    has_planted_bug: shard.iter().any(|run| run.bug.is_some()),
                    session,
                });
            }
            runs.extend(shard);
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
        let mut series: BTreeMap<_, BTreeMap<u16, Option<&SessionRecord>>> = BTreeMap::new();
        for shard in self.shards.iter().filter(|shard| !shard.has_planted_bug) {
            let (name, session) = (
                shard.file_name.trim_end_matches(RESULTS_SUFFIX),
                shard.session.as_ref(),
            );
            if session.is_some_and(|it| it.finished_runs.is_none_or(|runs| shard.runs < runs)) {
                let reason = session.and_then(|it| it.undecided.as_deref());
                let reason = reason.unwrap_or("it is still running, or was interrupted or killed");
                gaps.push(format!("{name} is incomplete: {}", one_line(reason)));
            }
            if let Some((name, number, count)) = split_shard_name(name) {
                series
                    .entry((name, count))
                    .or_default()
                    .insert(number, session);
            }
        }
        for ((name, count), shards) in series {
            let requests = shards
                .values()
                .map(|session| session.map(|it| (*it.seeds.start(), *it.seeds.end(), &it.commit)));
            let requests = BTreeSet::from_iter(requests);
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
                (1..=count).filter(|it| u64::from(it - 1) <= span && !shards.contains_key(it));
            gaps.extend(
                missing.map(|number| format!("no results from {name}-{number}-of-{count}")),
            );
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
                let property = run.property.as_deref().unwrap_or_default();
                let bug = run
                    .bug
                    .as_ref()
                    .map(|bug| format!(" with the planted bug {bug}"));
                let name = format!(
                    "{} {property}{}",
                    run.verdict.word(),
                    bug.unwrap_or_default()
                );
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
        &self,
        group: &FailureGroup<'_>,
    ) -> Result<Option<StoredFailure>, CommandError> {
        for run in &group.runs {
            // Use only the file name, because the results may have been moved.
            let name = run.history.as_deref().and_then(Path::file_name);
            let file = name.map(|name| self.directory.join(name));
            if let Some(file) = file.filter(|file| file.is_file()) {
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

/// Returns the files in `directory` whose names end with `suffix`, sorted by name.
pub(crate) fn files_with_suffix(directory: &Path, suffix: &str) -> io::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in std::fs::read_dir(directory)? {
        let file = entry?.path();
        if file.to_string_lossy().ends_with(suffix) {
            files.push(file);
        }
    }
    files.sort();
    Ok(files)
}
