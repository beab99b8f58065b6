//! The lives of the leases in Gatehouse's log.

use super::pass::RaftLogReplayState;
use super::{AgreedLogEntry, ClientCall};
use crate::record::Op;
use std::collections::BTreeMap;

/// The time from a grant or a renewal of a lease to its next renewal or its end.
#[derive(Clone, Copy)]
pub(crate) struct LeasePeriod<'e> {
    pub(crate) id: i64,
    pub(crate) grant: &'e ClientCall<'e>,
    /// The TTL in seconds. Unless `is_ttl_known`, the member may have granted more.
    pub(crate) ttl: i64,
    pub(crate) is_ttl_known: bool,
    pub(crate) start: &'e AgreedLogEntry<'e>,
    /// The entry that ends the period. An expiry has no call.
    pub(crate) end: Option<&'e AgreedLogEntry<'e>>,
}

/// Returns the shortest TTL that a member grants, in seconds: one and a half election timeouts.
pub(crate) fn shortest_ttl(election_ms: u64) -> i64 {
    election_ms.saturating_mul(3).div_ceil(2_000).cast_signed()
}

impl<'e> LeasePeriod<'e> {
    /// Returns the periods in the replayed part of the log, by ID and then by time.
    pub(crate) fn all(pass: &RaftLogReplayState<'e>) -> Vec<LeasePeriod<'e>> {
        let (evidence, mut ended) = (pass.evidence, Vec::new());
        let mut live: BTreeMap<i64, LeasePeriod<'e>> = BTreeMap::new();
        let entries = evidence.log.entries().filter(|entry| entry.is_ok());
        for start in entries.take_while(|entry| entry.applied.index < pass.stop_index) {
            let call = start.call.map(|call| evidence.run.call(call));
            let previous = match (call.map(|call| (call, call.op)), &start.applied.lease) {
                (Some((grant, &Op::LeaseGrant { lease: id, ttl })), _) => {
                    let shortest = evidence
                        .history
                        .header
                        .limits
                        .map(|it| shortest_ttl(it.election_ms));
                    let known = shortest
                        .map(|it| it.max(ttl))
                        .or(grant.reply().and_then(|it| it.ttl));
                    let period = LeasePeriod {
                        id,
                        grant,

                        ttl: known.unwrap_or(ttl),
                        is_ttl_known: known.is_some(),
                        start,
                        end: None,
                    };
                    live.insert(id, period)
                }
                (Some((_, Op::LeaseKeepAlive { lease })), _) => (live.get_mut(lease))
                    .map(|it| std::mem::replace(it, LeasePeriod { start, ..*it })),
                (Some((_, Op::LeaseRevoke { lease })), _) => live.remove(lease),
                // An expiry has no effect if a renewal has overtaken it.
                (None, Some(expiry))
                    if live
                        .get(&expiry.lease)
                        .is_some_and(|it| it.start.applied.index == expiry.renewed_index) =>
                {
                    live.remove(&expiry.lease)
                }
                _ => None,
            };
            let end = Some(start);
            ended.extend(previous.map(|period| LeasePeriod { end, ..period }));
        }
        ended.extend(live.into_values());
        ended.sort_by_key(|period| period.id);
        ended
    }

    /// Whether the state at the log index `index` lies in this period.
    pub(crate) fn contains(&self, index: u64) -> bool {
        self.start.applied.index <= index && self.end.is_none_or(|end| index < end.applied.index)
    }
}
