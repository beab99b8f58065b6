//! The name of the rule set by which the history of a real cluster is checked.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

/// The set of rules against which the history of a real cluster is checked: either etcd's documented behaviour or
/// Gatehouse's. `docs/testing-etcd.md` lists the differences.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum RuleSet {
    /// Gatehouse's rules, which are the stricter ones.
    Gatehouse,
    /// etcd's rules.
    Etcd,
}

impl RuleSet {
    /// Returns the name that flags and history files use: `gatehouse` or `etcd`.
    pub fn name(self) -> &'static str {
        match self {
            RuleSet::Gatehouse => "gatehouse",
            RuleSet::Etcd => "etcd",
        }
    }
}

impl fmt::Display for RuleSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for RuleSet {
    type Err = String;

    fn from_str(name: &str) -> Result<RuleSet, String> {
        let mut all = [RuleSet::Gatehouse, RuleSet::Etcd].into_iter();
        all.find(|rules| rules.name() == name)
            .ok_or_else(|| "expected etcd or gatehouse".to_owned())
    }
}
