//! Input of the mirror's checks: the history of both clusters, the clients' calls, and the mirror's
//! output. Times count from the start of the simulation.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Key in which the mirror stores its position.
pub(super) const POSITION_KEY: &str = "position";

/// Prefix of the keys that the mirror copies in every plan.
pub(super) const PREFIX: &str = "app/";

/// Value and lease of a key, or `None` if the key does not exist.
pub(super) type KeyState = Option<(String, i64)>;

/// One event of a watch on all keys of a cluster.
pub(super) struct KeyEvent {
    pub(super) revision: i64,
    pub(super) key: String,
    pub(super) state: KeyState,
}

#[derive(Default)]
pub(super) struct ClusterHistory {
    pub(super) events: Vec<KeyEvent>,
    /// The positions of each key's events in `events`.
    pub(super) by_key: BTreeMap<String, Vec<usize>>,
    /// Highest revision for which a compaction has been requested.
    pub(super) compacted: i64,
}

impl ClusterHistory {
    pub(super) fn push(&mut self, event: KeyEvent) {
        let positions = self.by_key.entry(event.key.clone()).or_default();
        positions.push(self.events.len());
        self.events.push(event);
    }

    pub(super) fn revision(&self) -> i64 {
        self.events.last().map_or(1, |event| event.revision)
    }
}

#[derive(Clone, PartialEq)]
pub(super) enum ClientRequest {
    /// One transaction that puts and deletes keys.
    Write(Vec<(String, KeyState)>),
    Grant(i64),
    Renew(i64),
    Revoke(i64),
}

pub(super) struct ClientCall {
    pub(super) in_destination: bool,
    pub(super) request: ClientRequest,
    pub(super) sent: Duration,
    /// Time and revision of the response, or `None` if the call failed or its outcome is unknown.
    pub(super) acknowledged: Option<(Duration, i64)>,
    /// TTL of the client's leases.
    pub(super) ttl: Duration,
}

/// A report of `0 revisions behind`.
pub(super) struct ZeroLagReport {
    pub(super) measured: Duration,
    pub(super) reported: Duration,
    pub(super) conflicts: u64,
    pub(super) expiring_leases: usize,
    /// A revision that the destination had reached when the mirror reported.
    pub(super) earliest: i64,
    /// The destination's revision in a read after the report, once that read has returned.
    pub(super) latest: Option<i64>,
}

/// A start or a progress report of the mirror. It is not preparing a transaction at that moment.
#[derive(Clone, Copy, Default)]
pub(super) struct QuietMoment {
    pub(super) time: Duration,
    /// A revision that the destination had reached. The watch that tells it can lag.
    pub(super) reached: i64,
}

/// Everything that the checks read.
#[derive(Default)]
pub(super) struct MirrorEvidence {
    pub(super) source: ClusterHistory,
    pub(super) destination: ClusterHistory,
    pub(super) calls: Vec<ClientCall>,
    /// Time and revision of the simulator's own reads in the source.
    pub(super) source_reads: Vec<(Duration, i64)>,
    pub(super) zeros: Vec<ZeroLagReport>,
    /// The keys that the mirror has reported as conflicts.
    pub(super) conflicts: BTreeSet<String>,
    pub(super) last_report: QuietMoment,
    /// For each position and key that the mirror has sent in one transaction, a revision that the destination had
    /// reached before the mirror began to prepare it.
    pub(super) prepared_after: BTreeMap<(String, String), i64>,
    /// The error with which the mirror exited.
    pub(super) exit: Option<String>,
}
