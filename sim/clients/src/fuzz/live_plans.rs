//! Generates test plans for real clusters.

use super::live::{SharedOrDisposableCluster, for_real_members};
use super::profile::FuzzProfile;
use super::table;
use super::target::Target;
use crate::plan::Plan;
use gatehouse_judge::record::Op;

/// Time limit for running one plan on a real cluster, in milliseconds. It is many times the usual duration of a plan.
const LIMIT_MS: u64 = 60_000;

/// Timeout of the main client's calls that can wait for a lock or a leader. With the default, a series of them would
/// exceed [`LIMIT_MS`].
const WAIT_MS: u64 = 300;

/// Generates a test plan for a real cluster from `seed`. The result passes [`Plan::check`], and needs no further changes
/// by [`super::adapt_to_cluster`].
pub fn generate_live_plan(seed: u64, cluster_use: SharedOrDisposableCluster) -> Plan {
    let mut plan = Plan {
        name: "live".to_owned(),
        why: format!(
            "Generated from seed {seed} for a real cluster, which is checked by its responses alone."
        ),
        limit_ms: LIMIT_MS,
        ..table::plan(Target::Cluster(cluster_use), FuzzProfile::Auth, seed)
    };
    for step in plan
        .clients
        .iter_mut()
        .take(1)
        .flat_map(|main| &mut main.steps)
    {
        if matches!(
            step.op,
            Op::Lock { .. } | Op::Campaign { .. } | Op::Observe { .. }
        ) {
            step.when.timeout_ms.get_or_insert(WAIT_MS);
        }
    }
    plan
}

/// Like [`generate_live_plan`], with only the calls that [`for_real_members`] keeps.
pub fn live_plan(seed: u64) -> Plan {
    let mut plan = generate_live_plan(seed, SharedOrDisposableCluster::Shared);
    for_real_members(&mut plan);
    plan
}
