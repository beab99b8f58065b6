//! Keeps a recovered cluster running until its short leases are due, so that one that does not expire shows.

use crate::run::context::RunContext;
use gatehouse_judge::record::{HistoryEventKind, Op};
use madsim::time::TimeHandle;
use std::collections::BTreeMap;
use std::time::Duration;

/// Longest wait, because every simulated second costs CPU time.
const WAIT_MAX: Duration = Duration::from_secs(8);

pub(crate) async fn wait_for_leases(context: &RunContext) {
    let (limits, now) = (context.plan.time_limits(), TimeHandle::current().elapsed());
    // The TTL and the time of the last renewal, by ID.
    let mut leases = BTreeMap::new();
    context.recorder.for_each_event(|event| {
        let at = Duration::from_micros(event.at_us);
        match &event.what {
            HistoryEventKind::Invoke { op, .. } => match **op {
                Op::LeaseGrant { lease, ttl } => {
                    // A grant fails if the ID is in use.
                    let known = leases.entry(lease).or_insert((0, at));
                    *known = (ttl.unsigned_abs().max(known.0), at);
                }
                Op::LeaseKeepAlive { lease } => {
                    leases.entry(lease).and_modify(|it| it.1 = at);
                }
                _ => {}
            },
            HistoryEventKind::Role { leader: true, .. } => {
                leases.values_mut().for_each(|it| it.1 = at)
            }
            _ => {}
        }
    });
    let margin = Duration::from_millis(limits.response_ms);
    let shortest = Duration::from_millis(2 * limits.election_ms);
    let waits = leases.values().map(|(ttl, renewed)| {
        let ttl = Duration::from_secs(*ttl).max(shortest);
        ttl.saturating_add(*renewed + margin).saturating_sub(now)
    });
    // The other half of the limit is left for the probes.
    let left = Duration::from_millis(context.plan.limit_ms / 2).saturating_sub(now);
    if let Some(wait) = waits.filter(|wait| *wait <= WAIT_MAX.min(left)).max() {
        tokio::time::sleep(wait).await;
        context.recorder.extend_to_now();
    }
}
