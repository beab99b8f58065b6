//! Errors that stop a member or prevent it from starting.

use super::member_report::LastEntry;
use crate::state::{KvValueReadError, Version};
use crate::storage::{RestoreError, StorageError};
use crate::wire::entry::EntryDecodeError;
use std::io;

/// A fatal error that stops a member or prevents it from starting. All writes that the member has acknowledged are
/// still durable. The member can be restarted once the cause of the error is fixed.
#[derive(Debug, thiserror::Error)]
pub enum MemberError {
    /// The member's files cannot be opened, or syncing them to disk failed.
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
    Value(#[from] KvValueReadError),
    /// A committed log entry cannot be decoded. The member must stop, because skipping the entry would make its state
    /// diverge from that of the other members.
    #[error("log entry {index} cannot be applied: {cause}")]
    Entry {
        /// Log index of the entry that cannot be decoded.
        index: u64,
        /// The decoding error.
        #[source]
        cause: EntryDecodeError,
    },
    /// The member has been removed from the cluster. This does not indicate a malfunction, but the member can never be
    /// started again.
    #[error(
        "this member has been removed from the cluster; to rejoin, move its data directory aside, and add it as a new \
         member"
    )]
    Removed,
    /// A corruption check found that this member's state differs from the state of other members at the same applied
    /// index.
    #[error(
        "the data of this member is corrupt: at index {index} it differs from that of {}; remove this member and add a new one",
        format_members(others)
    )]
    Apart {
        /// Applied index at which the corruption check compared the states of the members.
        index: u64,
        /// Ids of the members whose state differs from the state of this member.
        others: Vec<u64>,
    },
    /// The member must give way to peers of another history.
    #[error(
        "the data of this member ({own}) belongs to another history than that of {}: one side was restored, forced or \
         started without data. No data has been exchanged. A restored or forced side has a far higher term, but may still \
         lack writes of the other. If the others have the right data, move this member's data \
         directory aside, and replace the member. If this member has the right data, stop the others and move their \
         directories aside; then start the members that share this data, or this one with --force-new-cluster. See \
         docs/recovery.md",
        others.join(" and ")
    )]
    OtherHistory {
        /// The end of this member's log.
        own: LastEntry,
        /// A description of each of those peers.
        others: Vec<String>,
    },
    /// The member was to begin a forced or restored cluster, but its peers are another cluster.
    #[error(
        "this member ({own}) does not begin a new history, because {reason}. {advice}. To begin one anyway, as for a drill on \
         a copy, add --ignore-running-peers"
    )]
    PeersAreRunning {
        /// The end of this member's log.
        own: LastEntry,
        /// The peers, and what they have answered.
        reason: String,
        /// The remedy for this reason.
        advice: &'static str,
    },
    /// The member has `--force-new-cluster`, but no data.
    #[error(
        "--force-new-cluster found no data to recover: correct --data-dir, or remove the flag to start without data"
    )]
    NothingToRecover,
    /// The member has no data. Before it may start, it must ask its peers whether it has run before, or for its ids if it
    /// joins their cluster. If it has run, then it is not new but has lost its data.
    #[error("this member has no data; its peers must first confirm that it has never run before")]
    Blank,
    /// The cluster version is newer than this member's version.
    #[error(
        "this member has version {own}, and its cluster has version {cluster}: upgrade the member to the cluster's \
         version or a later one"
    )]
    Outdated {
        /// Gatehouse version of this member.
        own: Version,
        /// Version of the cluster, which is newer than the version of this member.
        cluster: Version,
    },
    /// The member has no data and cannot join the cluster. There are two possible causes. Either the peers did not
    /// provide the cluster id and the member id, or the peers reported that this member has run before.
    #[error("cannot join the cluster: {reason}")]
    CannotJoin {
        /// Description of the error from the last attempt to join the cluster.
        reason: String,
    },
    /// This member has lost log entries. According to the leader, the member has acknowledged entries that are no
    /// longer in the member's log.
    #[error(
        "this member acknowledged entries up to index {acknowledged}, but its log ends at {last_index}: the disk \
         has lost synced data"
    )]
    LostEntries {
        /// Highest log index that this member has acknowledged, according to the leader.
        acknowledged: u64,
        /// Last index in this member's log.
        last_index: u64,
    },
    /// The leader's log conflicts with this member's log. The leader has a different entry at an index that this member
    /// has already committed.
    #[error(
        "raft logs conflict: entry {index} is committed with term {committed} on this member, but has term \
         {leaders} on the leader"
    )]
    Forked {
        /// Index of the entry at which this member's log conflicts with the leader's log.
        index: u64,
        /// Term that the conflicting entry has in this member's log, where the entry is committed.
        committed: u64,
        /// Term that the conflicting entry has in the leader's log.
        leaders: u64,
    },
    /// Raft asked the member to install a snapshot, but the member has not received and stored the data of that
    /// snapshot. This error indicates a bug in Gatehouse.
    #[error(
        "cannot install the snapshot at index {index}: its data has not been received and stored"
    )]
    NotStaged {
        /// Log index of the snapshot that raft asked to install.
        index: u64,
    },
    /// The raft library returned an error, for example because it rejected its configuration.
    #[error("raft: {0}")]
    Raft(#[from] raft::Error),
}

fn format_members(members: &[u64]) -> String {
    let members = members.iter().map(|id| format!("member {id:016x}"));
    members.collect::<Vec<_>>().join(" and ")
}
