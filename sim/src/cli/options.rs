//! Options that are shared between commands, in groups that each command can include separately.

pub(crate) use gatehouse_check::options::{JepsenOptions, OutputFormat, OutputOptions};
use gatehouse_judge::record::RuleSet;
use std::path::PathBuf;

/// All command-line options that several commands share. The options are divided into groups, and some commands accept
/// only some of the groups.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct CommonOptions {
    #[command(flatten)]
    pub(crate) server: SimulationOptions,
    #[command(flatten)]
    pub(crate) etcd: EtcdOptions,
    #[command(flatten)]
    pub(crate) jobs: ParallelismOptions,
    #[command(flatten)]
    pub(crate) kept: ReportOptions,
    #[command(flatten)]
    pub(crate) compared: DeterminismCheckOptions,
    #[command(flatten)]
    pub(crate) output: OutputOptions,
}

/// Command-line options that select which planted bug is enabled, and which checks are applied to a run.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct SimulationOptions {
    /// Enables a planted (deliberate) bug. SLUG is the bug's name, and selects all variants of the bug. SLUG/x selects
    /// only variant x
    #[arg(long, value_name = "SLUG[/x]")]
    pub(crate) bug: Option<String>,
    /// Checks only the general correctness properties, which apply to every run. The expected outcomes that a scenario
    /// states for its own steps are not checked
    #[arg(long)]
    pub(crate) general: bool,
}

/// Command-line options that select etcd as the server.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct EtcdOptions {
    /// Simulates unmodified etcd instead of Gatehouse: a release such as 3.7.4, or a checkout. Needs Go
    #[arg(long, value_name = "VERSION|PATH", conflicts_with = "bug")]
    pub(crate) etcd: Option<String>,
    /// Starts the members with this release of etcd. The fault `restart` upgrades a member to the tested etcd
    #[arg(long, value_name = "VERSION", requires = "etcd")]
    pub(crate) upgrade_from: Option<String>,
    /// Passes a flag to every etcd member, as in --etcd-flag=--max-txn-ops=64; can be repeated
    ///
    /// Paths must be absolute. The simulator rejects --config-file, and the flags that set the members' names, addresses,
    /// directories, log output and auth tokens.
    #[arg(
        long,
        value_name = "FLAG",
        requires = "etcd",
        allow_hyphen_values = true
    )]
    pub(crate) etcd_flag: Vec<String>,
    /// Does not count the findings on etcd that begin with this signature, such as token/valid-rejected, as failures; can
    /// be repeated
    #[arg(long, value_name = "FINDING", requires = "etcd")]
    pub(crate) ignore: Vec<String>,
    /// Rules by which etcd is checked: etcd, or the stricter gatehouse [default: etcd]
    #[arg(long, value_name = "RULES", requires = "etcd")]
    pub(crate) rules: Option<RuleSet>,
}

/// Command-line options that compare two builds of etcd.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct BaselineOptions {
    /// Runs the same plans on this etcd too, and fails only for findings that it lacks
    ///
    /// The baseline is a release or a checkout. Its results are cached beside its build. Findings that only it had are
    /// listed as `disappeared`. Not with --resume.
    ///
    /// Without a new finding, the result is undecided in these cases:
    ///
    /// - A finding appears in fewer than 5 of 400 seeds on the tested build, and never on the baseline.
    ///
    /// - Both builds have runs without progress (cluster/stuck), whose causes may differ. A run does not count if the
    ///   baseline, with the same seed, finishes the plan's steps and then gets stuck too.
    ///
    /// - A run of the tested build is itself undecided.
    ///
    /// - A plan has a finding on the tested build, but the baseline cannot finish it, for example because it crashes.
    ///
    /// - With `run PLAN`, every run of the tested build left out the same step, fault or stall. A stall is left out if
    ///   its site no longer matches the tested code.
    ///
    /// With --format json, the last line has the `verdict`, and lists the findings under `new`, `shared`, `disappeared`
    /// and `untried` (not known to be new or old). `unreached` lists what `run PLAN` always left out.
    #[arg(long, value_name = "VERSION|PATH", requires = "etcd")]
    pub(crate) baseline: Option<String>,
    /// Continues the comparison after the first new finding
    #[arg(long, requires = "baseline")]
    pub(crate) all_findings: bool,
}

/// Command-line option that sets the number of simulation runs to execute in parallel.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct ParallelismOptions {
    /// Number of runs to execute in parallel [default: number of processors]
    #[arg(long, value_name = "J", value_parser = clap::value_parser!(u16).range(1..=1024))]
    pub(crate) jobs: Option<u16>,
}

/// Command-line options that set the report directory and the log level.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct ReportOptions {
    /// Directory in which histories are stored. A history is stored for every failing run, and for the first run of
    /// each scenario [default: reports/latest]
    #[arg(long, value_name = "DIR")]
    pub(crate) report: Option<PathBuf>,
    /// Level of the log on stderr: off, error, warn, info, debug, trace, or directives such as gatehouse=debug.
    /// Timestamps are in virtual time [default: RUST_LOG, else off]
    #[arg(long, value_name = "LEVEL")]
    pub(crate) log_level: Option<String>,
}

/// Command-line options that only the determinism check uses. They are hidden from the help text. The `twice` command
/// starts two child processes, passes these options to them, and compares their runs.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct DeterminismCheckOptions {
    /// Writes the event trace of each run to a file next to the run's history file
    #[arg(long, hide = true)]
    pub(crate) keep_trace: bool,
    /// Executes the runs in reverse order
    #[arg(long, hide = true)]
    pub(crate) backwards: bool,
    /// Ends this process when its parent ends
    #[arg(long, hide = true)]
    pub(crate) end_with_parent: bool,
}
