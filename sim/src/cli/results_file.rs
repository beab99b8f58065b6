//! The results file of a fuzz session (one invocation of `fuzz`), in the report directory. It has one JSON line per
//! run, in seed order, so that an interrupted session can be resumed.

use super::output::{RunSummary, stored_line};
use gatehouse_check::file_error::with_path;
use gatehouse_judge::coverage::RuleCoverage;
use gatehouse_judge::marks::{self, CoverageCounts};
use gatehouse_judge::record::{Event, History, HistoryEventKind, SimulatedEtcd};
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_sim::run::FinishedRun;
use serde::Deserialize;
use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, BufRead as _, BufReader, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

pub(crate) use gatehouse_check::check::RESULTS_SUFFIX;

/// The open file in which a `fuzz` command stores the result of each run. The file stays locked until the command ends,
/// so that two commands cannot interleave their lines.
pub(crate) struct FuzzResultsFile(File);

/// Result of an earlier run, as read from a results file or rebuilt from its history.
#[derive(Debug, Deserialize)]
pub(crate) struct StoredRunResult {
    pub(crate) scenario: String,
    pub(crate) seed: u64,
    #[serde(default)]
    pub(crate) bug: Option<String>,
    pub(crate) verdict: VerdictKind,
    pub(crate) property: Option<String>,
    pub(crate) sentence: String,
    /// Path of the run's history, if it was stored.
    pub(crate) history: Option<PathBuf>,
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
            sentence: verdict.sentence,

            history: file,
            ops: history.events.iter().filter(is_call).count() as u64,
            virtual_ms: history.events.last().map_or(0, |event| event.at_us / 1_000),
            wall_ms: 0,
            cpu_ms: 0,
            plan_hash: header.plan_hash.clone(),
            plan_file: None,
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

    /// Returns the file name of the history, which stays valid if the directory is moved.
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

impl FuzzResultsFile {
    /// Starts an empty results file. Existing results may have taken hours to produce, so they are first copied to a
    /// backup file. Returns the results file and the path of the backup, if one was made.
    ///
    /// # Errors
    /// Returns an error on an I/O failure, or if another `fuzz` process has locked the file.
    pub(crate) fn create(path: &Path) -> io::Result<(FuzzResultsFile, Option<PathBuf>)> {
        let mut file = open_locked(path)?;
        let backup = back_up(path, &mut file)?;
        file.set_len(0).map_err(with_path(path))?;
        file.rewind().map_err(with_path(path))?;
        Ok((FuzzResultsFile(file), backup))
    }

    /// Opens the results file for appending, creating it if necessary, and returns the runs in it. An incomplete last
    /// line is truncated.
    ///
    /// # Errors
    /// Returns an error on an I/O failure, if another `fuzz` process has locked the file, or if a line is not a valid
    /// run.
    pub(crate) fn resume(path: &Path) -> io::Result<(FuzzResultsFile, Vec<StoredRunResult>)> {
        let mut file = open_locked(path)?;
        let (runs, complete_len) = read(path, &file)?;
        file.set_len(complete_len)?;
        file.seek(SeekFrom::Start(complete_len))?;
        Ok((FuzzResultsFile(file), runs))
    }

    /// Reads the runs in a results file without modifying it.
    ///
    /// # Errors
    /// Returns an error on an I/O failure, or if a line is not a valid run.
    pub(crate) fn read(path: &Path) -> io::Result<Vec<StoredRunResult>> {
        Ok(read(path, &File::open(path)?)?.0)
    }

    /// Appends the result of a run to the file, as one line. The line is written with a single write call, so that a
    /// partly written line is unlikely.
    pub(crate) fn add(&mut self, run: &FinishedRun, history: Option<&Path>) -> io::Result<()> {
        self.0.write_all(&stored_line(run, history)?)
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

/// Opens or creates the file and takes an exclusive lock on it.
fn open_locked(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    let options = options.read(true).write(true).create(true).truncate(false);
    let file = options.open(path).map_err(with_path(path))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::Error(error)) => Err(with_path(path)(error)),
        Err(TryLockError::WouldBlock) => {
            let problem = io::Error::other("locked by another fuzz process");
            Err(with_path(path)(problem))
        }
    }
}

/// Copies the contents of `file` to a new, numbered backup file, and returns the path of the backup. Returns `None` if
/// `file` is empty.
///
/// The file is copied instead of renamed because this process holds a lock on it. After a rename, the lock would be on
/// the backup.
fn back_up(path: &Path, file: &mut File) -> io::Result<Option<PathBuf>> {
    if file.metadata().map_err(with_path(path))?.len() == 0 {
        return Ok(None);
    }
    let mut number = 1;
    loop {
        let backup = path.with_extension(format!("jsonl.{number}"));
        match File::create_new(&backup) {
            Ok(mut copy) => {
                io::copy(file, &mut copy).map_err(with_path(&backup))?;
                return Ok(Some(backup));
            }
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => number += 1,
            Err(error) => return Err(with_path(&backup)(error)),
        }
    }
}

/// Reads a results file. Returns the runs in it, and the file's length in bytes without any incomplete last line.
fn read(path: &Path, file: &File) -> io::Result<(Vec<StoredRunResult>, u64)> {
    let (mut runs, mut complete_len, mut number) = (Vec::new(), 0, 0);
    let mut lines = BufReader::new(file);
    let mut line = Vec::new();
    while lines.read_until(b'\n', &mut line)? > 0 && line.ends_with(b"\n") {
        number += 1;
        // Skip empty lines, which editing by hand can leave behind.
        if !line.trim_ascii().is_empty() {
            let run = serde_json::from_slice(&line).map_err(|error| {
                let message = format!("{}:{number}: {error}", path.display());
                io::Error::new(io::ErrorKind::InvalidData, message)
            })?;
            runs.push(run);
        }
        complete_len += line.len() as u64;
        line.clear();
    }
    Ok((runs, complete_len))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line(seed: u64, verdict: &str, more: &str) -> String {
        format!(
            "{{\"scenario\":\"s\",\"seed\":{seed},\"verdict\":\"{verdict}\",\"property\":null,\"sentence\":\"\",\
             \"calls\":[],\"explanation\":[],\"history\":null,\"ops\":1,\
             \"virtual_ms\":2,\"wall_ms\":3,\"marks\":{{}}{more}}}\n"
        )
    }

    #[test]
    fn resuming_truncates_an_incomplete_last_line_of_the_results_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("runs.jsonl");
        let line = |seed| line(seed, "ok", "");
        std::fs::write(&path, format!("{}\n{}{}", line(1), line(2), &line(3)[..20])).unwrap();
        let (mut file, runs) = FuzzResultsFile::resume(&path).unwrap();
        assert_eq!(runs.iter().map(|run| run.seed).collect::<Vec<_>>(), [1, 2]);
        file.0.write_all(line(3).as_bytes()).unwrap();
        drop(file);
        let (_, runs) = FuzzResultsFile::resume(&path).unwrap();
        assert_eq!(runs.len(), 3);
        std::fs::write(&path, "no run\n").unwrap();
        let error = FuzzResultsFile::resume(&path).err().unwrap();
        assert!(error.to_string().contains("runs.jsonl:1: "), "{error}");
    }

    #[test]
    fn results_file_cannot_be_opened_by_two_fuzz_commands_at_once() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("runs.jsonl");
        let first = FuzzResultsFile::create(&path).unwrap();
        let errors = [
            FuzzResultsFile::create(&path).err().unwrap(),
            FuzzResultsFile::resume(&path).err().unwrap(),
        ];
        for error in errors {
            let message = error.to_string();
            assert!(
                message.ends_with("runs.jsonl: locked by another fuzz process"),
                "{message}"
            );
        }
        drop(first);
        FuzzResultsFile::create(&path).unwrap();
    }

    #[test]
    fn fuzzing_without_resume_backs_up_an_existing_results_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("fuzz.runs.jsonl");
        for seed in 1..=2 {
            std::fs::write(&path, line(seed, "ok", "")).unwrap();
            let (_, backup) = FuzzResultsFile::create(&path).unwrap();
            let backup = backup.unwrap();
            assert_eq!(
                backup,
                directory.path().join(format!("fuzz.runs.jsonl.{seed}"))
            );
            assert_eq!(FuzzResultsFile::read(&backup).unwrap()[0].seed, seed);
            assert!(FuzzResultsFile::read(&path).unwrap().is_empty());
        }
        assert_eq!(FuzzResultsFile::create(&path).unwrap().1, None);
    }

    #[test]
    fn deduplicating_run_results_prefers_the_failing_duplicate() {
        let (old, new) = (",\"commit\":\"a\"", ",\"commit\":\"b\"");
        let lines = [
            line(2, "ok", new),
            line(1, "ok", new),
            line(2, "violation", new),
            line(2, "ok", old),
            line(1, "ok", new),
        ];
        let mut runs: Vec<StoredRunResult> = lines
            .iter()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect();
        deduplicate(&mut runs);
        let left: Vec<_> = runs.iter().map(|run| (run.seed, run.verdict)).collect();
        assert_eq!(
            left,
            [
                (1, VerdictKind::Ok),
                (2, VerdictKind::Ok),
                (2, VerdictKind::Violation)
            ]
        );
    }
}
