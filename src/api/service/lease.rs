//! The Lease service. Renewals go through the raft log like all other lease changes, so the permission check and the
//! renewal happen at one log position, whichever member is the leader.

use super::Api;
use super::call::CallContext;
use super::error::ApiError;
use super::identity::ResolvedCaller;
use crate::audit::AuditedRequestResources;
use crate::pb::etcdserverpb as pb;
use crate::planted::{Bug, planted};
use crate::state::{ApplyResponse as Applied, LeaseGrant, Op};
use std::time::Duration;

impl Api {
    pub(in crate::api) async fn lease_grant(
        &self,
        call: &CallContext,
        message: pb::LeaseGrantRequest,
    ) -> Result<pb::LeaseGrantResponse, ApiError> {
        let mut id = message.id;
        while id == 0 {
            id = i64::from_ne_bytes(self.node.next_request_id().to_ne_bytes()) & i64::MAX;
        }
        // The minimum TTL depends on this member's flags, so it is applied here and the entry carries the final TTL.
        let ttl = message.ttl.max(shortest_ttl(self.node.config().election));
        let op = Op::LeaseGrant(LeaseGrant { id, ttl });
        let (header, applied) = self.write(call, op).await?;
        let Applied::LeaseGranted(LeaseGrant { id, ttl }) = applied else {
            unreachable!("unexpected result for a lease grant: {applied:?}")
        };
        Ok(pb::LeaseGrantResponse {
            header: Some(header),
            id,
            ttl,
            error: String::new(),
        })
    }

    pub(in crate::api) async fn lease_revoke(
        &self,
        call: &CallContext,
        message: pb::LeaseRevokeRequest,
    ) -> Result<pb::LeaseRevokeResponse, ApiError> {
        let (header, _) = self.write(call, Op::LeaseRevoke(message.id)).await?;
        let header = Some(header);
        Ok(pb::LeaseRevokeResponse { header })
    }

    /// Renews a lease for one request of a keep-alive stream.
    pub(in crate::api) async fn lease_keep_alive(
        &self,
        call: &CallContext,
        message: pb::LeaseKeepAliveRequest,
    ) -> Result<pb::LeaseKeepAliveResponse, ApiError> {
        let (header, applied) = self.write(call, Op::LeaseRenew(message.id)).await?;
        let Applied::LeaseRenewed(ttl) = applied else {
            unreachable!("unexpected result for a lease renewal: {applied:?}")
        };
        Ok(pb::LeaseKeepAliveResponse {
            header: Some(header),
            id: message.id,
            ttl: ttl.unwrap_or(0),
        })
    }

    pub(in crate::api) async fn lease_time_to_live(
        &self,
        call: &CallContext,
        message: pb::LeaseTimeToLiveRequest,
    ) -> Result<pb::LeaseTimeToLiveResponse, ApiError> {
        call.audit()
            .describe(|| AuditedRequestResources::lease(message.id, message.keys));
        let ResolvedCaller {
            mut caller,
            mut view,
        } = self.resolve_linearizable(call).await?;
        let (ttl, granted_ttl, keys) = loop {
            let Some((lease, keys)) = view.state.lease(&caller, message.id, message.keys)? else {
                break (-1, 0, Vec::new());
            };
            if let Some(left) = self.seconds_left(message.id, lease.ttl).await {
                break (left, lease.ttl, keys);
            }
            // The deadlines are ahead of the view, and the lease has ended in between.
            let next = view.applied_index() + 1;
            let newer = self.node.wait_applied(next, call.deadline()).await?;
            ResolvedCaller { caller, view } = self.resolve_after_read_index(call, newer).await?;
            self.report_served(call, &view);
        };
        Ok(pb::LeaseTimeToLiveResponse {
            header: Some(self.view_header(&view)),
            id: message.id,
            ttl,
            granted_ttl,
            keys,
        })
    }

    pub(in crate::api) async fn lease_leases(
        &self,
        call: &CallContext,
        pb::LeaseLeasesRequest {}: pb::LeaseLeasesRequest,
    ) -> Result<pb::LeaseLeasesResponse, ApiError> {
        call.audit().describe(AuditedRequestResources::all_leases);
        let ResolvedCaller { caller, view } = self.resolve_linearizable(call).await?;
        let ids = view.state.lease_ids(&caller)?;
        Ok(pb::LeaseLeasesResponse {
            header: Some(self.view_header(&view)),
            leases: ids.into_iter().map(|id| pb::LeaseStatus { id }).collect(),
        })
    }

    /// Returns the remaining TTL of lease `id` in whole seconds. It is 0 for a lease that has expired but is not revoked
    /// yet. Returns `None` if the lease is gone, or if its id now belongs to a lease with another TTL than `granted_ttl`.
    async fn seconds_left(&self, id: i64, granted_ttl: i64) -> Option<i64> {
        match self.node.corrected_lease_times(id).await {
            Some((ttl, left)) if ttl == granted_ttl => {
                Some(i64::try_from(left.as_secs()).unwrap_or(i64::MAX))
            }
            _ => planted(Bug::LeaseTimeRacesRevoke).then_some(0),
        }
    }
}

/// Returns the minimum lease TTL: 1.5 election timeouts, rounded up to whole seconds (as in etcd's
/// `server/etcdserver/server.go`). A lease must outlast a leader election, because it cannot be renewed without a
/// leader.
fn shortest_ttl(election: Duration) -> i64 {
    let nanos = (election * 3 / 2).as_nanos().div_ceil(1_000_000_000);
    i64::try_from(nanos).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn minimum_lease_ttl_exceeds_the_election_timeout() {
        assert_eq!(shortest_ttl(Duration::from_secs(1)), 2);
        assert_eq!(shortest_ttl(Duration::from_secs(2)), 3);
        assert_eq!(shortest_ttl(Duration::from_millis(100)), 1);
    }
}
