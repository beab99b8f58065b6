//! The session file beside the results of `fuzz`, or of a shard of `explore` or `matrix`. It says which seeds were requested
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
}

impl SessionRecord {
    /// Replaces the session file of `results` atomically. The caller must hold the lock on `results`.
    pub(crate) fn write(
        results: &Path,
        seeds: RangeInclusive<u64>,
        finished_runs: Option<usize>,
    ) -> io::Result<()> {
        let record = SessionRecord {
            seeds,
            commit: COMMIT.map(str::to_owned),
            finished_runs,
        };
        let [temporary, file] = ["tmp", EXTENSION].map(|it| results.with_extension(it));
        std::fs::write(&temporary, serde_json::to_vec(&record)?)
            .and_then(|()| std::fs::rename(&temporary, &file))
            .map_err(with_path(&file))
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
