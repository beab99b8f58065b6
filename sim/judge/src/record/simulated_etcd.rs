//! The description of a simulated etcd in the header of a history.

use serde::{Deserialize, Serialize};

/// The build of etcd that was the server of a simulated run. Together with the plan and the seed, it names the run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct SimulatedEtcd {
    /// The release, such as `3.7.4`, or the commit of a checkout.
    pub version: String,
    /// The release of Go that built it, such as `go1.26.8`.
    pub go: String,
    /// The arguments of `gatehouse-sim` that select it.
    pub arguments: Vec<String>,
}

impl std::fmt::Display for SimulatedEtcd {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}, built with {}", self.version, self.go)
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
}
