//! The one format of the results in a report directory. Each line is a JSON value: what a command was asked for, a run, a
//! schedule that has passed, or the command's end. So a file says what is missing from it, and a search can be resumed.
//!
//! Each search has a file of its own. The runs of plans that are not generated share the [run log](super::run_log).

use super::output::stored_line;
use super::stored_result::StoredRunResult;
use gatehouse_check::file_error::with_path;
use gatehouse_sim::explore::Schedule;
use gatehouse_sim::run::{COMMIT, FinishedRun};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::io::{self, BufRead as _, BufReader, Write as _};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

pub(crate) use gatehouse_check::check::RESULTS_SUFFIX;

/// A results file that is open for appending.
pub(crate) struct ResultsFile {
    pub(crate) path: PathBuf,
    file: File,
}

/// A line that is not a run.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SearchEvent {
    Asked(SearchRequest),
    /// A schedule of `explore`, and the number of delay points in its run.
    Passed(Schedule, u64),
    Ended(SearchEnd),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct SearchRequest {
    /// The seeds of all shards together.
    pub(crate) seeds: RangeInclusive<u64>,
    pub(crate) commit: Option<String>,
    #[serde(default)]
    pub(crate) has_planted_bug: bool,
    /// Identifies the plan and the server, if the file records schedules.
    #[serde(default)]
    pub(crate) plan: Option<String>,
}

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct SearchEnd {
    /// Number of runs in the file, if the command has reached its last one or its time limit.
    pub(crate) finished_runs: Option<usize>,
    /// The reason, if the command has ended undecided.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) undecided: Option<String>,
}

/// The contents of a results file.
#[derive(Default)]
pub(crate) struct Results {
    /// The last request. The run log has none.
    pub(crate) request: Option<SearchRequest>,
    pub(crate) runs: Vec<StoredRunResult>,
    pub(crate) passed: BTreeMap<Schedule, u64>,
    end: SearchEnd,
    /// Length of the file without an incomplete last line.
    complete_len: u64,
}

impl SearchRequest {
    pub(crate) fn new(seeds: RangeInclusive<u64>, has_planted_bug: bool) -> SearchRequest {
        SearchRequest {
            seeds,
            commit: COMMIT.map(str::to_owned),
            has_planted_bug,
            plan: None,
        }
    }
}

impl Results {
    /// Says why the file lacks something that was asked for.
    pub(crate) fn why_incomplete(&self) -> Option<&str> {
        self.request.as_ref()?;
        let is_finished = self
            .end
            .finished_runs
            .is_some_and(|it| it <= self.runs.len());
        let reason = self.end.undecided.as_deref();
        (!is_finished)
            .then(|| reason.unwrap_or("it is still running, or was interrupted or killed"))
    }
}

impl ResultsFile {
    /// Opens the file, or creates it. Other commands may append to it too.
    pub(crate) fn open(path: &Path) -> io::Result<ResultsFile> {
        let file = File::options()
            .read(true)
            .append(true)
            .create(true)
            .open(path);
        Ok(ResultsFile {
            path: path.to_owned(),
            file: file.map_err(with_path(path))?,
        })
    }

    /// Locks and empties the file. Existing results may have taken hours to produce, so they are first copied to a backup
    /// file, whose path is returned.
    ///
    /// # Errors
    /// Returns an error on an I/O failure, or if another process has locked the file.
    pub(crate) fn create(path: &Path) -> io::Result<(ResultsFile, Option<PathBuf>)> {
        let mut results = ResultsFile::open(path)?;
        results.lock()?;
        let backup = back_up(path, &mut results.file)?;
        results.truncate(0)?;
        Ok((results, backup))
    }

    /// Locks the file, and returns its contents. An incomplete last line is removed.
    ///
    /// # Errors
    /// Returns an error on an I/O failure, if another process has locked the file, or if a line is invalid.
    pub(crate) fn resume(path: &Path) -> io::Result<(ResultsFile, Results)> {
        let file = ResultsFile::open(path)?;
        file.lock()?;
        let results = ResultsFile::read(path)?;
        file.truncate(results.complete_len)?;
        Ok((file, results))
    }

    /// Reads a results file without modifying it.
    ///
    /// # Errors
    /// Returns an error on an I/O failure, or if a line is invalid.
    pub(crate) fn read(path: &Path) -> io::Result<Results> {
        let mut results = Results::default();
        let mut lines = BufReader::new(File::open(path).map_err(with_path(path))?);
        let mut line = Vec::new();
        let mut number = 0;
        while lines.read_until(b'\n', &mut line)? > 0 && line.ends_with(b"\n") {
            number += 1;
            match serde_json::from_slice(&line) {
                Ok(SearchEvent::Asked(request)) => {
                    (results.request, results.end) = (Some(request), SearchEnd::default());
                }
                Ok(SearchEvent::Passed(schedule, points)) => {
                    _ = results.passed.insert(schedule, points)
                }
                Ok(SearchEvent::Ended(end)) => results.end = end,
                // Editing by hand can leave empty lines behind.
                Err(_) if line.trim_ascii().is_empty() => {}
                Err(_) => results.runs.push(parse_run(path, &line).map_err(|error| {
                    let message = format!("{}:{number}: {error}", path.display());
                    io::Error::new(io::ErrorKind::InvalidData, message)
                })?),
            }
            results.complete_len += line.len() as u64;
            line.clear();
        }
        // Up to release 0.9, the request and the end were one value in a file beside the results.
        let session = path.with_extension("session");
        if results.request.is_none() && session.is_file() {
            let parse = |bytes: Vec<u8>| {
                Ok((
                    serde_json::from_slice(&bytes)?,
                    serde_json::from_slice(&bytes)?,
                ))
            };
            (results.request, results.end) = std::fs::read(&session)
                .and_then(parse)
                .map_err(with_path(&session))?;
        }
        Ok(results)
    }

    pub(crate) fn add(&mut self, run: &FinishedRun, history: Option<&Path>) -> io::Result<()> {
        self.write(&stored_line(run, history)?)
    }

    pub(crate) fn add_event(&mut self, event: &SearchEvent) -> io::Result<()> {
        self.write(format!("{}\n", serde_json::to_string(event)?).as_bytes())
    }

    pub(crate) fn truncate(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len).map_err(with_path(&self.path))
    }

    /// One write keeps the lines of parallel commands apart.
    fn write(&mut self, line: &[u8]) -> io::Result<()> {
        self.file.write_all(line).map_err(with_path(&self.path))
    }

    fn lock(&self) -> io::Result<()> {
        let error = match self.file.try_lock() {
            Ok(()) => return Ok(()),
            Err(TryLockError::Error(error)) => error,
            Err(TryLockError::WouldBlock) => io::Error::other("locked by another search"),
        };
        Err(with_path(&self.path)(error))
    }
}

/// Parses a run from a line of the results file at `path`.
pub(crate) fn parse_run(path: &Path, line: &[u8]) -> serde_json::Result<StoredRunResult> {
    let mut run: StoredRunResult = serde_json::from_slice(line)?;
    run.found_in(path.parent().unwrap_or(path));
    Ok(run)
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::stored_result::deduplicate;
    use gatehouse_judge::verdict::VerdictKind;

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
        let (mut file, runs) = ResultsFile::resume(&path).unwrap();
        assert_eq!(
            runs.runs.iter().map(|run| run.seed).collect::<Vec<_>>(),
            [1, 2]
        );
        file.file.write_all(line(3).as_bytes()).unwrap();
        drop(file);
        let (_, runs) = ResultsFile::resume(&path).unwrap();
        assert_eq!(runs.runs.len(), 3);
        std::fs::write(&path, "no run\n").unwrap();
        let error = ResultsFile::resume(&path).err().unwrap();
        assert!(error.to_string().contains("runs.jsonl:1: "), "{error}");
    }

    #[test]
    fn results_file_cannot_be_opened_by_two_fuzz_commands_at_once() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("runs.jsonl");
        let first = ResultsFile::create(&path).unwrap();
        let errors = [
            ResultsFile::create(&path).err().unwrap(),
            ResultsFile::resume(&path).err().unwrap(),
        ];
        for error in errors {
            let message = error.to_string();
            assert!(
                message.ends_with("runs.jsonl: locked by another search"),
                "{message}"
            );
        }
        drop(first);
        ResultsFile::create(&path).unwrap();
    }

    #[test]
    fn fuzzing_without_resume_backs_up_an_existing_results_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("fuzz.runs.jsonl");
        for seed in 1..=2 {
            std::fs::write(&path, line(seed, "ok", "")).unwrap();
            let (_, backup) = ResultsFile::create(&path).unwrap();
            let backup = backup.unwrap();
            assert_eq!(
                backup,
                directory.path().join(format!("fuzz.runs.jsonl.{seed}"))
            );
            assert_eq!(ResultsFile::read(&backup).unwrap().runs[0].seed, seed);
            assert!(ResultsFile::read(&path).unwrap().runs.is_empty());
        }
        assert_eq!(ResultsFile::create(&path).unwrap().1, None);
    }

    #[test]
    fn results_of_release_0_9_have_their_request_in_a_session_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("fuzz-auth.runs.jsonl");
        std::fs::write(&path, line(1, "ok", "")).unwrap();
        for (finished_runs, is_complete) in [("1", true), ("2", false), ("null", false)] {
            let session = format!(
                r#"{{"seeds":{{"start":1,"end":9}},"commit":"a54fc202","finished_runs":{finished_runs}}}"#
            );
            std::fs::write(directory.path().join("fuzz-auth.runs.session"), session).unwrap();
            let results = ResultsFile::read(&path).unwrap();
            assert_eq!(results.why_incomplete().is_none(), is_complete);
            assert_eq!(results.request.unwrap().seeds, 1..=9);
        }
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
