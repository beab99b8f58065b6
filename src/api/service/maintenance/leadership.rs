//! The `MoveLeader` RPC, which transfers leadership to another member, for example before maintenance.

use crate::api::service::Api;
use crate::api::service::call::CallContext;
use crate::api::service::error::{ApiError, RequestError};
use crate::audit::AuditedRequestResources;
use crate::pb::etcdserverpb as pb;
use crate::state::{MemberRole, RpcAuthorisationRequirement};

impl Api {
    /// Handles the `MoveLeader` RPC, which transfers the raft leadership to another member. The response is sent once
    /// this member sees the target as the leader.
    ///
    /// The RPC must be sent to the current leader. The method first checks the client's permission, and then checks
    /// that this member is the leader. etcd checks in the same order (`server/etcdserver/api/v3rpc/maintenance.go`).
    pub(in crate::api) async fn move_leader(
        &self,
        call: &CallContext,
        message: pb::MoveLeaderRequest,
    ) -> Result<pb::MoveLeaderResponse, ApiError> {
        call.audit()
            .describe(|| AuditedRequestResources::member(message.target_id));
        let view = self
            .authorise_admin(
                call,
                const { RpcAuthorisationRequirement::of("MoveLeader") },
            )
            .await?;
        self.node.check_leads()?;
        let to = message.target_id;
        let successor = view.state.member(to);
        if successor.is_none_or(|member| member.role != MemberRole::Voter) {
            return Err(RequestError::BadTransferee.into());
        }
        self.node.move_leader(to, call.deadline()).await?;
        // etcd omits the header in this response.
        Ok(pb::MoveLeaderResponse { header: None })
    }
}
