//! Errors that stop a member or prevent it from starting.

use crate::state::{ValueError, Version};
use crate::storage::{RestoreError, StorageError};
use crate::wire::entry::EntryDecodeError;
use std::io;

/// A fatal error of a member, at startup or later. Everything that the member has acknowledged is durable, and it can
/// be restarted once the cause is fixed.
#[derive(Debug, thiserror::Error)]
pub enum MemberError {
    /// The disk cannot be opened, or a sync failed.
    #[error("disk: {0}")]
    Disk(#[source] io::Error),
    /// The store cannot be opened.
    #[error("{disk}: {cause}")]
    Open {
        /// Location of the store.
        disk: String,
        /// The underlying storage error.
        #[source]
        cause: StorageError,
    },
    /// A store operation failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// A backup cannot be restored.
    #[error(transparent)]
    Restore(#[from] RestoreError),
    /// The state machine could not read a value from the store while applying an entry.
    #[error(transparent)]
    Value(#[from] ValueError),
    /// A committed entry cannot be decoded. Skipping it would make the replicas diverge.
    #[error("log entry {index} cannot be applied: {cause}")]
    Entry {
        /// Log index of the entry.
        index: u64,
        /// The decoding error.
        #[source]
        cause: EntryDecodeError,
    },
    /// The member has been removed from the cluster. This is not a fault, but the member can never start again.
    #[error(
        "this member has been removed from the cluster and its data can no longer be used; add a new member to rejoin"
    )]
    Removed,
    /// A corruption check found that this member's state differs from that of other members at the same index.
    #[error(
        "the data of this member is corrupt: at index {index} it differs from that of {}; remove this member and add a new one",
        format_members(others)
    )]
    Apart {
        /// Applied index at which the states were compared.
        index: u64,
        /// Ids of the members whose state differs from this member's.
        others: Vec<u64>,
    },
    /// The member has no data and is configured to bootstrap a cluster with other members. It must first ask them
    /// whether it has run before, which would mean that it has lost its data.
    #[error(
        "this member has no data; before it bootstraps, it must confirm with its peers that it has never run before"
    )]
    Blank,
    /// The cluster version is newer than this member's version.
    #[error(
        "this member has version {own}, and its cluster has version {cluster}: upgrade the member to the cluster's \
         version or a later one"
    )]
    Outdated {
        /// This member's version.
        own: Version,
        /// The cluster version.
        cluster: Version,
    },
    /// The member has no data and cannot join the cluster. Either its peers did not return its cluster id and member
    /// id, or they reported that it has run before.
    #[error("cannot join the cluster: {reason}")]
    CannotJoin {
        /// Description of the last failure.
        reason: String,
    },
    /// This member's log is missing entries that, according to the leader, it has already acknowledged.
    #[error(
        "this member acknowledged entries up to index {acknowledged}, but its log ends at {last_index}: the disk \
         has lost synced data"
    )]
    LostEntries {
        /// Last index that this member acknowledged, according to the leader.
        acknowledged: u64,
        /// Last index in this member's log.
        last_index: u64,
    },
    /// The leader's log conflicts with an entry that this member has committed.
    #[error(
        "raft logs conflict: entry {index} is committed with term {committed} on this member, but has term \
         {leaders} on the leader"
    )]
    Forked {
        /// Log index of the conflict.
        index: u64,
        /// Term of the committed entry on this member.
        committed: u64,
        /// Term of the leader's entry.
        leaders: u64,
    },
    /// Raft asked to install a snapshot whose data has not been received and stored. This is a bug.
    #[error(
        "cannot install the snapshot at index {index}: its data has not been received and stored"
    )]
    NotStaged {
        /// The snapshot's index.
        index: u64,
    },
    /// Raft returned an error, such as a rejected configuration.
    #[error("raft: {0}")]
    Raft(#[from] raft::Error),
}

fn format_members(members: &[u64]) -> String {
    let members = members.iter().map(|id| format!("member {id:016x}"));
    members.collect::<Vec<_>>().join(" and ")
}
