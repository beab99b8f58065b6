//! Validates the server versions that a plan gives its members.

use super::value::{Checked, wrong};
use crate::plan::{FaultKind, Plan};
use gatehouse::state::Version;

/// The server versions that simulated members can run.
const KNOWN: [Version; 4] = [Version::OLDEST, Version::V0_2, Version::V0_3, Version::V0_4];

impl Plan {
    /// Checks `cluster.versions`, the initial version of each member.
    pub(super) fn check_versions(&self) -> Checked {
        let versions = &self.cluster.versions;
        let field = "cluster.versions";
        if versions.len() as u64 > self.cluster.members {
            let (named, members) = (versions.len(), self.cluster.members);
            return wrong(field, format!("{named} versions for {members} members"));
        }
        versions
            .iter()
            .try_for_each(|version| known(field, version))
    }
}

/// Checks the version of a `restart` fault. Accepts all other kinds of faults.
pub(super) fn fault(field: &str, kind: &FaultKind) -> Checked {
    match kind {
        FaultKind::Restart {
            version: Some(version),
            ..
        } => known(&format!("{field}, version"), version),
        _ => Ok(()),
    }
}

fn known(field: &str, text: &str) -> Checked {
    if text.parse().is_ok_and(|version| KNOWN.contains(&version)) {
        return Ok(());
    }
    let names = KNOWN.map(|version| version.to_string()).join(", ");
    wrong(field, format!("members can have {names}, not \"{text}\""))
}
