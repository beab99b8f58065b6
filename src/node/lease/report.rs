//! The lease deadlines that members report to each other. They travel in the response of the `Digest` call, which
//! waits for an applied index.

use super::SharedLeaseDeadlines;
use crate::pb::gatehousepb::{DigestResponse, LeaseDeadline};
use std::collections::BTreeSet;
use std::time::Duration;

impl SharedLeaseDeadlines {
    pub(in crate::node) fn report(&self, response: &mut DigestResponse) {
        let (deadlines, now) = (self.deadlines(), self.clock.mono());
        let leases = deadlines.all().map(|(id, lease)| LeaseDeadline {
            id,
            renewed_index: lease.record.renewed_index,
            remaining_nanos: u64::try_from(lease.deadline.saturating_sub(now).as_nanos())
                .unwrap_or(u64::MAX),
            may_be_late: lease.set_late_at.is_some(),
        });
        response.leases = leases.collect();
        response.term_start_index = deadlines.term_start_index;
    }

    /// Whether the deadline of lease `id` may be too late.
    pub(in crate::node) fn is_late(&self, id: i64) -> bool {
        (self.deadlines().get(id)).is_some_and(|lease| lease.set_late_at.is_some())
    }

    /// Returns the leases whose deadlines may be too late, and the highest applied index at which one of these was set.
    pub(in crate::node) fn late(&self) -> (BTreeSet<i64>, u64) {
        let deadlines = self.deadlines();
        let late = || (deadlines.all()).filter_map(|(id, lease)| Some((id, lease.set_late_at?)));
        let index = late().map(|(_, index)| index).max().unwrap_or(0);
        (late().map(|(id, _)| id).collect(), index)
    }

    /// Waits until a deadline may have been set late since the last call.
    pub(in crate::node) async fn wait_for_late(&self) {
        self.set_late.notified().await;
    }

    /// Shortens the deadlines that were set late up to `index` to those of a peer that has applied that index and an entry
    /// of `term`. Returns the leases for which the peer's are accurate, or `None` if there has been a later election.
    pub(in crate::node) fn adopt(
        &self,
        index: u64,
        term: u64,
        report: &DigestResponse,
    ) -> Option<Vec<i64>> {
        let (mut deadlines, now) = (self.deadlines(), self.clock.mono());
        if deadlines.election_term > term {
            return None;
        }
        if report.term_start_index <= index {
            deadlines.term_start_index = deadlines.term_start_index.max(report.term_start_index);
        }
        let mut accurate = Vec::new();
        for reported in &report.leases {
            let own = deadlines.get(reported.id);
            if own.is_some_and(|own| own.record.renewed_index == reported.renewed_index) {
                let remaining = Duration::from_nanos(reported.remaining_nanos);
                deadlines.adopt(reported.id, index, now.saturating_add(remaining));
                accurate.extend((!reported.may_be_late).then_some(reported.id));
            }
        }
        Some(accurate)
    }

    /// Records that the deadlines of `leases`, if they were set late up to `index`, need no further correction.
    pub(in crate::node) fn confirm(&self, leases: &BTreeSet<i64>, index: u64) {
        let mut deadlines = self.deadlines();
        for id in leases {
            deadlines.confirm(*id, index);
        }
    }
}
