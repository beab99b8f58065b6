//! The command line of `gatehouse-check`.

use crate::options::{JepsenOptions, OutputOptions};
use std::path::PathBuf;

const EXIT_CODES: &str = "Exit codes of `check`: 0 ok, 1 violation, 2 wrong usage or unreadable input, 3 stuck, 5 undecided";

/// Checks recorded histories of any system for linearizability and for races in authorisation
#[derive(Debug, clap::Parser)]
#[command(name = "gatehouse-check", version = env!("GATEHOUSE_VERSION"), max_term_width = 80, after_help = EXIT_CODES)]
pub enum CheckCommand {
    /// Checks histories, and prints a verdict for each
    Check {
        /// History files, or directories that contain them; - is standard input
        #[arg(required = true, value_name = "HISTORY")]
        histories: Vec<PathBuf>,
        #[command(flatten)]
        jepsen: JepsenOptions,
        #[command(flatten)]
        output: OutputOptions,
    },
    /// Checks one history, and draws the verdict and the delays in HISTORY.html
    Report {
        /// History file, or the directory of one run; several need --merge
        #[arg(required = true, value_name = "HISTORY")]
        histories: Vec<PathBuf>,
        #[command(flatten)]
        jepsen: JepsenOptions,
        #[command(flatten)]
        output: OutputOptions,
    },
}
