//! Begins and ends the part of a run in which members of etcd stall.

use super::scheduled_crash::{CRASH_DOWNTIME, trigger};
use crate::run::cluster::{EtcdMembers, StallInjector};
use crate::run::context::RunContext;
use std::sync::Arc;

pub(in crate::run) fn start(context: &Arc<RunContext>) {
    if let Some(members) = context.cluster.etcd()
        && !context.plan.stalls.is_empty()
    {
        let RunContext {
            plan,
            seed,
            labels,
            recorder,
            ..
        } = &**context;
        members.start_stalls(StallInjector::new(
            (plan, *seed),
            labels,
            recorder,
            trigger(context),
        ));
    }
}

/// Returns when the stalls that have begun are over, and the members that crashed have restarted.
pub(in crate::run) async fn finish(context: &RunContext) {
    if let Some(end) = context.cluster.etcd().and_then(EtcdMembers::stop_stalls) {
        tokio::time::sleep_until(end + 2 * CRASH_DOWNTIME).await;
    }
}
