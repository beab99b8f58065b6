//! Flags of the `snapshot` and `restore` subcommands.

use crate::cluster::ClusterArgs;
use crate::error::ArgsError;
use crate::url::require_same_scheme;
use clap::builder::BoolishValueParser;
use clap::{Subcommand, ValueEnum};
use gatehouse::node::RestoredMemberConfig;
use std::path::PathBuf;

/// A subcommand of `gatehouse snapshot`.
#[derive(Debug, Subcommand)]
pub enum SnapshotCommand {
    /// Makes a backup from a stopped member's data, even if its cluster has lost its quorum.
    Save(SnapshotSaveArgs),
    /// The same as `gatehouse restore`.
    Restore(Box<RestoreArgs>),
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
pub struct SnapshotSaveArgs {
    /// Path of the backup file to create.
    pub file: PathBuf,
    /// Data directory of the stopped member.
    #[arg(long, env = "ETCD_DATA_DIR", value_name = "DIR")]
    pub data_dir: PathBuf,
}

/// Output format of `gatehouse snapshot status`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum SnapshotStatusFormat {
    /// One human-readable line.
    Simple,
    /// JSON with etcd's field names.
    Json,
    /// A table in etcd's layout.
    Table,
}

/// Arguments of `gatehouse restore`.
#[derive(clap::Args, Debug)]
pub struct RestoreArgs {
    /// Backup file, etcd snapshot, or data directory of a stopped etcd member.
    file: PathBuf,
    #[command(flatten)]
    cluster: ClusterArgs,
    /// Raise the revision by this amount, which requires --mark-compacted, or with 0 continue at the backup's revision
    /// [default: skip all revisions that clients may have seen].
    #[arg(long, value_name = "AMOUNT")]
    bump_revision: Option<u64>,
    /// Compact the history at the raised revision, so that clients drop their watches and caches; requires
    /// --bump-revision.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_value_t = false,
          default_missing_value = "true", action = clap::ArgAction::Set, value_parser = BoolishValueParser::new())]
    mark_compacted: bool,
    /// Accept a snapshot whose checksum is wrong or missing.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_value_t = false,
          default_missing_value = "true", action = clap::ArgAction::Set, value_parser = BoolishValueParser::new())]
    skip_hash_check: bool,
    /// With the data directory of one of several etcd members: also apply the log entries that it has not seen
    /// committed, which may have been acknowledged [default: true].
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true,
          default_missing_value = "true", value_parser = BoolishValueParser::new())]
    apply_uncommitted: Option<bool>,
    /// With etcd's data directory or its file member/snap/db: the directory of its write-ahead log [default:
    /// member/wal]. No effect with a snapshot.
    #[arg(long, env = "ETCD_WAL_DIR", value_name = "DIR")]
    wal_dir: Option<PathBuf>,
    /// No effect: the store is not mapped into memory.
    #[arg(long, value_name = "BYTES")]
    initial_memory_map_size: Option<u64>,
}

/// Validated settings of `gatehouse restore`.
pub struct RestoreSettings {
    /// Path of the backup file or of etcd's data directory.
    pub file: PathBuf,
    /// Directory of etcd's write-ahead log (`--wal-dir`), if it is not inside etcd's data directory.
    pub wal_dir: Option<PathBuf>,
    /// Amount by which the restore raises the key-value revision (`--bump-revision`).
    pub bump_revision: Option<u64>,
    pub skip_hash_check: bool,
    /// Whether a restore from etcd's data directory also applies the log entries that the etcd member had not seen
    /// committed (`--apply-uncommitted`).
    pub apply_uncommitted: Option<bool>,
    /// Whether `--initial-memory-map-size` was given.
    pub has_memory_map_size: bool,
    /// Path of the data directory to create.
    pub data_dir: PathBuf,
    /// Identity of the restored member: its cluster id, its member id, and the list of members in its new cluster.
    pub member: RestoredMemberConfig,
}

impl RestoreArgs {
    /// Validates the flags and builds the settings for the restore.
    ///
    /// # Errors
    /// Returns an [`ArgsError`] that names the first invalid flag.
    pub fn settings(self) -> Result<RestoreSettings, ArgsError> {
        self.cluster.name()?;
        match (self.bump_revision.unwrap_or(0), self.mark_compacted) {
            (0, true) => {
                return Err(ArgsError::new(
                    "mark-compacted",
                    true,
                    "requires a --bump-revision above 0",
                ));
            }
            (amount @ 1.., false) => {
                return Err(ArgsError::new(
                    "bump-revision",
                    amount,
                    "requires --mark-compacted",
                ));
            }
            _ => {}
        }
        let members = self.cluster.members()?;
        let peers: Vec<_> = self.cluster.peer_urls().cloned().collect();
        let secured = require_same_scheme("initial-advertise-peer-urls", &peers)?;
        let (cluster_id, member_id) = self.cluster.ids(&members);
        Ok(RestoreSettings {
            file: self.file,
            wal_dir: self.wal_dir,
            bump_revision: self.bump_revision,
            skip_hash_check: self.skip_hash_check,
            apply_uncommitted: self.apply_uncommitted,
            has_memory_map_size: self.initial_memory_map_size.is_some(),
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
