//! The record by which `report` knows that a shard of `explore` or `matrix` has begun, and whether it has finished.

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

/// The path of a results file. The file stays empty, because the shard's runs are in the directory's log.
pub(super) struct ShardRecord(PathBuf);

impl ShardRecord {
    /// `search` names what the shards share. Returns `None` without a shard, and with a planted bug, which `report` ignores.
    pub(super) fn begin(
        search: &str,
        shard: Option<impl Display>,
        args: &ValidatedArgs,
        bug: Option<&str>,
    ) -> io::Result<Option<ShardRecord>> {
        let (Some(shard), None) = (shard, bug) else {
            return Ok(None);
        };
        let server = etcd::file_suffix(args.simulated_etcd().as_ref());
        let name = format!("{search}{server}-{shard}{RESULTS_SUFFIX}");
        let file = args.report.join(name);
        std::fs::write(&file, "").map_err(with_path(&file))?;
        SessionRecord::write(&file, ALL_RUNS, None)?;
        Ok(Some(ShardRecord(file)))
    }

    /// Records the end of the search, unless it is undecided.
    pub(super) fn finish(self, verdict: VerdictKind) -> io::Result<()> {
        let runs = (verdict != VerdictKind::Undecided).then_some(0);
        SessionRecord::write(&self.0, ALL_RUNS, runs)
    }
}
