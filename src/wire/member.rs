//! Protobuf conversions for membership operations in log entries, for alarms, and for the member descriptions sent to
//! clients and peers.

use crate::pb::etcdserverpb as rpc;
use crate::pb::gatehousepb as pb;
use crate::pb::gatehousepb::internal_member_request::Op as PbOp;
use crate::state::{
    Alarm, AlarmChange, MemberAdd, MemberOp, MemberPublish, MemberRecord, MemberRole,
};

pub(super) fn member_to_pb(op: &MemberOp) -> pb::InternalMemberRequest {
    let op = match op {
        MemberOp::Unchecked(op) => return member_to_pb(op),
        MemberOp::Publish(attributes) => PbOp::Publish(pb::MemberPublish {
            id: attributes.id,
            name: attributes.name.clone(),
            client_urls: attributes.client_urls.clone(),
        }),
        MemberOp::Add(add) => PbOp::Add(pb::MemberAdd {
            id: add.id,
            peer_urls: add.peer_urls.clone(),
            is_learner: add.learner,
        }),
        MemberOp::Remove(id) => PbOp::Remove(*id),
        MemberOp::Update(id, peer_urls) => PbOp::Update(pb::MemberUpdate {
            id: *id,
            peer_urls: peer_urls.clone(),
        }),
        MemberOp::Promote(id) => PbOp::Promote(*id),
        MemberOp::Alarm(change) => PbOp::Alarm(pb::MemberAlarm {
            id: change.id,
            alarm: alarm_to_pb(change.alarm) as i32,
            active: change.active,
        }),
    };
    pb::InternalMemberRequest { op: Some(op) }
}

/// Converts a membership operation from protobuf. Returns `None` if this Gatehouse version does not know the operation.
pub(super) fn member_from_pb(request: pb::InternalMemberRequest) -> Option<MemberOp> {
    Some(match request.op? {
        PbOp::Publish(attributes) => MemberOp::Publish(MemberPublish {
            id: attributes.id,
            name: attributes.name,
            client_urls: attributes.client_urls,
        }),
        PbOp::Add(add) => MemberOp::Add(MemberAdd {
            id: add.id,
            peer_urls: add.peer_urls,
            learner: add.is_learner,
        }),
        PbOp::Remove(id) => MemberOp::Remove(id),
        PbOp::Update(update) => MemberOp::Update(update.id, update.peer_urls),
        PbOp::Promote(id) => MemberOp::Promote(id),
        PbOp::Alarm(change) => MemberOp::Alarm(AlarmChange {
            id: change.id,
            alarm: alarm_from_pb(change.alarm)?,
            active: change.active,
        }),
    })
}

pub(crate) fn alarm_to_pb(alarm: Alarm) -> rpc::AlarmType {
    match alarm {
        Alarm::NoSpace => rpc::AlarmType::Nospace,
        Alarm::Corrupt => rpc::AlarmType::Corrupt,
    }
}

/// Converts an alarm type from protobuf. Returns `None` for the type `NONE`, and for a type that this Gatehouse version
/// does not know.
pub(crate) fn alarm_from_pb(alarm: i32) -> Option<Alarm> {
    match rpc::AlarmType::try_from(alarm).ok()? {
        rpc::AlarmType::None => None,
        rpc::AlarmType::Nospace => Some(Alarm::NoSpace),
        rpc::AlarmType::Corrupt => Some(Alarm::Corrupt),
    }
}

/// Converts a member record to the `Member` message that clients and peers see.
pub(crate) fn member_record_to_pb(id: u64, record: &MemberRecord) -> rpc::Member {
    rpc::Member {
        id,
        name: record.name.clone(),
        peer_ur_ls: record.peer_urls.clone(),
        client_ur_ls: record.client_urls.clone(),
        is_learner: record.role == MemberRole::Learner,
    }
}
