//! Flags of the `reset-root-password` subcommand.

use std::path::PathBuf;

/// Arguments of `gatehouse reset-root-password`.
#[derive(clap::Args, Debug)]
pub struct ResetRootPasswordArgs {
    /// Data directory of any member of the cluster.
    #[arg(long, env = "ETCD_DATA_DIR", value_name = "DIR")]
    pub data_dir: PathBuf,
    /// bcrypt cost of the password hash.
    #[arg(long, env = "ETCD_BCRYPT_COST", value_name = "4..31", default_value_t = 10,
          value_parser = clap::value_parser!(u32).range(4..=31))]
    pub bcrypt_cost: u32,
}
