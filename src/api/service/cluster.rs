//! The Cluster service: lists and changes members. Like any other write, a membership change is checked when its log
//! entry is applied. The id of a new member is generated here.

use super::Api;
use super::call::CallContext;
use super::error::{ApiError, RequestError};
use super::identity::ResolvedCaller;
use crate::audit::AuditedRequestResources;
use crate::node::NodeError;
use crate::pb::etcdserverpb as pb;
use crate::platform::{address_in, unix_socket_path};
use crate::state::{
    ApplyResponse as Applied, MemberAdd, MemberOp, Op, RpcAuthorisationRequirement, Version,
};
use crate::wire::member_record_to_pb;

impl Api {
    /// Sets whether this member proposes membership changes that may cost the cluster its quorum.
    pub(in crate::api) fn skipping_reconfig_check(mut self, skips: bool) -> Api {
        self.skips_reconfig_check = skips;
        self
    }

    /// Lists the members. Unless the request is linearizable, it is answered from this member's local state and so
    /// works without a leader.
    pub(in crate::api) async fn member_list(
        &self,
        call: &CallContext,
        message: pb::MemberListRequest,
    ) -> Result<pb::MemberListResponse, ApiError> {
        let ResolvedCaller { caller, view } = if message.linearizable {
            self.resolve_linearizable(call).await?
        } else {
            let resolved = self.resolve(call, self.node.view()).await?;
            self.report_served(call, &resolved.view);
            resolved
        };
        view.state.check_requirement(
            const { RpcAuthorisationRequirement::of("MemberList") },
            &caller,
        )?;
        let members = view.state.members();
        Ok(pb::MemberListResponse {
            header: Some(self.view_header(&view)),
            members: members
                .map(|(id, member)| member_record_to_pb(id, member))
                .collect(),
        })
    }

    pub(in crate::api) async fn member_add(
        &self,
        call: &CallContext,
        message: pb::MemberAddRequest,
    ) -> Result<pb::MemberAddResponse, ApiError> {
        let mut id = 0;
        while id == 0 {
            id = self.node.next_request_id();
        }
        let add = MemberAdd {
            id,
            peer_urls: message.peer_ur_ls,
            learner: message.is_learner,
        };
        let (header, members) = self.change_members(call, MemberOp::Add(add)).await?;
        Ok(pb::MemberAddResponse {
            header: Some(header),
            member: members.iter().find(|member| member.id == id).cloned(),
            members,
        })
    }

    pub(in crate::api) async fn member_remove(
        &self,
        call: &CallContext,
        message: pb::MemberRemoveRequest,
    ) -> Result<pb::MemberRemoveResponse, ApiError> {
        let (header, members) = self
            .change_members(call, MemberOp::Remove(message.id))
            .await?;
        Ok(pb::MemberRemoveResponse {
            header: Some(header),
            members,
        })
    }

    pub(in crate::api) async fn member_update(
        &self,
        call: &CallContext,
        message: pb::MemberUpdateRequest,
    ) -> Result<pb::MemberUpdateResponse, ApiError> {
        let op = MemberOp::Update(message.id, message.peer_ur_ls);
        let (header, members) = self.change_members(call, op).await?;
        Ok(pb::MemberUpdateResponse {
            header: Some(header),
            members,
        })
    }

    pub(in crate::api) async fn member_promote(
        &self,
        call: &CallContext,
        message: pb::MemberPromoteRequest,
    ) -> Result<pb::MemberPromoteResponse, ApiError> {
        let (header, members) = self
            .change_members(call, MemberOp::Promote(message.id))
            .await?;
        Ok(pb::MemberPromoteResponse {
            header: Some(header),
            members,
        })
    }

    /// Proposes a membership change and returns the member list after the change.
    async fn change_members(
        &self,
        call: &CallContext,
        op: MemberOp,
    ) -> Result<(pb::ResponseHeader, Vec<pb::Member>), ApiError> {
        call.audit()
            .describe(|| AuditedRequestResources::of_member_op(&op));
        if let MemberOp::Add(MemberAdd { peer_urls, .. }) | MemberOp::Update(_, peer_urls) = &op {
            check_urls(peer_urls, self.cluster_version())?;
        }
        // Members before 0.5 would check the change anyway, and then disagree about the outcome.
        let is_unchecked = self.skips_reconfig_check
            && self.cluster_version() >= Version::V0_5
            && !matches!(op, MemberOp::Update(..));
        let op = match is_unchecked {
            true => MemberOp::Unchecked(Box::new(op)),
            false => op,
        };
        let written = self.write(call, Op::Member(op)).await;
        // A leader rejects a change after a check on its own state, which is stale if it has been deposed.
        if let Err(ApiError::Node(NodeError::Hindered(_))) = written {
            (self.authorise_admin(call, RpcAuthorisationRequirement::Admin)).await?;
        }
        let (header, applied) = written?;
        let Applied::Members(members) = applied else {
            unreachable!("unexpected result for a membership change: {applied:?}")
        };
        let members = members.iter();
        let members = members.map(|(id, member)| member_record_to_pb(*id, member));
        Ok((header, members.collect()))
    }
}

/// Checks that `urls` is not empty, and that each peer URL holds an address that other members can connect to. The URL
/// of a Unix socket needs cluster version 0.5 or later, because older Gatehouse versions cannot connect to one.
fn check_urls(urls: &[String], cluster_version: Version) -> Result<(), RequestError> {
    let is_usable = |url: &String| {
        address_in(url).is_some()
            && (unix_socket_path(url).is_none() || cluster_version >= Version::V0_5)
    };
    if urls.is_empty() || !urls.iter().all(is_usable) {
        return Err(RequestError::BadMemberUrls);
    }
    Ok(())
}
