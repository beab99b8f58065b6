//! Subcommands, which run instead of the server.

pub(crate) mod backup;
pub(crate) mod mirror;
pub(crate) mod root_password;

use backup::{RestoreArgs, SnapshotCommand};
use clap::Subcommand;
use mirror::MirrorArgs;
use root_password::ResetRootPasswordArgs;

/// A subcommand that runs instead of the server.
#[derive(Debug, Subcommand)]
pub(crate) enum CliSubcommand {
    /// Creates a member's data directory from a backup, an etcd snapshot or etcd's data directory. All members of the
    /// new cluster must be restored from the same source.
    Restore(Box<RestoreArgs>),
    /// Verifies or restores a backup, or creates one from the data of a stopped member.
    Snapshot {
        #[command(subcommand)]
        command: SnapshotCommand,
    },
    /// Copies keys from one running cluster to another and follows every change until it is stopped.
    Mirror(Box<MirrorArgs>),
    /// Reads a new password for the user root from standard input. The member sets it for the whole cluster at its next
    /// start.
    ResetRootPassword(ResetRootPasswordArgs),
}
