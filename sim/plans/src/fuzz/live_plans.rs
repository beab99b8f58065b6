//! Generates test plans for real clusters.

use super::live::{SharedOrDisposableCluster, for_real_members};
use super::profile::FuzzProfile;
use super::table;
use super::target::Target;
use crate::plan::Plan;

/// Time limit for running one plan on a real cluster, in milliseconds. It is many times the usual duration of a plan.
const LIMIT_MS: u64 = 60_000;

/// Generates a test plan for a real cluster from `seed`. The result passes [`Plan::check`], and needs no further changes
/// by [`super::adapt_to_cluster`].
pub fn generate_live_plan(seed: u64, cluster_use: SharedOrDisposableCluster) -> Plan {
    Plan {
        name: "live".to_owned(),
        why: format!(
            "Generated from seed {seed} for a real cluster, which is checked by its responses alone."
        ),
        limit_ms: LIMIT_MS,
        ..table::plan(Target::Cluster(cluster_use), FuzzProfile::Auth, seed)
    }
}

/// Like [`generate_live_plan`], with only the calls that [`for_real_members`] keeps.
pub fn live_plan(seed: u64) -> Plan {
    let mut plan = generate_live_plan(seed, SharedOrDisposableCluster::Shared);
    for_real_members(&mut plan);
    plan
}
