//! The results file of a fuzz session, in the report directory. It has one JSON line per run, in seed order, so that an
//! interrupted session can be resumed.

use super::file_error::at;
use super::output::{Outline, json_run};
use gatehouse_judge::marks::{self, Marks};
use gatehouse_judge::record::{Event, History, What};
use gatehouse_judge::verdict::{Verdict, VerdictKind};
use gatehouse_sim::run::Run;
use serde::Deserialize;
use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, BufRead as _, BufReader, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Open results file of a fuzz session. It is locked for the whole session, so that two sessions cannot interleave
/// their lines.
pub(crate) struct ResultsFile(File);

/// Result of an earlier run, as read from a results file or rebuilt from its history.
#[derive(Debug, Deserialize)]
pub(crate) struct PastRun {
    pub(crate) scenario: String,
    pub(crate) seed: u64,
    #[serde(default)]
    bug: Option<String>,
    pub(crate) verdict: VerdictKind,
    property: Option<String>,
    sentence: String,
    calls: Vec<u64>,
    explanation: Vec<String>,
    /// Path of the run's history, if it was stored.
    pub(crate) history: Option<PathBuf>,
    ops: u64,
    virtual_ms: u64,
    wall_ms: u64,
    marks: Marks,
    /// Commit of the build that executed the run.
    #[serde(default)]
    commit: Option<String>,
}

impl PastRun {
    /// Builds the result from the history stored in `file` and its recomputed verdict `judged`.
    pub(crate) fn count(history: &History, judged: Verdict, file: PathBuf) -> PastRun {
        let header = &history.header;
        let is_call = |event: &&Event| matches!(event.what, What::Invoke { .. });
        PastRun {
            scenario: header.scenario.clone(),
            seed: header.seed,
            bug: header.bug.clone(),
            verdict: judged.kind,
            property: judged.property,
            sentence: judged.sentence,
            calls: judged.calls,
            explanation: judged.explanation,
            history: Some(file),
            ops: history.events.iter().filter(is_call).count() as u64,
            virtual_ms: history.events.last().map_or(0, |event| event.at_us / 1_000),
            wall_ms: 0,
            marks: marks::count(history),
            commit: header.commit.clone(),
        }
    }

    /// Returns the run's full verdict.
    pub(crate) fn verdict(&self) -> Verdict {
        Verdict {
            kind: self.verdict,
            property: self.property.clone(),
            sentence: self.sentence.clone(),
            calls: self.calls.clone(),
            explanation: self.explanation.clone(),
        }
    }

    /// Returns the commit of the build that executed the run.
    pub(crate) fn commit(&self) -> Option<&str> {
        self.commit.as_deref()
    }

    /// Returns the run's summary for the results table.
    pub(crate) fn outline(&self) -> Outline<'_> {
        Outline {
            scenario: &self.scenario,
            bug: self.bug.as_deref(),
            verdict: self.verdict,
            ops: self.ops,
            virtual_time: Duration::from_millis(self.virtual_ms),
            wall_time: Duration::from_millis(self.wall_ms),
            marks: &self.marks,
        }
    }
}

impl ResultsFile {
    /// Starts an empty results file. Existing results may have taken all night, so they are first copied to a backup,
    /// whose path is returned too.
    ///
    /// # Errors
    /// Returns an error on an I/O failure, or if another session has locked the file.
    pub(crate) fn begin(path: &Path) -> io::Result<(ResultsFile, Option<PathBuf>)> {
        let mut file = locked(path)?;
        let older = set_aside(path, &mut file)?;
        file.set_len(0).map_err(at(path))?;
        file.rewind().map_err(at(path))?;
        Ok((ResultsFile(file), older))
    }

    /// Opens the results file for appending, creating it if necessary, and returns the runs in it. An incomplete last
    /// line is truncated.
    ///
    /// # Errors
    /// Returns an error on an I/O failure, if another session has locked the file, or if a line is not a valid run.
    pub(crate) fn go_on(path: &Path) -> io::Result<(ResultsFile, Vec<PastRun>)> {
        let mut file = locked(path)?;
        let (runs, whole) = read(path, &file)?;
        file.set_len(whole)?;
        file.seek(SeekFrom::Start(whole))?;
        Ok((ResultsFile(file), runs))
    }

    /// Reads the runs in a results file without modifying it.
    ///
    /// # Errors
    /// Returns an error on an I/O failure, or if a line is not a valid run.
    pub(crate) fn read(path: &Path) -> io::Result<Vec<PastRun>> {
        Ok(read(path, &File::open(path)?)?.0)
    }

    /// Appends a run. The line is written in a single call, to make a partial line unlikely.
    ///
    /// # Errors
    /// Returns an error if the write fails.
    pub(crate) fn add(&mut self, run: &Run, history: Option<&Path>) -> io::Result<()> {
        let mut line = Vec::new();
        json_run(&mut line, run, history)?;
        self.0.write_all(&line)
    }
}

/// Sorts `runs` and removes duplicates, which have the same scenario, seed and commit. If the duplicates disagree, a
/// failing one is kept.
pub(crate) fn each_once(runs: &mut Vec<PastRun>) {
    let is_ok = |run: &PastRun| run.verdict == VerdictKind::Ok;
    runs.sort_by(|one, other| {
        let one = (&one.scenario, one.seed, &one.commit, is_ok(one));
        one.cmp(&(&other.scenario, other.seed, &other.commit, is_ok(other)))
    });
    runs.dedup_by(|one, other| {
        (&one.scenario, one.seed, &one.commit) == (&other.scenario, other.seed, &other.commit)
    });
}

/// Opens or creates the file and takes an exclusive lock on it.
fn locked(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    let options = options.read(true).write(true).create(true).truncate(false);
    let file = options.open(path).map_err(at(path))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(TryLockError::Error(error)) => Err(at(path)(error)),
        Err(TryLockError::WouldBlock) => {
            let problem = io::Error::other("another session writes its results there");
            Err(at(path)(problem))
        }
    }
}

/// Copies the file's contents, if any, to the next free numbered name and returns that path. The file cannot be renamed
/// instead, because it holds the lock.
fn set_aside(path: &Path, file: &mut File) -> io::Result<Option<PathBuf>> {
    if file.metadata().map_err(at(path))?.len() == 0 {
        return Ok(None);
    }
    let mut number = 1;
    loop {
        let older = path.with_extension(format!("jsonl.{number}"));
        match File::create_new(&older) {
            Ok(mut copy) => {
                io::copy(file, &mut copy).map_err(at(&older))?;
                return Ok(Some(older));
            }
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => number += 1,
            Err(error) => return Err(at(&older)(error)),
        }
    }
}

/// Returns the runs in a results file, and the length in bytes of its complete lines.
fn read(path: &Path, file: &File) -> io::Result<(Vec<PastRun>, u64)> {
    let (mut runs, mut whole, mut number) = (Vec::new(), 0, 0);
    let mut lines = BufReader::new(file);
    let mut line = Vec::new();
    while lines.read_until(b'\n', &mut line)? > 0 && line.ends_with(b"\n") {
        number += 1;
        // Skip empty lines, which editing by hand can leave behind.
        if !line.trim_ascii().is_empty() {
            let run = serde_json::from_slice(&line).map_err(|error| {
                let place = format!("{}:{number}: {error}", path.display());
                io::Error::new(io::ErrorKind::InvalidData, place)
            })?;
            runs.push(run);
        }
        whole += line.len() as u64;
        line.clear();
    }
    Ok((runs, whole))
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
    fn a_session_goes_on_after_its_last_whole_line() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("runs.jsonl");
        let line = |seed| line(seed, "ok", "");
        std::fs::write(&path, format!("{}\n{}{}", line(1), line(2), &line(3)[..20])).unwrap();
        let (mut file, runs) = ResultsFile::go_on(&path).unwrap();
        assert_eq!(runs.iter().map(|run| run.seed).collect::<Vec<_>>(), [1, 2]);
        file.0.write_all(line(3).as_bytes()).unwrap();
        drop(file);
        let (_, runs) = ResultsFile::go_on(&path).unwrap();
        assert_eq!(runs.len(), 3);
        std::fs::write(&path, "no run\n").unwrap();
        let error = ResultsFile::go_on(&path).err().unwrap();
        assert!(error.to_string().contains("runs.jsonl:1: "), "{error}");
    }

    #[test]
    fn two_sessions_do_not_write_to_one_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("runs.jsonl");
        let first = ResultsFile::begin(&path).unwrap();
        let refused = [
            ResultsFile::begin(&path).err().unwrap(),
            ResultsFile::go_on(&path).err().unwrap(),
        ];
        for error in refused {
            let said = error.to_string();
            assert!(
                said.ends_with("runs.jsonl: another session writes its results there"),
                "{said}"
            );
        }
        drop(first);
        ResultsFile::begin(&path).unwrap();
    }

    #[test]
    fn a_new_session_keeps_the_results_of_earlier_ones() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("fuzz.runs.jsonl");
        for seed in 1..=2 {
            std::fs::write(&path, line(seed, "ok", "")).unwrap();
            let (_, older) = ResultsFile::begin(&path).unwrap();
            let older = older.unwrap();
            assert_eq!(
                older,
                directory.path().join(format!("fuzz.runs.jsonl.{seed}"))
            );
            assert_eq!(ResultsFile::read(&older).unwrap()[0].seed, seed);
            assert!(ResultsFile::read(&path).unwrap().is_empty());
        }
        assert_eq!(ResultsFile::begin(&path).unwrap().1, None);
    }

    #[test]
    fn a_run_that_two_sessions_made_counts_once() {
        let (old, new) = (",\"commit\":\"a\"", ",\"commit\":\"b\"");
        let lines = [
            line(2, "ok", new),
            line(1, "ok", new),
            line(2, "violation", new),
            line(2, "ok", old),
            line(1, "ok", new),
        ];
        let mut runs: Vec<PastRun> = lines
            .iter()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect();
        each_once(&mut runs);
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
