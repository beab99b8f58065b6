//! Calls that look after the cluster.

use super::request::unfit;
use super::{Wire, answer};
use gatehouse::pb::etcdserverpb as pb;
use gatehouse::pb::etcdserverpb::alarm_request::AlarmAction;
use gatehouse_judge::record::{Op, Reply};
use tonic::Status;

impl Wire<'_> {
    pub(super) async fn maintenance(&self, op: &Op) -> Result<Reply, Status> {
        let mut maintenance = self.maintenance.clone();
        // Whom a client means without knowing its id is no member.
        let id = |member: &u64| self.site.id_of(*member).unwrap_or_default();
        match op {
            Op::MemberList {} => {
                let message = pb::MemberListRequest { linearizable: true };
                let mut cluster = self.cluster.clone();
                let answer = self.finish(cluster.member_list(self.request(message)));
                Ok(answer::header(answer.await?.header.as_ref()))
            }
            Op::Compact { revision } => {
                let message = pb::CompactionRequest {
                    revision: *revision,
                    physical: false,
                };
                let mut kv = self.kv.clone();
                let answer = self.finish(kv.compact(self.request(message)));
                Ok(answer::header(answer.await?.header.as_ref()))
            }
            Op::Alarms {} | Op::AlarmRaise { .. } | Op::AlarmDisarm { .. } => {
                let (action, member) = match op {
                    Op::AlarmRaise { of } => (AlarmAction::Activate, Some(of)),
                    Op::AlarmDisarm { of } => (AlarmAction::Deactivate, Some(of)),
                    _ => (AlarmAction::Get, None),
                };
                // It may be about anybody, and so about a machine that never was a member, by its number.
                let named = |member: &u64| self.site.id_of(*member).unwrap_or(*member);
                let (member_id, alarm) = match member {
                    Some(member) => (named(member), pb::AlarmType::Nospace),
                    None => (0, pb::AlarmType::None),
                };
                let message = pb::AlarmRequest {
                    action: action.into(),
                    member_id,
                    alarm: alarm.into(),
                };
                let answer = self.finish(maintenance.alarm(self.request(message)));
                Ok(answer::header(answer.await?.header.as_ref()))
            }
            Op::MoveLeader { to } => {
                let message = pb::MoveLeaderRequest { target_id: id(to) };
                self.finish(maintenance.move_leader(self.request(message)))
                    .await?;
                Ok(done())
            }
            Op::Defragment {} => {
                let message = pb::DefragmentRequest {};
                self.finish(maintenance.defragment(self.request(message)))
                    .await?;
                Ok(done())
            }
            other => Err(unfit(other)),
        }
    }
}

/// The answer to a call that takes a while. Its header is left out: it tells the revision of the end, and not of the state in which
/// the caller was let in.
fn done() -> Reply {
    Reply::default()
}
