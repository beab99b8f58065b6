//! Subcommands, which run instead of the server.

pub mod backup;
pub mod check;
pub mod mirror;
pub mod root_password;

use backup::{RestoreArgs, SnapshotCommand};
use check::CheckArgs;
use clap::Subcommand;
use mirror::MirrorArgs;
use root_password::ResetRootPasswordArgs;

/// A subcommand that runs instead of the server.
#[derive(Debug, Subcommand)]
pub enum CliSubcommand {
    /// Creates a member's data directory from a backup, an etcd snapshot or etcd's data directory. All members of the
    /// new cluster must be restored from the same source.
    Restore(Box<RestoreArgs>),
    /// Verifies or restores a backup, or creates one from the data of a stopped member.
    Snapshot {
        #[command(subcommand)]
        command: SnapshotCommand,
    },
    /// Checks the data directory of a stopped member for damage, without changing it. Exits with 0 if there is none,
    /// with 1 if there is, and with 2 if the directory cannot be checked.
    Check(CheckArgs),
    /// Copies keys from one running cluster to another and follows every change until it is stopped.
    Mirror(Box<MirrorArgs>),
    /// Reads a new password for the user root from standard input. The member sets it for the whole cluster at its next
    /// start.
    ResetRootPassword(ResetRootPasswordArgs),
}
