//! The session file beside the results of `fuzz`, `explore` or `matrix`. It says which seeds were requested
//! and whether the command has finished. It is separate because every line of the results is a run.

use gatehouse_check::file_error::with_path;
use gatehouse_sim::run::COMMIT;
use serde::{Deserialize, Serialize};
use std::io;
use std::ops::RangeInclusive;
use std::path::Path;

const EXTENSION: &str = "session";

#[derive(Serialize, Deserialize)]
pub(crate) struct SessionRecord {
    /// The seeds of all shards together.
    pub(super) seeds: RangeInclusive<u64>,
    pub(super) commit: Option<String>,
    /// Number of runs with which the command reached its last seed or its time limit.
    pub(super) finished_runs: Option<usize>,
    /// The reason, if the command has ended undecided.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) undecided: Option<String>,
}

impl SessionRecord {
    pub(crate) fn new(seeds: RangeInclusive<u64>, finished_runs: Option<usize>) -> SessionRecord {
        SessionRecord {
            seeds,
            commit: COMMIT.map(str::to_owned),
            finished_runs,
            undecided: None,
        }
    }

    /// Replaces the session file of `results` atomically.
    pub(crate) fn write(&self, results: &Path) -> io::Result<()> {
        let temporary = results.with_extension(format!("{}.tmp", std::process::id()));
        let file = results.with_extension(EXTENSION);
        std::fs::write(&temporary, serde_json::to_vec(self)?)
            .and_then(|()| std::fs::rename(&temporary, &file))
            .map_err(with_path(&file))
    }

    /// Removes `results` and its session file. A parallel command may have done so already.
    pub(crate) fn remove_with(results: &Path) -> io::Result<()> {
        for file in [results, &results.with_extension(EXTENSION)] {
            match std::fs::remove_file(file) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                removed => removed.map_err(with_path(file))?,
            }
        }
        Ok(())
    }

    /// Returns `None` if `results` has no session file, as those of earlier releases.
    pub(super) fn read(results: &Path) -> io::Result<Option<SessionRecord>> {
        let file = results.with_extension(EXTENSION);
        match std::fs::read(&file) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read
                .and_then(|bytes| Ok(serde_json::from_slice(&bytes)?))
                .map_err(with_path(&file)),
        }
    }
}
