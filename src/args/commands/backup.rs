//! What the program does with backups.

use crate::args::cluster::ClusterArgs;
use crate::args::error::ArgsError;
use crate::args::url::one_scheme;
use clap::{Subcommand, ValueEnum};
use gatehouse::node::NewMember;
use std::path::PathBuf;

/// What to do with a backup.
#[derive(Debug, Subcommand)]
pub(crate) enum SnapshotCommand {
    /// Makes a backup from a stopped member's data, also if its cluster has lost its majority.
    Save(SaveArgs),
    /// Checks a backup or an etcd snapshot, and shows its hash, revision, number of keys and size.
    Status {
        /// The backup.
        file: PathBuf,
        /// Form of the answer.
        #[arg(short, long, value_name = "FORMAT", default_value = "simple")]
        write_out: StatusFormat,
    },
}

/// A stopped member, and the backup that is to be.
#[derive(clap::Args, Debug)]
pub(crate) struct SaveArgs {
    /// The backup.
    pub(crate) file: PathBuf,
    /// Data directory of the stopped member.
    #[arg(long, env = "ETCD_DATA_DIR", value_name = "DIR")]
    pub(crate) data_dir: PathBuf,
}

/// Form of a status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum StatusFormat {
    /// One line for people.
    Simple,
    /// JSON with etcd's field names.
    Json,
    /// Etcd's table.
    Table,
}

/// A backup and the member that is to be.
#[derive(clap::Args, Debug)]
pub(crate) struct RestoreArgs {
    /// The backup.
    file: PathBuf,
    #[command(flatten)]
    cluster: ClusterArgs,
}

/// What a restore needs, validated.
pub(crate) struct Restore {
    /// The backup.
    pub(crate) file: PathBuf,
    /// Where the member's data is to lie.
    pub(crate) data_dir: PathBuf,
    /// Whose it is to be.
    pub(crate) member: NewMember,
}

impl RestoreArgs {
    /// What the restore needs, from what was typed.
    ///
    /// # Errors
    /// [`ArgsError`] names the first flag that does not fit.
    pub(crate) fn settings(self) -> Result<Restore, ArgsError> {
        self.cluster.name()?;
        let members = self.cluster.members()?;
        let peers: Vec<_> = self.cluster.peer_urls().cloned().collect();
        let secured = one_scheme("initial-advertise-peer-urls", &peers)?;
        let (cluster_id, member_id) = self.cluster.ids(&members);
        Ok(Restore {
            file: self.file,
            data_dir: self.cluster.data_dir(),
            member: NewMember {
                cluster_id,
                member_id,
                members,
                secured,
            },
        })
    }
}
