//! The record by which `report` knows that a shard of a search has begun, and whether it has finished.

use crate::cli::args::ExploreArgs;
use crate::cli::checked_args::ValidatedArgs;
use crate::cli::commands::CommandError;
use crate::cli::commands::campaign::SessionRecord;
use crate::cli::etcd;
use crate::cli::report_directory::{ReportDirectory, keep_plan};
use crate::cli::results_file::RESULTS_SUFFIX;
use gatehouse_check::file_error::with_path;
use gatehouse_judge::verdict::VerdictKind;
use gatehouse_sim::run::{RunSpec, run};
use std::io;
use std::ops::RangeInclusive;
use std::path::PathBuf;

/// Any shard may have delay points, so none may be missing.
const ALL_POINTS: RangeInclusive<u64> = 1..=u64::MAX;

/// The path of a results file. The file stays empty, because the shard's runs are in the directory's log.
pub(super) struct ShardRecord(PathBuf);

impl ShardRecord {
    /// Returns `None` without `--shard`, and with a planted bug, which `report` ignores.
    pub(super) fn begin(
        command: &ExploreArgs,
        args: &ValidatedArgs,
        spec: &RunSpec,
        bug: Option<&str>,
    ) -> io::Result<Option<ShardRecord>> {
        let (Some(shard), None) = (command.shard, bug) else {
            return Ok(None);
        };
        let (plan, seed, delays, crashes) =
            (&spec.plan.name, spec.seed, command.delays, command.crashes);
        let server = etcd::file_suffix(args.simulated_etcd().as_ref());
        let name =
            format!("explore-{plan}-{seed}-d{delays}-c{crashes}{server}-{shard}{RESULTS_SUFFIX}");
        let file = args.report.join(name);
        std::fs::write(&file, "").map_err(with_path(&file))?;
        SessionRecord::write(&file, ALL_POINTS, None)?;
        Ok(Some(ShardRecord(file)))
    }

    /// Records the end of the search, unless it is undecided. The run without delays stands for a search that has passed.
    pub(super) fn finish(
        self,
        verdict: VerdictKind,
        spec: &RunSpec,
        directory: &mut ReportDirectory,
    ) -> Result<(), CommandError> {
        if verdict == VerdictKind::Ok
            && let Some(history) =
                directory.store_if_needed(&run(&spec.plan, spec.seed, &spec.options))?
        {
            keep_plan(&history, &spec.plan)?;
        }
        let runs = (verdict != VerdictKind::Undecided).then_some(0);
        Ok(SessionRecord::write(&self.0, ALL_POINTS, runs)?)
    }
}
