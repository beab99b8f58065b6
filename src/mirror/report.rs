//! Reports of a running mirror: its progress, its writes, its conflicts and the errors after which it retries.

use bytes::Bytes;
use std::fmt;
use tokio::time::Instant;

/// One report of a running mirror.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MirrorReport {
    /// The current progress, which replaces the previous one.
    Progress(MirrorProgress),
    /// The mirror has kept the destination's state of this key, and has not copied a change of the source.
    Conflict(Bytes),
    /// The mirror retries after this error.
    Retry(String),
    /// The mirror keeps running, but does not catch up, for this reason.
    TooSlow(&'static str),
    /// The mirror sends a transaction. If no response arrives, the destination can still apply it after later reports.
    Write {
        /// Value for the position key.
        position: Bytes,
        /// The other keys that the transaction changes.
        keys: Vec<Bytes>,
    },
}

/// Current phase of a mirror, with its progress in that phase.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum MirrorPhase {
    /// The mirror is connecting to the clusters.
    #[default]
    Connecting,
    /// The mirror compares all keys. Holds the number of keys compared so far.
    Copying(u64),
    /// The mirror copies changes as they happen.
    Following {
        /// Number of source revisions that have yet to take effect in the destination.
        behind: i64,
        /// Time at which the measurement of `behind` began.
        measured: Instant,
    },
}

/// Progress of a mirror. It is displayed as one line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MirrorProgress {
    /// The current phase.
    pub phase: MirrorPhase,
    /// Number of changes that this process has applied to the destination.
    pub changes: u64,
    /// Number of conflicts since the first comparison.
    pub conflicts: u64,
    /// Number of leases that have ended in the source, and whose keys the destination has until they expire there.
    pub expiring_leases: usize,
}

impl fmt::Display for MirrorProgress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let changes = self.changes;
        match self.phase {
            MirrorPhase::Connecting => f.write_str("connecting")?,
            MirrorPhase::Copying(keys) => write!(
                f,
                "copying: {keys} keys compared, {changes} keys changed in the destination"
            )?,
            MirrorPhase::Following { behind, .. } => write!(
                f,
                "following: {behind} revisions behind, {changes} changes copied"
            )?,
        }
        if self.expiring_leases > 0 {
            write!(f, ", {} leases left to expire", self.expiring_leases)?;
        }
        match self.conflicts {
            0 => Ok(()),
            conflicts => write!(f, ", {conflicts} conflicts"),
        }
    }
}
