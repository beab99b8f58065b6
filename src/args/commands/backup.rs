//! Flags of the `snapshot` and `restore` subcommands.

use crate::args::cluster::ClusterArgs;
use crate::args::error::ArgsError;
use crate::args::url::require_same_scheme;
use clap::{Subcommand, ValueEnum};
use gatehouse::node::RestoredMemberConfig;
use std::path::PathBuf;

/// A subcommand of `gatehouse snapshot`.
#[derive(Debug, Subcommand)]
pub(crate) enum SnapshotCommand {
    /// Makes a backup from a stopped member's data, even if its cluster has lost its quorum.
    Save(SnapshotSaveArgs),
    /// Checks a backup or an etcd snapshot, and shows its hash, revision, number of keys and size.
    Status {
        /// Path of the backup file.
        file: PathBuf,
        /// Output format.
        #[arg(short, long, value_name = "FORMAT", default_value = "simple")]
        write_out: SnapshotStatusFormat,
    },
}

/// Arguments of `gatehouse snapshot save`.
#[derive(clap::Args, Debug)]
pub(crate) struct SnapshotSaveArgs {
    /// Path of the backup file to create.
    pub(crate) file: PathBuf,
    /// Data directory of the stopped member.
    #[arg(long, env = "ETCD_DATA_DIR", value_name = "DIR")]
    pub(crate) data_dir: PathBuf,
}

/// Output format of `gatehouse snapshot status`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum SnapshotStatusFormat {
    /// One human-readable line.
    Simple,
    /// JSON with etcd's field names.
    Json,
    /// A table in etcd's layout.
    Table,
}

/// Arguments of `gatehouse restore`.
#[derive(clap::Args, Debug)]
pub(crate) struct RestoreArgs {
    /// Path of the backup file to restore.
    file: PathBuf,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// Validated settings of `gatehouse restore`.
pub(crate) struct RestoreSettings {
    /// Path of the backup file to restore.
    pub(crate) file: PathBuf,
    /// Path of the data directory to create.
    pub(crate) data_dir: PathBuf,
    /// Identity of the restored member: its cluster id, its member id, and the list of members in its new cluster.
    pub(crate) member: RestoredMemberConfig,
}

impl RestoreArgs {
    /// Validates the flags and builds the settings for the restore.
    ///
    /// # Errors
    /// Returns an [`ArgsError`] that names the first invalid flag.
    pub(crate) fn settings(self) -> Result<RestoreSettings, ArgsError> {
        self.cluster.name()?;
        let members = self.cluster.members()?;
        let peers: Vec<_> = self.cluster.peer_urls().cloned().collect();
        let secured = require_same_scheme("initial-advertise-peer-urls", &peers)?;
        let (cluster_id, member_id) = self.cluster.ids(&members);
        Ok(RestoreSettings {
            file: self.file,
            data_dir: self.cluster.data_dir(),
            member: RestoredMemberConfig {
                cluster_id,
                member_id,
                members,
                secured,
            },
        })
    }
}
