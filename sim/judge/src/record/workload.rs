//! The records of the workloads whose calls `Invoke` events cannot express: the mirror has two clusters, and the calls
//! beside greedy clients only have to succeed in time. Times count from the start of the simulation.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::Range;
use std::time::Duration;

/// Value and lease of a key, or `None` if the key does not exist.
pub type KeyState = Option<(String, i64)>;

/// One event of a watch on all keys of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct KeyEvent {
    pub revision: i64,
    pub key: String,
    pub state: KeyState,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ClientRequest {
    /// One transaction that puts and deletes keys.
    Write(Vec<(String, KeyState)>),
    Grant(i64),
    Renew(i64),
    Revoke(i64),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ClientCall {
    pub in_destination: bool,
    pub request: ClientRequest,
    pub sent: Duration,
    /// Time and revision of the response, or `None` if the call failed or its outcome is unknown.
    pub acknowledged: Option<(Duration, i64)>,
    /// TTL of the client's leases.
    pub ttl: Duration,
}

/// A report of `0 revisions behind`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ZeroLagReport {
    pub measured: Duration,
    pub reported: Duration,
    pub conflicts: u64,
    pub expiring_leases: usize,
    /// A revision that the destination had reached when the mirror reported.
    pub earliest: i64,
    /// The destination's revision in a read after the report, once that read has returned.
    pub latest: Option<i64>,
}

/// A call beside greedy clients, or the load of a heavy user, that must succeed within a time limit.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct TimedCall {
    /// The kind of call, such as `lease renewal`.
    pub name: String,
    /// The member, if the ordinary user made the call.
    pub member: Option<u64>,
    /// The requests of which the call consists, if it is a heavy user's load.
    pub load: Option<String>,
    /// Whether the caller has no competitor.
    pub is_alone: bool,
    pub sent: Duration,
    pub limit: Duration,
    /// The response, or `None` if none came within the limit.
    pub result: Option<Result<(), String>>,
}

/// One observation of a workload. The `bool` is true for the mirror's destination. `MirrorEvidence` describes the
/// mirror's records.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
#[non_exhaustive]
pub enum WorkloadRecord {
    TimedCall(TimedCall),
    MirrorCall(ClientCall),
    Change(bool, KeyEvent),
    Compacted(bool, i64),
    SourceRead(Duration, i64),
    ZeroLag(ZeroLagReport),
    Conflict(String),
    PreparedAfter((String, String), i64),
    Calm(Range<Duration>),
    Interrupted(Range<Duration>),
}

impl ClientCall {
    pub fn new(
        in_destination: bool,
        request: ClientRequest,
        sent: Duration,
        ttl: Duration,
    ) -> Self {
        ClientCall {
            in_destination,
            request,
            sent,
            acknowledged: None,
            ttl,
        }
    }
}

impl fmt::Display for ClientRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ClientRequest::Write(changes) => {
                let changes = changes.iter();
                let changes = changes.map(|(key, state)| format!("{key} to {}", describe(state)));
                write!(f, "set {}", changes.collect::<Vec<_>>().join(", "))
            }
            ClientRequest::Grant(id) => write!(f, "grant lease {id}"),
            ClientRequest::Renew(id) => write!(f, "renew lease {id}"),
            ClientRequest::Revoke(id) => write!(f, "revoke lease {id}"),
        }
    }
}

/// Formats the state of a key for messages and logs.
pub fn describe(state: &KeyState) -> String {
    match state {
        None => "absent".to_owned(),
        Some((value, 0)) => format!("\"{value}\""),
        Some((value, lease)) => format!("\"{value}\" with lease {lease}"),
    }
}
