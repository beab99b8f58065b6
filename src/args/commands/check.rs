//! Arguments of the `check` subcommand.

use std::path::PathBuf;

/// Arguments of `gatehouse check`.
#[derive(clap::Args, Debug)]
pub(crate) struct CheckArgs {
    /// Data directory of a stopped member.
    #[arg(value_name = "DIR")]
    pub(crate) data_dir: PathBuf,
}
