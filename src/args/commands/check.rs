//! Arguments of the `check` subcommand.

use std::path::PathBuf;

/// Arguments of `gatehouse check`.
#[derive(clap::Args, Debug)]
pub struct CheckArgs {
    /// Data directory of a stopped member.
    #[arg(value_name = "DIR")]
    pub data_dir: PathBuf,
}
