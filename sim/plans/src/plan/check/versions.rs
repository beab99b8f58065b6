//! Validates the server versions that a plan gives its members.

use super::value::{CheckResult, invalid};
use crate::plan::{FaultKind, Plan};
use gatehouse::state::Version;

/// The server versions that simulated members can run.
const KNOWN_VERSIONS: [Version; 7] = [
    Version::OLDEST,
    Version::V0_2,
    Version::V0_3,
    Version::V0_4,
    Version::V0_5,
    Version::V0_6,
    Version::V0_10,
];

impl Plan {
    /// Checks `cluster.versions`, the initial version of each member.
    pub(super) fn check_versions(&self) -> CheckResult {
        let versions = &self.cluster.versions;
        let field = "cluster.versions";
        if versions.len() as u64 > self.cluster.members {
            let (listed, members) = (versions.len(), self.cluster.members);
            return invalid(
                field,
                format!("lists {listed} versions, but there are only {members} members"),
            );
        }
        versions
            .iter()
            .try_for_each(|version| check_version(field, version))
    }
}

/// Validates the server version that a `restart` fault installs. Returns `Ok` for any other kind of fault.
pub(super) fn check_fault(field: &str, kind: &FaultKind) -> CheckResult {
    match kind {
        FaultKind::Restart {
            version: Some(version),
            ..
        } => check_version(&format!("{field}, version"), version),
        _ => Ok(()),
    }
}

fn check_version(field: &str, text: &str) -> CheckResult {
    if text
        .parse()
        .is_ok_and(|version| KNOWN_VERSIONS.contains(&version))
    {
        return Ok(());
    }
    let names = KNOWN_VERSIONS.map(|version| version.to_string()).join(", ");
    invalid(field, format!("must be one of {names}, not \"{text}\""))
}
