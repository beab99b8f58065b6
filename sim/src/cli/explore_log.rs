//! The file in which `explore` records each schedule (combination of delays) that has passed, so that `--resume` can
//! skip it.
//!
//! The first line identifies the search. Each further line is a JSON array of a schedule and the number of delay points
//! in its run.

use gatehouse_check::file_error::with_path;
use gatehouse_sim::explore::Schedule;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

/// File in which the `explore` command records each schedule (combination of injected delays) whose run has passed, so
/// that `--resume` can skip it.
pub(crate) struct ExploreProgressFile {
    path: PathBuf,
    file: File,
    /// The schedules (combinations of delays) that passed in an earlier `explore` command, as read for `--resume`. Each
    /// maps to the number of opportunities for a delay in its run.
    pub(crate) resumed: BTreeMap<Schedule, u64>,
}

impl ExploreProgressFile {
    /// Opens the file at `path`, in which `explore` records its progress. `identity` is a line of text that identifies
    /// the search. If `resume` is true, the results in the file are loaded. Otherwise the file is overwritten.
    ///
    /// # Errors
    /// Returns an error on an I/O failure, or if `resume` is true and the file belongs to a different search.
    pub(crate) fn open(
        path: &Path,
        identity: &str,
        resume: bool,
    ) -> io::Result<ExploreProgressFile> {
        let text = match resume.then(|| std::fs::read_to_string(path)) {
            Some(Err(error)) if error.kind() != io::ErrorKind::NotFound => {
                return Err(with_path(path)(error));
            }
            Some(Ok(text)) => text,
            _ => String::new(),
        };
        let mut lines = text.lines();
        if lines.next().is_some_and(|first| first != identity) {
            return Err(io::Error::other(format!(
                "{}: cannot resume, because this file was written for a different plan, Git commit or --general \
                 setting; omit --resume to start again",
                path.display()
            )));
        }
        // A line that was cut off by a crash is skipped, and its schedule runs again.
        let resumed = lines
            .filter_map(|line| serde_json::from_str(line).ok())
            .collect();
        let file = match text.is_empty() {
            true => {
                File::create(path).and_then(|mut file| write!(file, "{identity}").map(|()| file))
            }
            false => File::options().append(true).open(path),
        };
        Ok(ExploreProgressFile {
            path: path.to_owned(),
            file: file.map_err(with_path(path))?,
            resumed,
        })
    }

    /// Appends a line to the progress file, to record that a run has passed. `schedule` lists the delays that were
    /// injected into the run. `delay_points` is the number of opportunities for a delay that the run had.
    pub(crate) fn add(&mut self, schedule: &Schedule, delay_points: u64) -> io::Result<()> {
        // The line break comes first, so that a line that was cut off does not damage the next one.
        let line = format!("\n{}", serde_json::json!([schedule, delay_points]));
        self.file
            .write_all(line.as_bytes())
            .map_err(with_path(&self.path))
    }
}
