//! The parts of a history that only a simulated etcd has: its build, its timing and its log.

use super::op::Op;
use crate::text::Text;
use serde::{Deserialize, Serialize};

/// The build of etcd that was the server of a simulated run. Together with the plan and the seed, it names the run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct SimulatedEtcd {
    /// The release, such as `3.7.4`, or the commit of a checkout.
    pub version: String,
    /// The release of Go that built it, such as `go1.27.5`.
    pub go: String,
    /// The arguments of `gatehouse-sim` that select it.
    pub arguments: Vec<String>,
}

impl std::fmt::Display for SimulatedEtcd {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}, built with {}", self.version, self.go)?;
        match self.upgraded_from() {
            Some(earlier) => write!(f, ", upgraded from {earlier}"),
            None => Ok(()),
        }
    }
}

impl SimulatedEtcd {
    /// Creates a description from its fields.
    pub fn new(version: &str, go: &str, arguments: Vec<String>) -> SimulatedEtcd {
        let (version, go) = (version.to_owned(), go.to_owned());
        SimulatedEtcd {
            version,
            go,
            arguments,
        }
    }

    /// Returns the version, followed by `, ` and the release from which the members were upgraded, if there is one.
    pub fn versions(&self) -> String {
        Vec::from_iter([&*self.version].into_iter().chain(self.upgraded_from())).join(", ")
    }

    fn upgraded_from(&self) -> Option<&str> {
        let mut arguments = self.arguments.iter();
        arguments.find_map(|it| it.strip_prefix("--upgrade-from="))
    }

    /// Whether the user has passed the flag `name` to the members.
    pub(crate) fn has_flag(&self, name: &str) -> bool {
        let mut flags = self
            .arguments
            .iter()
            .filter_map(|it| it.strip_prefix("--etcd-flag="));
        flags.any(|flag| flag.trim_start_matches('-').split('=').next() == Some(name))
    }

    /// Returns the signatures of the findings that the run was told to leave out.
    pub fn ignored(&self) -> impl Iterator<Item = &str> {
        self.arguments
            .iter()
            .filter_map(|it| it.strip_prefix("--ignore="))
    }
}

/// The timing of a simulated etcd cluster, from which the checker derives its deadlines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ClusterTiming {
    /// Election timeout, in milliseconds.
    pub election_ms: u64,
    /// Time in which a cluster without faults must answer a call or deliver an event, in milliseconds.
    pub response_ms: u64,
    /// Time between two checkpoints of a lease, in milliseconds, if the plan has enabled them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lease_checkpoint_ms: Option<u64>,
    /// The shortest and the median timeout of the calls, in milliseconds. Older histories lack them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub timeouts_ms: Option<(u64, u64)>,
    /// Number of responses that can wait for a watch stream before its watches fall behind. Older histories lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub watch_buffer: Option<u64>,
}

impl ClusterTiming {
    /// Creates the timing of a cluster without lease checkpoints.
    pub fn new(election_ms: u64, response_ms: u64) -> ClusterTiming {
        ClusterTiming {
            election_ms,
            response_ms,
            lease_checkpoint_ms: None,
            timeouts_ms: None,
            watch_buffer: None,
        }
    }
}

/// An entry of etcd's raft log, as the simulator reads it from a member's write-ahead log.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct CommittedEntry {
    /// Log index. A history has every entry from index 1 on, in order. A forced new cluster can repeat indices.
    pub index: u64,
    /// Number of the member that proposed the request, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member: Option<u64>,
    /// User for whom that member proposed it. Empty for an anonymous caller, and while authentication is off.
    #[serde(skip_serializing_if = "Text::is_empty")]
    pub user: Text,
    /// Auth revision at which that member identified the user, or the one that the JWT claims. 0 without a user.
    pub auth_revision: u64,
    /// The request, or `None` for an entry that concerns no keys, leases, users, alarms or members. Its password is
    /// empty if the entry does not reveal it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub op: Option<Op>,
    /// The leases that the entry checkpoints, each with its remaining seconds. 0 stands for the whole TTL.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub checkpoints: Vec<(i64, i64)>,
}
