//! What a fuzzing session has done so far, in the report directory: a JSON line for each run, in the order of the seeds, so
//! that a session that was broken off can go on.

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

/// The file, locked for as long as its session lasts: the lines of two would run into each other.
pub(crate) struct ResultsFile(File);

/// A run of before, as far as it matters to those that follow.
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
    /// Its history, where it was kept.
    pub(crate) history: Option<PathBuf>,
    ops: u64,
    virtual_ms: u64,
    wall_ms: u64,
    marks: Marks,
    /// What it was a run of.
    #[serde(default)]
    commit: Option<String>,
}

impl PastRun {
    /// The run of a history that was kept in `file`, judged again.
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

    /// What was said of it.
    pub(crate) fn verdict(&self) -> Verdict {
        Verdict {
            kind: self.verdict,
            property: self.property.clone(),
            sentence: self.sentence.clone(),
            calls: self.calls.clone(),
            explanation: self.explanation.clone(),
        }
    }

    /// What the program was built from that made it.
    pub(crate) fn commit(&self) -> Option<&str> {
        self.commit.as_deref()
    }

    /// What a table shows of it.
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
    /// An empty file. If there was one with results, they are kept under the name that comes second: they may have taken
    /// a night.
    ///
    /// # Errors
    /// The file system's, or another session that writes there.
    pub(crate) fn begin(path: &Path) -> io::Result<(ResultsFile, Option<PathBuf>)> {
        let mut file = locked(path)?;
        let older = set_aside(path, &mut file)?;
        file.set_len(0).map_err(at(path))?;
        file.rewind().map_err(at(path))?;
        Ok((ResultsFile(file), older))
    }

    /// The file that is there, to go on with, and the runs in it; a new one if there is none. A last line that was not
    /// written to its end is cut off.
    ///
    /// # Errors
    /// The file system's, another session that writes there, or a line that is no run.
    pub(crate) fn go_on(path: &Path) -> io::Result<(ResultsFile, Vec<PastRun>)> {
        let mut file = locked(path)?;
        let (runs, whole) = read(path, &file)?;
        file.set_len(whole)?;
        file.seek(SeekFrom::Start(whole))?;
        Ok((ResultsFile(file), runs))
    }

    /// The runs in a file, which stays as it is.
    ///
    /// # Errors
    /// The file system's, or a line that is no run.
    pub(crate) fn read(path: &Path) -> io::Result<Vec<PastRun>> {
        Ok(read(path, &File::open(path)?)?.0)
    }

    /// Adds a run, whole or not at all as far as one write can do that.
    ///
    /// # Errors
    /// The file system's.
    pub(crate) fn add(&mut self, run: &Run, history: Option<&Path>) -> io::Result<()> {
        let mut line = Vec::new();
        json_run(&mut line, run, history)?;
        self.0.write_all(&line)
    }
}

/// Leaves each run in once, whichever sessions made it: runs of one scenario, seed and commit are the same run. If they
/// are not, one that failed stays.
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

/// Opens or makes the file for this session alone.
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

/// Copies what is in the file to the next free name, if there is anything. The file itself must stay where it is, because
/// the lock is on it.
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

/// The runs in a file, and how many bytes their lines take.
fn read(path: &Path, file: &File) -> io::Result<(Vec<PastRun>, u64)> {
    let (mut runs, mut whole, mut number) = (Vec::new(), 0, 0);
    let mut lines = BufReader::new(file);
    let mut line = Vec::new();
    while lines.read_until(b'\n', &mut line)? > 0 && line.ends_with(b"\n") {
        number += 1;
        // Editors and people leave empty lines.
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
