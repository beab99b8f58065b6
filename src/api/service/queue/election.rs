//! The Election service, except for `Observe`.

use super::super::Api;
use super::super::call::CallContext;
use super::super::error::{ApiError, LockOrElectionError, RequestError};
use super::acquire::LockOrCampaignRequest;
use super::entry::{created_at, queue_range};
use crate::pb::etcdserverpb::{RangeRequest, ResponseHeader, range_request};
use crate::pb::v3electionpb as pb;
use crate::state::{ApplyResponse, DeleteRange, KeyAndRangeEnd, Op, Put, Txn, TxnOp};
use range_request::{SortOrder, SortTarget};
use std::sync::Arc;

impl Api {
    pub(in crate::api) async fn campaign(
        self: &Arc<Self>,
        call: &CallContext,
        message: pb::CampaignRequest,
    ) -> Result<pb::CampaignResponse, ApiError> {
        let pb::CampaignRequest { name, lease, value } = message;
        let request = LockOrCampaignRequest {
            name: name.clone(),
            value,
            lease,
        };
        let acquired = match self.acquire(call, request).await {
            // A candidate whose session has expired is reported as not being the leader.
            Err(ApiError::Queue(LockOrElectionError::SessionExpired)) => {
                return Err(LockOrElectionError::NotLeader.into());
            }
            acquired => acquired?,
        };
        let leader = pb::LeaderKey {
            name,
            key: acquired.key,
            rev: acquired.create_revision,
            lease: acquired.lease,
        };
        Ok(pb::CampaignResponse {
            header: Some(acquired.header),
            leader: Some(leader),
        })
    }

    pub(in crate::api) async fn proclaim(
        &self,
        call: &CallContext,
        message: pb::ProclaimRequest,
    ) -> Result<pb::ProclaimResponse, ApiError> {
        let leader = validate_leader_key(message.leader)?;
        let put = TxnOp::Put(Put {
            key: leader.key.clone(),
            value: message.value,
            lease: leader.lease,
            // If the request names no lease, the key keeps its current lease.
            ignore_lease: leader.lease == 0,
            ..Put::default()
        });
        let (header, is_leader) = self.execute_if_leader(call, &leader, put).await?;
        if !is_leader {
            return Err(LockOrElectionError::NotLeader.into());
        }
        let header = Some(header);
        Ok(pb::ProclaimResponse { header })
    }

    /// Handles the Resign RPC of etcd's Election service, with which a client gives up the leadership of an election.
    /// If the client is no longer the leader, the call succeeds but has no effect.
    pub(in crate::api) async fn resign(
        &self,
        call: &CallContext,
        message: pb::ResignRequest,
    ) -> Result<pb::ResignResponse, ApiError> {
        let leader = validate_leader_key(message.leader)?;
        let delete = TxnOp::DeleteRange(DeleteRange {
            range: KeyAndRangeEnd::single(&leader.key),
            prev_kv: false,
        });
        let (header, _) = self.execute_if_leader(call, &leader, delete).await?;
        let header = Some(header);
        Ok(pb::ResignResponse { header })
    }

    pub(in crate::api) async fn leader(
        &self,
        call: &CallContext,
        message: pb::LeaderRequest,
    ) -> Result<pb::LeaderResponse, ApiError> {
        let KeyAndRangeEnd { key, range_end } = queue_range(&message.name);
        let first = RangeRequest {
            key,
            range_end,
            limit: 1,
            sort_order: SortOrder::Ascend.into(),
            sort_target: SortTarget::Create.into(),
            ..Default::default()
        };
        let found = self.range(call, first).await?;
        let Some(kv) = found.kvs.into_iter().next() else {
            return Err(LockOrElectionError::NoLeader.into());
        };
        Ok(pb::LeaderResponse {
            header: found.header,
            kv: Some(kv),
        })
    }

    /// Executes `op` only if `leader` is still the leader of its election in etcd's Election service. That is the case
    /// if the leader's key still exists with the same create revision. The boolean in the result is true if `op` was
    /// executed.
    async fn execute_if_leader(
        &self,
        call: &CallContext,
        leader: &pb::LeaderKey,
        op: TxnOp,
    ) -> Result<(ResponseHeader, bool), ApiError> {
        let txn = Txn {
            compares: vec![created_at(&leader.key, leader.rev)],
            success: vec![op],
            failure: Vec::new(),
        };
        let (header, applied) = self.write(call, Op::Txn(txn)).await?;
        let ApplyResponse::Txn(done) = applied else {
            unreachable!("unexpected result for a transaction: {applied:?}")
        };
        Ok((header, done.succeeded))
    }
}

fn validate_leader_key(leader: Option<pb::LeaderKey>) -> Result<pb::LeaderKey, RequestError> {
    let leader = leader.ok_or(RequestError::NoLeaderKey)?;
    if leader.key.is_empty() {
        return Err(RequestError::EmptyKey);
    }
    Ok(leader)
}
