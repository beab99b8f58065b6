//! etcd's alarms during the replay of its write-ahead log, and the restrictions that follow from them.

use super::super::super::etcd::{EtcdBuckets, EtcdRelease};
use crate::pb::etcdserverpb::{AlarmMember, AlarmRequest, AlarmType, alarm_request::AlarmAction};
use bytes::Bytes;
use prost::Message as _;

pub(super) struct Alarms {
    active: Vec<AlarmMember>,
    /// The kinds of alarm for which etcd rejects requests.
    enforced: Vec<i32>,
    /// Whether only the kind of alarm that was raised last is enforced, and none after any kind has been cleared. This
    /// holds before etcd 3.6, until the next restart.
    enforces_latest_only: bool,
}

impl Alarms {
    pub(super) fn load(buckets: &EtcdBuckets) -> Alarms {
        let rows = buckets.alarms.0.keys();
        let active: Vec<_> = rows
            .filter_map(|row| AlarmMember::decode(row.clone()).ok())
            .collect();
        Alarms {
            enforced: active.iter().map(|active| active.alarm).collect(),
            active,
            enforces_latest_only: buckets.release < Some(EtcdRelease(3, 6)),
        }
    }

    pub(super) fn save(self, buckets: &mut EtcdBuckets) {
        let rows = self.active.iter().map(|alarm| alarm.encode_to_vec().into());
        buckets.alarms.0 = rows.map(|row| (row, Bytes::new())).collect();
    }

    /// Whether etcd rejects the requests that an alarm of this `kind` forbids.
    pub(super) fn enforces(&self, kind: AlarmType) -> bool {
        self.enforced.contains(&kind.into())
    }

    pub(super) fn apply(&mut self, request: AlarmRequest) {
        let (member_id, alarm) = (request.member_id, request.alarm);
        let named = AlarmMember { member_id, alarm };
        let has_kind = |active: &[AlarmMember]| active.iter().any(|active| active.alarm == alarm);
        let had_kind = has_kind(&self.active);
        match request.action() {
            AlarmAction::Activate if alarm != 0 && !self.active.contains(&named) => {
                self.active.push(named);
            }
            AlarmAction::Deactivate => self.active.retain(|active| *active != named),
            AlarmAction::Activate | AlarmAction::Get => {}
        }
        if had_kind == has_kind(&self.active) || request.alarm() == AlarmType::None {
            return;
        }
        let keeps_others = !self.enforces_latest_only;
        self.enforced.retain(|kind| keeps_others && *kind != alarm);
        self.enforced.extend((!had_kind).then_some(alarm));
    }
}
