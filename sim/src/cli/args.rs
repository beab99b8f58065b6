//! Clap definition of the command line. [`crate::cli::checked_args`] holds the validated settings.

use crate::cli::options::{
    BaselineOptions, CommonOptions, DeterminismCheckOptions, EtcdOptions, JepsenOptions,
    OutputOptions, ParallelismOptions, ReportOptions, SimulationOptions,
};
use crate::cli::seed_args::{SeedArgs, SeedShard, parse_shard};
use clap::{Parser, Subcommand};
use gatehouse_check::duration::parse_duration;
use gatehouse_sim::fuzz::FuzzProfile;
use gatehouse_sim::run_name::SimulationRunId;
use std::path::PathBuf;
use std::time::Duration;

/// Summary of the exit codes, shown at the end of the help text.
const EXIT_CODES: &str = "Exit codes: 0 every run ok (with --bug: bug found); 1 safety violation (with --bug: bug not found); \
                          2 wrong usage, bad input or failed output; 3 no progress; 4 nondeterminism; 5 undecided; \
                          125 a checkout of etcd does not compile, or a run on it is undecided";

/// Runs the complete Gatehouse server in a deterministic simulation and checks every auth decision.
///
/// Without a command, it runs every scenario on the seeds that the scenario's file lists.
#[derive(Debug, Parser)]
#[command(name = "gatehouse-sim", version = env!("GATEHOUSE_VERSION"), max_term_width = 80, after_help = EXIT_CODES, args_conflicts_with_subcommands = true)]
pub(crate) struct SimulatorArgs {
    /// Options that apply when no command is given.
    #[command(flatten)]
    options: CommonOptions,
    #[command(subcommand)]
    pub(crate) command: Option<SimulatorCommand>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum SimulatorCommand {
    /// Runs scenarios on the seeds that their files list, or on the given seeds
    ///
    /// A plan that sets the field `bug` counts as run with --bug. With several plans, the exit code is 0 only if every
    /// planted bug was found, and the plans without one were ok.
    Run {
        /// Scenario files, or names of scenarios or runs [default: all scenarios]
        files: Vec<PathBuf>,
        /// Runs every scenario
        #[arg(long, conflicts_with = "files")]
        all: bool,
        #[command(flatten)]
        seeds: SeedArgs,
        #[command(flatten)]
        options: CommonOptions,
        #[command(flatten)]
        baseline: BaselineOptions,
    },
    /// Searches for failures with random test plans, one per seed; Ctrl-C stops it and keeps the results
    ///
    /// Without --bug, it shrinks the first three failing plans for each violated property, or on etcd the first for
    /// each signature.
    Fuzz(FuzzArgs),
    /// Runs every call against every change of access, in every state of a member; Ctrl-C stops it and keeps the results
    Matrix(MatrixArgs),
    /// Repeats one run exactly; --verbose also prints its debug log and the proof of a failure
    Replay {
        #[command(flatten)]
        what: PlanSelectionArgs,
        /// Logs the run at debug level, and prints the proof of a failure
        #[arg(long)]
        verbose: bool,
        /// Prints each member's role, log position, users and tokens at this virtual time, such as 2.5s or 2500ms
        #[arg(long, value_name = "TIME", value_parser = parse_virtual_time, conflicts_with = "etcd")]
        until: Option<Duration>,
        #[command(flatten)]
        server: SimulationOptions,
        #[command(flatten)]
        etcd: EtcdOptions,
        #[command(flatten)]
        kept: ReportOptions,
        #[command(flatten)]
        output: OutputOptions,
    },
    /// Minimises a failing test plan. Saves the result in scenarios/found, or with --bug or --etcd in the report directory
    ///
    /// Without a folder ./scenarios, the result also goes to the report directory. The exit code is 0 if the plan was
    /// minimised, and 2 if the run does not fail.
    Shrink {
        #[command(flatten)]
        what: PlanSelectionArgs,
        /// Time limit for shrinking, in minutes [default: 1]
        #[arg(long, value_name = "M", value_parser = parse_minutes)]
        minutes: Option<Duration>,
        #[command(flatten)]
        server: SimulationOptions,
        #[command(flatten)]
        etcd: EtcdOptions,
        #[command(flatten)]
        jobs: ParallelismOptions,
        #[command(flatten)]
        kept: ReportOptions,
        #[command(flatten)]
        output: OutputOptions,
    },
    /// Explains a failing run: finds the event at which the failure became inevitable, and how often the plan fails
    ///
    /// For a run with an order, it says in which orders the race fails. The exit code is 0 if the run was explained, and 2 if it does not fail.
    Why {
        #[command(flatten)]
        what: PlanSelectionArgs,
        #[command(flatten)]
        options: CommonOptions,
    },
    /// Tries every order of two racing calls, and every way to delay a few messages and steps; Ctrl-C stops it and keeps the results
    Explore(ExploreArgs),
    /// Checks determinism: runs every seed in two processes and compares the hashes of their event traces
    ///
    /// The exit code is 0 if both runs agree, whatever their verdict.
    Twice {
        /// Scenario files, or names of scenarios or runs [default: all scenarios]
        files: Vec<PathBuf>,
        /// Runs every scenario
        #[arg(long, conflicts_with = "files")]
        all: bool,
        #[command(flatten)]
        seeds: SeedArgs,
        #[arg(long, value_name = "P", help = profile_help("Runs generated plans of this profile instead of scenarios"), value_parser = parse_profile, conflicts_with_all = ["files", "all"], requires = "seeds_given")]
        profile: Option<FuzzProfile>,
        #[command(flatten)]
        server: SimulationOptions,
        #[command(flatten)]
        etcd: EtcdOptions,
        #[command(flatten)]
        output: OutputOptions,
    },
    /// Enables each planted (deliberate) bug in turn. Reports which correctness property detected the bug, and how
    /// quickly
    Bugs(BugsCommandArgs),
    /// Writes an HTML report for a history file. If given a directory of results from `run` or `fuzz`, summarises them
    /// instead
    ///
    /// For a single history, the exit code is 0 even if the run failed. For a directory, it ignores runs with a planted
    /// bug. A failure counts until that plan passes with that seed, or until you delete its history. An edited plan
    /// counts as the same if it keeps its `name` and the path of its file in the checkout.
    Report {
        /// History file, or directory of results
        run: PathBuf,
        #[command(flatten)]
        jepsen: JepsenOptions,
        #[command(flatten)]
        output: OutputOptions,
    },
    /// Lists the scenarios
    Scenarios {
        /// Writes each scenario to a file in this directory, instead of listing the scenarios. Note that the `run`
        /// command looks for scenario files in a directory named "scenarios"
        #[arg(long, value_name = "DIR")]
        export: Option<PathBuf>,
        #[command(flatten)]
        output: OutputOptions,
    },
    /// Lists the signatures of findings on etcd and on real clusters, with their meanings
    Signatures {
        /// Explains only this signature, or those that begin with it, such as token [default: all signatures]
        signature: Option<String>,
        #[command(flatten)]
        output: OutputOptions,
    },
    /// Checks stored histories, recorded by this simulator or by Jepsen
    Check {
        /// History files, or directories that contain them
        #[arg(required = true, value_name = "HISTORY")]
        histories: Vec<PathBuf>,
        #[command(flatten)]
        jepsen: JepsenOptions,
        #[command(flatten)]
        output: OutputOptions,
    },
    /// Runs generated plans for `cargo mutate`
    #[command(hide = true)]
    MutantWorker,
}

/// Arguments of the `fuzz` command.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct FuzzArgs {
    #[command(flatten)]
    pub(crate) seeds: SeedArgs,
    /// Stops after M minutes. If --seeds is not given, fuzzing starts at seed 1
    #[arg(long, value_name = "M", value_parser = parse_minutes)]
    pub(crate) minutes: Option<Duration>,
    /// Resumes the interrupted fuzz command whose results are in the report directory
    #[arg(long, conflicts_with = "baseline")]
    pub(crate) resume: bool,
    /// Turns off the minimising of failing plans. Without this flag, the first few failing plans for each violated
    /// property are minimised and saved in scenarios/found, or with --etcd in the report directory
    #[arg(long)]
    pub(crate) no_shrink: bool,
    #[arg(long, value_name = "P", help = profile_help("Profile of the generated plans"), value_parser = parse_profile, default_value = "default")]
    pub(crate) profile: FuzzProfile,
    /// Splits the seeds into N equal shards and runs shard I
    #[arg(long, value_name = "I/N", value_parser = parse_shard)]
    pub(crate) shard: Option<SeedShard>,
    #[command(flatten)]
    options: CommonOptions,
    #[command(flatten)]
    baseline: BaselineOptions,
}

/// Arguments of the `matrix` command.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct MatrixArgs {
    /// Runs the cells of the whole matrix that have these values, such as put lagging cut-off. Of several values of one axis,
    /// a cell needs one [default: the slice of about 300 cells]
    #[arg(value_name = "VALUE")]
    pub(crate) filter: Vec<String>,
    /// Runs the whole matrix
    #[arg(long)]
    pub(crate) all: bool,
    /// Prints the names of the cells instead of running them
    #[arg(long)]
    pub(crate) list: bool,
    /// Seed of every run
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(crate) seed: u64,
    /// Splits the cells into N equal shards and runs shard I
    #[arg(long, value_name = "I/N", value_parser = parse_shard)]
    pub(crate) shard: Option<SeedShard>,
    #[command(flatten)]
    server: SimulationOptions,
    #[command(flatten)]
    etcd: EtcdOptions,
    #[command(flatten)]
    jobs: ParallelismOptions,
    #[command(flatten)]
    kept: ReportOptions,
    #[command(flatten)]
    output: OutputOptions,
}

/// Arguments of the `explore` command.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ExploreArgs {
    #[command(flatten)]
    pub(crate) what: PlanSelectionArgs,
    /// Largest number of delays in one run. If N messages and server steps can be delayed, the search takes about
    /// N^D / D! runs. 0 tries only the orders of the two steps in [race], and crashes
    #[arg(long, value_name = "D", default_value_t = 1, value_parser = clap::value_parser!(u8).range(0..=4))]
    pub(crate) delays: u8,
    /// With 1, also tries a power cut and restart of each member at each point, alone and with the delays
    #[arg(long, value_name = "C", default_value_t = 0, value_parser = clap::value_parser!(u8).range(0..=1))]
    pub(crate) crashes: u8,
    /// Splits the combinations of delays into N shards by their first delay, and runs shard I. Shard 1 also runs the
    /// orders
    #[arg(long, value_name = "I/N", value_parser = parse_shard)]
    pub(crate) shard: Option<SeedShard>,
    /// Skips the combinations of delays that an earlier search has recorded in the report directory, even if that
    /// search had a lower --delays
    #[arg(long)]
    pub(crate) resume: bool,
    #[command(flatten)]
    options: CommonOptions,
}

/// Arguments of the `bugs` command.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct BugsCommandArgs {
    /// Names of the planted bugs to search for [default: all planted bugs]
    pub(crate) slugs: Vec<String>,
    /// Prints one line for each planted bug instead of searching
    #[arg(long, conflicts_with = "random")]
    pub(crate) list: bool,
    /// Searches with generated plans instead of scenarios [default seeds: 1..10000]
    #[arg(long)]
    pub(crate) random: bool,
    /// Searches the slice of the matrix, as for a bug without a scenario
    #[arg(long, conflicts_with = "random")]
    pub(crate) matrix: bool,
    #[command(flatten)]
    pub(crate) seeds: SeedArgs,
    /// Minimises each plan that detects a bug, and reports how many calls the minimised plan has
    #[arg(long, requires = "random")]
    pub(crate) shrink: bool,
    /// Time limit for the search for each bug, in minutes; requires --random
    #[arg(long, value_name = "M", value_parser = parse_minutes, requires = "random")]
    pub(crate) minutes: Option<Duration>,
    #[command(flatten)]
    server: SimulationOptions,
    #[command(flatten)]
    jobs: ParallelismOptions,
    #[command(flatten)]
    output: OutputOptions,
}

/// Command-line arguments that select one test plan and the seed to run it with.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct PlanSelectionArgs {
    /// Plan to run: a plan file, a scenario's name, a stored history (.jsonl), a run's name such as token-lag:1 or
    /// disk:17, or a seed. A seed selects a generated plan of the profile default
    ///
    /// A history contains its plan, unless it is from release 0.9 or earlier. The run gets the history's options,
    /// including its order and its planted bug. Options with paths or free text are only printed, for you to review and pass. The
    /// exit code is that of the new run.
    #[arg(value_name = "SEED|PLAN.toml")]
    pub(crate) what: String,
    /// Seed with which to run a plan file [default: the first seed that the file lists]
    ///
    /// Here and after the colon in a run's name, a seed can have these forms:
    ///
    /// 1=skCRcAar is seed 1, with the steps of [race] held to that order.
    ///
    /// 1+7 is seed 1, delayed at the seventh delay point.
    ///
    /// 1+7@12n2 is like 1+7, and member n2 also loses power at delay point 12.
    ///
    /// 1%5 is seed 1, preempted at the fifth read of shared state.
    ///
    /// 1/120:3 follows seed 1 for 120 events, and then branches with seed 3. Branches nest, as in 1/120:3/200:1, and
    /// 1/62:3+7 follows 1+7 for 62 events.
    #[arg(long, value_name = "N")]
    pub(crate) seed: Option<SimulationRunId>,
}

impl SimulatorArgs {
    /// Returns the options for a baseline, if the command accepts them.
    pub(crate) fn baseline(&self) -> Option<&BaselineOptions> {
        match self.command.as_ref()? {
            SimulatorCommand::Run { baseline, .. }
            | SimulatorCommand::Fuzz(FuzzArgs { baseline, .. }) => Some(baseline),
            _ => None,
        }
    }

    /// Returns the values of the options that several commands share. If the command on the command line does not
    /// accept one of these options, that option has its default value.
    pub(crate) fn options(&self) -> CommonOptions {
        let (server, jobs, kept, output) = match &self.command {
            None | Some(SimulatorCommand::MutantWorker) => return self.options.clone(),
            Some(
                SimulatorCommand::Run { options, .. }
                | SimulatorCommand::Why { options, .. }
                | SimulatorCommand::Explore(ExploreArgs { options, .. })
                | SimulatorCommand::Fuzz(FuzzArgs { options, .. }),
            ) => {
                return options.clone();
            }
            Some(SimulatorCommand::Replay {
                server,
                kept,
                output,
                ..
            }) => (Some(server), None, Some(kept), output),
            Some(
                SimulatorCommand::Shrink {
                    server,
                    jobs,
                    kept,
                    output,
                    ..
                }
                | SimulatorCommand::Matrix(MatrixArgs {
                    server,
                    jobs,
                    kept,
                    output,
                    ..
                }),
            ) => (Some(server), Some(jobs), Some(kept), output),
            Some(SimulatorCommand::Twice { server, output, .. }) => {
                (Some(server), None, None, output)
            }
            Some(SimulatorCommand::Bugs(BugsCommandArgs {
                server,
                jobs,
                output,
                ..
            })) => (Some(server), Some(jobs), None, output),
            Some(
                SimulatorCommand::Check { output, .. }
                | SimulatorCommand::Report { output, .. }
                | SimulatorCommand::Scenarios { output, .. }
                | SimulatorCommand::Signatures { output, .. },
            ) => (None, None, None, output),
        };
        let etcd = match &self.command {
            Some(
                SimulatorCommand::Replay { etcd, .. }
                | SimulatorCommand::Shrink { etcd, .. }
                | SimulatorCommand::Matrix(MatrixArgs { etcd, .. })
                | SimulatorCommand::Twice { etcd, .. },
            ) => etcd.clone(),
            _ => EtcdOptions::default(),
        };
        CommonOptions {
            etcd,
            server: server.cloned().unwrap_or_default(),
            jobs: jobs.cloned().unwrap_or_default(),
            kept: kept.cloned().unwrap_or_default(),
            compared: DeterminismCheckOptions::default(),
            output: output.clone(),
        }
    }
}

/// Returns help text that consists of `description` and the names of all fuzzing profiles.
fn profile_help(description: &str) -> String {
    format!("{description}: {}", profile_names())
}

fn profile_names() -> String {
    FuzzProfile::ALL.map(FuzzProfile::name).join(", ")
}

fn parse_profile(name: &str) -> Result<FuzzProfile, String> {
    let names = profile_names();
    FuzzProfile::named(name).ok_or_else(|| format!("unknown profile; expected one of {names}"))
}

/// Maximum value of `--minutes`, about ten weeks.
const MINUTES_MAX: f64 = 100_000.0;

fn parse_minutes(text: &str) -> Result<Duration, String> {
    let minutes: f64 = text.parse().map_err(|error| format!("{error}"))?;
    if !(0.0..=MINUTES_MAX).contains(&minutes) {
        return Err(format!(
            "expected 0 to {MINUTES_MAX} minutes, got {minutes}"
        ));
    }
    Ok(Duration::from_secs_f64(minutes * 60.0))
}

fn parse_virtual_time(text: &str) -> Result<Duration, &'static str> {
    // Histories truncate times to microseconds, so the time includes the whole of its last microsecond.
    Ok(parse_duration(text)?.saturating_add(Duration::from_nanos(999)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory as _;
    use clap::error::ErrorKind;
    use std::collections::BTreeSet;

    #[test]
    fn clap_definition_is_valid() {
        SimulatorArgs::command().debug_assert();
    }

    #[test]
    fn minutes_flag_accepts_fractions_and_rejects_invalid_values() {
        assert_eq!(parse_minutes("0.5"), Ok(Duration::from_secs(30)));
        for wrong in ["-1", "NaN", "inf", "1e9", "soon"] {
            assert!(parse_minutes(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn help_of_each_command_lists_exactly_its_accepted_options() {
        let program = SimulatorArgs::command();
        let shown = |command: &clap::Command| -> BTreeSet<String> {
            assert!(
                command
                    .get_arguments()
                    .all(|option| !option.is_global_set())
            );
            let options = command
                .get_arguments()
                .filter(|option| !option.is_hide_set());
            options
                .filter_map(|option| Some(option.get_long()?.to_owned()))
                .collect()
        };
        let all: BTreeSet<String> = program.get_subcommands().flat_map(shown).collect();
        assert!(all.len() > 15, "{all:?}");
        for command in program.get_subcommands() {
            let (name, shown) = (command.get_name(), shown(command));
            let help = command.clone().render_long_help().to_string();
            for option in &all {
                let option = format!("--{option}");
                let parsed = SimulatorArgs::try_parse_from(["gatehouse-sim", name, &option]);
                let is_unknown =
                    parsed.is_err_and(|error| error.kind() == ErrorKind::UnknownArgument);
                let is_shown = help
                    .lines()
                    .any(|line| line.split([' ', ',', '[']).any(|word| word == option));
                assert_eq!(
                    is_shown,
                    shown.contains(&option[2..]),
                    "{name} {option}: {help}"
                );
                assert_eq!(is_shown, !is_unknown, "{name} {option}");
            }
        }
    }

    #[test]
    fn misplaced_and_conflicting_options_are_rejected() {
        for line in [
            "gatehouse-sim --jobs 2",
            "gatehouse-sim run --seeds 1..3 --jobs 2",
        ] {
            let args = SimulatorArgs::try_parse_from(line.split(' ')).unwrap();
            assert_eq!(args.options().jobs.jobs, Some(2));
        }
        for line in [
            "gatehouse-sim --jobs 2 run",
            "gatehouse-sim run --seed 1 --seeds 1..3",
        ] {
            let error = SimulatorArgs::try_parse_from(line.split(' ')).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::ArgumentConflict, "{error}");
        }
    }
}
