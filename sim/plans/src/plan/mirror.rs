//! The section `[mirror]` of a plan: a mirror between two clusters, the clients that move from one to the other, and
//! the faults. Both clusters have the size, the timeouts and the JWTs in `[cluster]`. `scenarios/mirror/` has examples.

use super::RandomRange;
use serde::{Deserialize, Serialize};

/// A run of the mirror. All times count from the mirror's first start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct MirrorSpec {
    /// Whether the mirror copies only a prefix, while clients also write keys outside it.
    pub prefix: bool,
    /// Whether the destination starts with keys of its own, and every start of the mirror has `--overwrite`.
    pub overwrite: bool,
    /// The mirror's `--max-txn-ops`.
    pub max_txn_ops: usize,
    /// Time at which the clients stop, in milliseconds.
    pub duration_ms: u64,
    /// Number of further keys, of 1 KB each, that the source starts with and that never change. With `overwrite`, the
    /// destination starts with them too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idle_keys: Option<u64>,
    /// Interval at which the source is compacted until the clients stop, in milliseconds. Each compaction keeps the
    /// history since the previous one, as those of Kubernetes do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compact_every_ms: Option<u64>,
    /// Time at which both clusters enable authentication, in milliseconds. The mirror and the clients then log in.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub auth_ms: Option<u64>,
    /// The clients, each of which has keys of its own.
    pub clients: Vec<MovingClient>,
    /// The faults and compactions.
    pub faults: Vec<MirrorFault>,
}

impl Default for MirrorSpec {
    fn default() -> MirrorSpec {
        MirrorSpec {
            prefix: false,
            overwrite: false,
            max_txn_ops: 128,
            duration_ms: 10_000,
            idle_keys: None,
            compact_every_ms: None,
            auth_ms: None,
            clients: Vec::new(),
            faults: Vec::new(),
        }
    }
}

/// A client that makes random puts, deletes and transactions, first in the source and then in the destination.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct MovingClient {
    /// Pause before each call, in milliseconds.
    pub pause_ms: RandomRange,
    /// Time at which the client stops using the source, in milliseconds. By default, it never moves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub move_ms: Option<u64>,
    /// Whether the client uses the destination at once, without waiting for `0 revisions behind`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hasty: bool,
    /// TTL of the client's leases, in seconds. By default, it has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease_s: Option<u64>,
    /// Whether the client only renews its lease after it has moved, and writes nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_renews: bool,
    /// Whether the client's lease is still renewed in the source after the move, as by a client that shares it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub renews_in_source: bool,
    /// Whether the client only makes puts, each with a new lease that it never renews. Needs `lease_s`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lease_per_put: bool,
    /// Number of further leases, each with one key, that are renewed in the source until the clients stop. Needs
    /// `lease_s`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub held_leases: Option<u64>,
    /// Number of puts of one key that the client sends at the same time, in place of each of its calls.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub burst: Option<u64>,
}

/// A fault or a compaction in a run of the mirror.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct MirrorFault {
    /// Type of the fault.
    pub kind: MirrorFaultKind,
    /// The affected cluster. Faults of the mirror's process ignore this field.
    #[serde(default)]
    pub cluster: MirrorSide,
    /// Start of the fault, in milliseconds.
    pub at_ms: u64,
    /// Duration of the fault, in milliseconds.
    #[serde(default)]
    pub for_ms: u64,
}

/// The kind of a [`MirrorFault`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MirrorFaultKind {
    /// Compacts the cluster at the end of the duration.
    Compact,
    /// Cuts the power of a random member, and restarts it.
    KillMember,
    /// Cuts a random member off from its peers, the clients and the mirror.
    IsolateMember,
    /// Blocks the traffic between the mirror and the cluster.
    Partition,
    /// Blocks the traffic from the cluster to the mirror, so that the mirror's calls have unknown outcomes.
    BlockResponses,
    /// Kills the mirror, and starts it again.
    KillMirror,
    /// Pauses the mirror.
    PauseMirror,
}

/// One of the mirror's two clusters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum MirrorSide {
    /// The cluster from which the mirror copies.
    #[default]
    Source,
    /// The cluster to which the mirror copies.
    Destination,
}

impl MirrorSide {
    /// Returns the cluster's name in plans and messages.
    pub fn name(self) -> &'static str {
        match self {
            MirrorSide::Source => "source",
            MirrorSide::Destination => "destination",
        }
    }
}

impl MovingClient {
    /// Number of keys that a client keeps changing.
    pub const KEYS: u64 = 3;
}
