//! The section `[greedy]` of a plan: clients that take as much as they can from a healthy cluster, beside an ordinary
//! user. The cluster has the size and the timeouts in `[cluster]`.
//!
//! The ordinary user is absent if the section sets `alone = true`. The members' limits are lowered, so that a small
//! load reaches them. Those on writes and lease renewals are divided by 64, and those on the memory for requests are 12
//! MiB. `scenarios/load/greedy-*` are examples.

use serde::{Deserialize, Serialize};

/// A run with greedy clients. All times count from the end of the set-up.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct GreedySpec {
    /// Time for which the ordinary user makes calls, in milliseconds.
    pub duration_ms: u64,
    /// Whether there is no ordinary user. Every call of the greedy clients must then succeed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub alone: bool,
    /// The greedy clients.
    #[serde(default)]
    pub clients: Vec<GreedyClient>,
}

/// A client that starts many requests of one kind at once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct GreedyClient {
    /// The kind of request.
    pub kind: GreedyKind,
    /// The token that the client sends.
    #[serde(default)]
    pub token: GreedyToken,
    /// The member that the client connects to.
    pub member: u64,
    /// Time at which the client starts, in milliseconds.
    #[serde(default)]
    pub at_ms: u64,
    /// Number of connections.
    pub connections: u64,
    /// Number of requests on each connection.
    pub count: u64,
}

/// The requests of a [`GreedyClient`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum GreedyKind {
    /// Lease renewals, on one keep-alive stream for each connection.
    Renewals,
    /// Small puts.
    Puts,
    /// Puts of 200 kB.
    LargePuts,
    /// Puts of 1 MB whose last bytes never arrive.
    UnfinishedPuts,
    /// Logins with a wrong password, or with the right one if the clients are alone.
    Logins,
    /// Watches that resume at the first revision, on one stream for each connection.
    ResumedWatches,
    /// Watches on keys that the ordinary user writes, on streams that are never read.
    UnreadWatches,
    /// RangeStream calls that are never read.
    UnreadRanges,
    /// Small transactions that each compare 6 MB of values.
    CostlyTxns,
    /// Backups that are never read.
    UnreadBackups,
    /// Transactions of 1 MB. Only for clients that are alone.
    LargeTxns,
    /// Watch streams that stay open, and then a put on their connection. Only for clients that are alone.
    Streams,
    /// Watches of one key on one stream for each connection, and then a put of 200 kB and a compaction. Only for
    /// clients that are alone.
    SharedWatches,
}

/// The credential of a [`GreedyClient`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum GreedyToken {
    /// A token of the one user that all greedy clients share. The user may use all keys, and take backups.
    #[default]
    Valid,
    /// No token.
    None,
    /// A simple token with a log index that does not exist yet.
    Forged,
}
