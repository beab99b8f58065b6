//! The results file of `run`, `explore` or `matrix`. It says whether the command has reached a verdict. The runs themselves
//! are in the directory's run log.

use crate::cli::checked_args::ValidatedArgs;
use crate::cli::checkout_path::path_in_checkout;
use crate::cli::etcd;
use crate::cli::report_directory::bug_suffix;
use crate::cli::results_file::{
    RESULTS_SUFFIX, ResultsFile, SearchEnd, SearchEvent, SearchRequest,
};
use crate::cli::seed_args::SeedShard;
use gatehouse_check::file_error::with_path;
use gatehouse_sim::explore::Schedule;
use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;
use std::path::Path;
use xxhash_rust::xxh3::Xxh3;

/// Any shard may have runs, so none may be missing.
const ALL_RUNS: RangeInclusive<u64> = 1..=u64::MAX;

pub(super) struct SearchRecord {
    file: ResultsFile,
    /// Whether the file is of use after a verdict: to find a missing shard, or to resume the search with wider bounds.
    is_kept: bool,
    /// The schedules that had passed before the search was resumed, each with the number of delay points in its run.
    pub(super) passed: BTreeMap<Schedule, u64>,
}

impl SearchRecord {
    /// `search` names what the shards share. A search that can be resumed has a text that identifies its plan, and says
    /// whether to resume it now.
    pub(super) fn begin(
        search: &str,
        shard: Option<SeedShard>,
        args: &ValidatedArgs,
        bug: Option<&str>,
        resumable: Option<(String, bool)>,
    ) -> io::Result<SearchRecord> {
        let server = etcd::file_suffix(args.simulated_etcd().as_ref());
        let part = shard.map(|it| format!("-{it}")).unwrap_or_default();
        let name = format!("{search}{}{server}{part}{RESULTS_SUFFIX}", bug_suffix(bug));
        let path = args.report.join(name);
        let (plan, resumes) = resumable.unzip();
        let request = SearchRequest {
            plan,
            ..SearchRequest::new(ALL_RUNS, bug.is_some())
        };
        let (mut file, passed) = if resumes == Some(true) {
            let (file, earlier) = ResultsFile::resume(&path)?;
            if earlier.request.is_some_and(|it| it != request) {
                let problem = "cannot resume, because this file was written for a different plan or Git commit; omit \
                               --resume to start again";
                return Err(with_path(&path)(io::Error::other(problem)));
            }
            (file, earlier.passed)
        } else {
            let file = ResultsFile::open(&path)?;
            file.truncate(0)?;
            (file, BTreeMap::new())
        };
        file.add_event(&SearchEvent::Asked(request))?;
        Ok(SearchRecord {
            file,
            is_kept: shard.is_some() || resumes.is_some(),
            passed,
        })
    }

    pub(super) fn add_passed(&mut self, schedule: &Schedule, delay_points: u64) -> io::Result<()> {
        self.file
            .add_event(&SearchEvent::Passed(schedule.clone(), delay_points))
    }

    /// Records the end of the search, and the reason if it is `undecided`.
    pub(super) fn finish(mut self, undecided: Option<&String>) -> io::Result<()> {
        if undecided.is_some() || self.is_kept {
            return self.file.add_event(&SearchEvent::Ended(SearchEnd {
                finished_runs: undecided.is_none().then_some(0),
                undecided: undecided.cloned(),
            }));
        }
        match std::fs::remove_file(&self.file.path) {
            // A parallel command has done so already.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(with_path(&self.file.path)),
        }
    }
}

/// Returns `name` with a hash of the paths of `files`, which is the same in every checkout.
pub(super) fn hashed_name<'f>(name: &str, files: impl IntoIterator<Item = &'f Path>) -> String {
    let mut hasher = Xxh3::new();
    for file in files {
        hasher.update(path_in_checkout(file).as_os_str().as_encoded_bytes());
    }
    format!("{name}-{:08x}", hasher.digest() >> 32)
}
