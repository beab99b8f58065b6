//! Options that are shared between commands, in groups that each command can include separately.

use clap::ValueEnum;
use std::path::PathBuf;

/// All shared option groups. Some commands accept only a subset of them.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct CommonOptions {
    #[command(flatten)]
    pub(crate) server: SimulationOptions,
    #[command(flatten)]
    pub(crate) jobs: JobOptions,
    #[command(flatten)]
    pub(crate) kept: ReportOptions,
    #[command(flatten)]
    pub(crate) compared: DeterminismOptions,
    #[command(flatten)]
    pub(crate) output: OutputOptions,
}

/// Options that select a planted bug and the checks to apply.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct SimulationOptions {
    /// Enables a planted (deliberate) bug by name: SLUG for all of its variants, or SLUG/x for variant x only
    #[arg(long, value_name = "SLUG[/x]")]
    pub(crate) bug: Option<String>,
    /// Ignores the outcomes that a scenario's steps expect, and checks only the properties that apply to every run
    #[arg(long)]
    pub(crate) general: bool,
}

/// Option for the number of parallel runs.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct JobOptions {
    /// Number of runs to execute in parallel [default: number of processors]
    #[arg(long, value_name = "J", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) jobs: Option<u16>,
}

/// Options for the report directory and the log.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct ReportOptions {
    /// Directory for the histories of failing runs, and of each scenario's first run [default: reports/latest]
    #[arg(long, value_name = "DIR")]
    pub(crate) report: Option<PathBuf>,
    /// Logs to stderr with virtual timestamps: off, error, warn, info, debug, trace, or directives such as
    /// gatehouse=debug [default: RUST_LOG, else off]
    #[arg(long, value_name = "LEVEL")]
    pub(crate) log_level: Option<String>,
}

/// Hidden options for the determinism check. The `twice` command passes them to the two child processes whose runs it
/// compares.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct DeterminismOptions {
    /// Writes each run's event trace to a file next to its history file
    #[arg(long, hide = true)]
    pub(crate) keep_trace: bool,
    /// Executes the runs in reverse order
    #[arg(long, hide = true)]
    pub(crate) backwards: bool,
}

/// Option for the output format.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct OutputOptions {
    /// Format of the results on stdout: a table, or one JSON object per line
    #[arg(long, value_enum, default_value_t)]
    pub(crate) format: OutputFormat,
}

/// Format of the results on stdout.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub(crate) enum OutputFormat {
    /// Human-readable text.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}
