//! Calls that change the cluster's membership.

use super::request::unfit;
use super::{Wire, answer};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_judge::record::{Op, Reply};
use tonic::Status;

impl Wire<'_> {
    pub(super) async fn member(&self, op: &Op) -> Result<Reply, Status> {
        let mut cluster = self.cluster.clone();
        // A machine that has never been a member has no ID. Send 0, which matches no member.
        let id = |member: &u64| self.site.id_of(*member).unwrap_or_default();
        let header = match op {
            Op::MemberAdd { new, learner } => {
                let message = pb::MemberAddRequest {
                    peer_ur_ls: vec![self.site.peer_url(*new)],
                    is_learner: *learner,
                };
                let answer = cluster.member_add(self.request(message));
                self.finish(answer).await?.header
            }
            Op::MemberRemove { old } => {
                let message = pb::MemberRemoveRequest { id: id(old) };
                let answer = cluster.member_remove(self.request(message));
                self.finish(answer).await?.header
            }
            Op::MemberPromote { new } => {
                let message = pb::MemberPromoteRequest { id: id(new) };
                let answer = cluster.member_promote(self.request(message));
                self.finish(answer).await?.header
            }
            other => return Err(unfit(other)),
        };
        Ok(answer::header(header.as_ref()))
    }
}
