//! The record by which `report` knows that `explore` or `matrix` has begun, and whether it has reached a verdict.

use crate::cli::checked_args::ValidatedArgs;
use crate::cli::commands::campaign::SessionRecord;
use crate::cli::etcd;
use crate::cli::results_file::RESULTS_SUFFIX;
use gatehouse_check::file_error::with_path;
use gatehouse_judge::verdict::VerdictKind;
use std::fmt::Display;
use std::io;
use std::ops::RangeInclusive;
use std::path::PathBuf;

/// Any shard may have runs, so none may be missing.
const ALL_RUNS: RangeInclusive<u64> = 1..=u64::MAX;

pub(super) struct SearchRecord {
    /// Stays empty, because the search's runs are in the directory's log.
    results: PathBuf,
    is_shard: bool,
}

impl SearchRecord {
    /// `search` names what the shards share. Returns `None` with a planted bug, which `report` ignores.
    pub(super) fn begin(
        search: &str,
        shard: Option<impl Display>,
        args: &ValidatedArgs,
        bug: Option<&str>,
    ) -> io::Result<Option<SearchRecord>> {
        if bug.is_some() {
            return Ok(None);
        }
        let is_shard = shard.is_some();
        let shard = shard.map(|it| format!("-{it}")).unwrap_or_default();
        let server = etcd::file_suffix(args.simulated_etcd().as_ref());
        let name = format!("{search}{server}{shard}{RESULTS_SUFFIX}");
        let results = args.report.join(name);
        std::fs::write(&results, "").map_err(with_path(&results))?;
        SessionRecord::new(ALL_RUNS, None).write(&results)?;
        Ok(Some(SearchRecord { results, is_shard }))
    }

    /// Records the end of the search. The record of a decided search is needed only if it is a shard.
    pub(super) fn finish(self, verdict: VerdictKind, sentence: &str) -> io::Result<()> {
        match (verdict, self.is_shard) {
            (VerdictKind::Undecided, _) => {
                let mut record = SessionRecord::new(ALL_RUNS, None);
                record.undecided = Some(sentence.to_owned());
                record.write(&self.results)
            }
            (_, true) => SessionRecord::new(ALL_RUNS, Some(0)).write(&self.results),
            (_, false) => SessionRecord::remove_with(&self.results),
        }
    }
}
