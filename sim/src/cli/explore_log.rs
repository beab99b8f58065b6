//! The file in which `explore` records each schedule that has passed, so that `--resume` can skip it.
//!
//! The first line identifies the search. Each further line is a JSON array of a schedule and its number of delay points.

use crate::cli::file_error::with_path;
use gatehouse_sim::explore::Schedule;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

/// The schedules of one search that have passed.
pub(crate) struct ExploreLog {
    path: PathBuf,
    file: File,
    /// The number of delay points of each schedule that an earlier command recorded.
    pub(crate) resumed: BTreeMap<Schedule, u64>,
}

impl ExploreLog {
    /// Opens the log at `path` for the search that `identity` describes. With `resume`, keeps the recorded schedules.
    ///
    /// # Errors
    /// Returns an error if the file cannot be used, or if it is to be resumed but belongs to another search.
    pub(crate) fn open(path: &Path, identity: &str, resume: bool) -> io::Result<ExploreLog> {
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
                "{}: cannot resume a search of another plan, commit or --general setting; omit --resume to start again",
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
        Ok(ExploreLog {
            path: path.to_owned(),
            file: file.map_err(with_path(path))?,
            resumed,
        })
    }

    /// Records that `schedule` has passed.
    ///
    /// # Errors
    /// Returns an error if the file cannot be written.
    pub(crate) fn add(&mut self, schedule: &Schedule, delay_points: u64) -> io::Result<()> {
        // The line break comes first, so that a line that was cut off does not damage the next one.
        let line = format!("\n{}", serde_json::json!([schedule, delay_points]));
        self.file
            .write_all(line.as_bytes())
            .map_err(with_path(&self.path))
    }
}
