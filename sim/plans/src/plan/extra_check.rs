//! The optional checks of a run.
//!
//! A *sequence* tests what a history does not record, such as server flags and damaged files. After the plan, one
//! client takes random steps on a separate cluster, and a model predicts each result. A failed sequence lists its last
//! 30 steps, and `replay --verbose` prints all of them. `shrink` looks for a seed with which it fails after fewer steps.

use super::Plan;
use serde::{Deserialize, Serialize};

/// A check that needs more than the history, and that the simulator makes only if the plan lists it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ExtraCheck {
    /// Backups of a running and of a stopped member restore the cluster's state (P26).
    Backups,
    /// The metrics of every member agree with the history (P27).
    Metrics,
    /// The members' log names each caller and contains no secret (P27).
    Log,
    /// Random malformed requests get the right errors (P28).
    InvalidRequests,
    /// A sequence of transactions, reads, compactions, hashes and watches has the right results (P34).
    KeySequence,
    /// A sequence of writes, reads and watches of the v2 API has the right results (P34).
    V2Sequence,
    /// A sequence of writes near the quota, alarms and maintenance calls has the right results (P34).
    AlarmSequence,
    /// A sequence of starts, stops and changes of members has the right results (P34).
    RestartSequence,
    /// A member that starts with mixed files or other flags refuses, or serves the right data (P34).
    FileSequence,
    /// A sequence of JWT key files and tokens has the right results (P34).
    JwtSequence,
    /// A sequence of the calls of one election has the right results (P34).
    ElectionSequence,
    /// The store's size follows a sequence of large writes, compactions and a defragmentation (P34).
    SpaceSequence,
    /// A follower accepts exactly the valid raft messages and snapshots of a scripted leader (P34).
    PeerSequence,
    /// Generated backups are restored or rejected, and members from different backups are detected (P34).
    BackupSequence,
    /// The limits on the size of a role and on staleness hold (P34).
    LimitSequence,
    /// Members that return from a recovery with the wrong data lose nothing and undo nothing (P34).
    RecoverySequence,
}

impl ExtraCheck {
    /// Whether the check is a sequence of random steps on a cluster of its own.
    pub fn is_sequence(self) -> bool {
        use ExtraCheck::{Backups, InvalidRequests, Log, Metrics};
        !matches!(self, Backups | Metrics | Log | InvalidRequests)
    }
}

impl Plan {
    /// Whether the plan lists a check that examines its own cluster.
    pub fn has_checks_of_its_cluster(&self) -> bool {
        self.checks.iter().any(|check| !check.is_sequence())
    }
}
