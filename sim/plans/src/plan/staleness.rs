//! The setting `cluster.max_staleness_ms`.

use serde::{Deserialize, Serialize};

/// The members' `--max-staleness`: a number of milliseconds, or `"off"`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(
    rename_all = "lowercase",
    expecting = "expected a number of milliseconds, or \"off\""
)]
pub enum MaxStaleness {
    /// No bound, as in etcd.
    Off,
    /// A bound for all calls.
    #[serde(untagged)]
    Ms(u64),
}

impl MaxStaleness {
    /// Returns the bound in milliseconds, if there is one.
    pub fn bound_ms(self) -> Option<u64> {
        match self {
            MaxStaleness::Off => None,
            MaxStaleness::Ms(ms) => Some(ms),
        }
    }
}
