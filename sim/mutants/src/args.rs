//! Clap definition of the command line.

use crate::outcome::PROFILES;
use clap::builder::PossibleValuesParser;
use clap::{Args, Parser, Subcommand};
use std::ffi::OsString;
use std::num::{NonZeroU64, NonZeroUsize};
use std::path::PathBuf;

const RESULTS_FILE: &str = "reports/latest/mutants.json";

const EXIT_CODES: &str = "Exit codes: 0 done; 1 a score is below its minimum, or a plan fails without a mutant; 2 wrong usage or a failed build";

/// Measures how many mechanical mutants of the server the simulator's generated plans detect.
///
/// Without a command, it tests all mutants of the auth code and a sample of the others.
#[derive(Debug, Parser)]
#[command(name = "cargo mutate", bin_name = "cargo mutate", max_term_width = 80, after_help = EXIT_CODES, args_conflicts_with_subcommands = true)]
pub(crate) struct MutantsArgs {
    #[command(flatten)]
    pub(crate) search: SearchArgs,
    #[command(subcommand)]
    pub(crate) command: Option<MutantsCommand>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum MutantsCommand {
    /// Prints the id and name of mutants, without building them
    List {
        /// Ids of mutants, or paths of files or folders [default: all]
        #[arg(value_name = "MUTANT")]
        patterns: Vec<String>,
    },
    /// Runs a command of the simulator with one mutant, as in `with ID replay jwt:3`
    With {
        /// Id of the mutant
        id: String,
        /// Arguments for the simulator
        #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Builds a simulator that contains all planted bugs, and runs it, as in `sim run nested-txn --bug nested-txn-unchecked`
    #[command(disable_help_flag = true)]
    Sim {
        /// Arguments for the simulator; without any, its path is printed
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Runs the simulator's tests with all planted bugs; `cargo test` has only those in the source
    Test {
        /// Arguments for `cargo test`
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<OsString>,
    },
    /// Prints stored results again, with the current list of equivalent mutants
    Report {
        /// Results of an earlier search
        #[arg(default_value = RESULTS_FILE)]
        file: PathBuf,
    },
}

/// Options of a search.
#[derive(Debug, Args)]
pub(crate) struct SearchArgs {
    /// Tests only these mutants, even equivalent ones: ids, or paths of files or folders
    #[arg(long, value_name = "MUTANT", num_args = 1.., conflicts_with_all = ["auth", "other", "unsimulated", "sample_seed"])]
    pub(crate) only: Vec<String>,
    /// Size of the sample of the auth code [default: all]
    #[arg(long, value_name = "N")]
    pub(crate) auth: Option<usize>,
    /// Size of the sample of the other code
    #[arg(long, value_name = "N", default_value_t = 200)]
    pub(crate) other: usize,
    /// Size of the sample of the code that reads etcd's data directories; needs etcd in PATH
    #[arg(long, value_name = "N", default_value_t = 0)]
    pub(crate) unsimulated: usize,
    /// Number of generated data directories of etcd, for the unsimulated code
    #[arg(long, value_name = "N", default_value = "20")]
    pub(crate) directories: NonZeroUsize,
    /// Selects the samples
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(crate) sample_seed: u64,
    /// Number of generated plans, divided evenly among the profiles
    #[arg(long, value_name = "N", default_value = "2000")]
    pub(crate) plans: NonZeroUsize,
    /// Generates plans of this profile only
    #[arg(long, value_name = "P", value_parser = PossibleValuesParser::new(PROFILES))]
    pub(crate) profile: Option<String>,
    /// Seed of the first plan of each profile, and of the first directory
    #[arg(long, value_name = "N", default_value_t = 1)]
    pub(crate) seed: u64,
    /// Most surviving mutants that share a run; 1 is exact but slow
    #[arg(long, value_name = "N", default_value = "32")]
    pub(crate) group: NonZeroUsize,
    /// Limit of real time for one simulated run, in seconds
    #[arg(long, value_name = "S", default_value = "20")]
    pub(crate) timeout: NonZeroU64,
    /// Number of runs at a time [default: the number of cores]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    pub(crate) jobs: Option<u16>,
    /// Fails if the score of the auth code is below this percentage
    #[arg(long, value_name = "PERCENT", default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=100))]
    pub(crate) min_auth: u8,
    /// Fails if the score of the other code is below this percentage
    #[arg(long, value_name = "PERCENT", default_value_t = 0, value_parser = clap::value_parser!(u8).range(..=100))]
    pub(crate) min_other: u8,
    /// File for the results; it is updated during the search
    #[arg(long, value_name = "FILE", default_value = RESULTS_FILE)]
    pub(crate) results: PathBuf,
}
