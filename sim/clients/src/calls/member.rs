//! Calls that change the cluster's membership.

use super::request::unsupported_op;
use super::{CallContext, reply};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_judge::record::{Op, Reply};
use tonic::Status;

impl CallContext<'_> {
    pub(super) async fn member(&self, op: &Op) -> Result<Reply, Status> {
        let mut cluster = self.cluster.clone();
        // A machine that has never been a member has no ID. Send 0, which matches no member.
        let id = |member: &u64| self.environment.id_of(*member).unwrap_or_default();
        let (header, members) = match op {
            Op::MemberAdd { new, learner } => {
                let message = pb::MemberAddRequest {
                    peer_ur_ls: vec![self.environment.peer_url(*new)],
                    is_learner: *learner,
                };
                let response = cluster.member_add(self.request(message));
                let response = self.await_response(response).await?;
                if let Some(member) = response.member {
                    self.environment.member_added(*new, member.id);
                }
                (response.header, response.members)
            }
            Op::MemberRemove { old } => {
                let message = pb::MemberRemoveRequest { id: id(old) };
                let response = cluster.member_remove(self.request(message));
                let response = self.await_response(response).await?;
                (response.header, response.members)
            }
            Op::MemberPromote { new } => {
                let message = pb::MemberPromoteRequest { id: id(new) };
                let response = cluster.member_promote(self.request(message));
                let response = self.await_response(response).await?;
                (response.header, response.members)
            }
            other => return Err(unsupported_op(other)),
        };
        self.report_members(&members);
        Ok(reply::header(header.as_ref()))
    }
}
