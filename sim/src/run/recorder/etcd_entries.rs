//! Translates the entries of etcd's log into the terms of a history: operations, member numbers and password ids.

use super::peer_url;
use crate::etcd::wal::RaftEntry;
use crate::run::credentials::password::password;
use gatehouse::pb::etcdserverpb as pb;
use gatehouse_judge::record::{CommittedEntry, Op};
use gatehouse_judge::text::Text;
use gatehouse_plans::calls::decode::{self, text};
use gatehouse_plans::calls::{is_logged_as, split_peer_urls};
use gatehouse_plans::plan::MEMBERS_MAX;
use prost::{DecodeError, Message, Oneof};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet};

/// The parts of etcd's `InternalRaftRequest` that a history needs.
#[derive(Message)]
struct LoggedRequest {
    #[prost(message, optional, tag = "100")]
    header: Option<RequestHeader>,
    #[prost(
        oneof = "Request",
        tags = "4, 5, 6, 7, 8, 9, 10, 11, 1000, 1011, 1012, 1013, 1100, 1101, 1102, 1103, 1104, 1105, 1106, 1107, \
                1200, 1201, 1202, 1203, 1204"
    )]
    request: Option<Request>,
}

#[derive(Message)]
struct RequestHeader {
    /// The highest two bytes are the lowest two of the proposing member's ID.
    #[prost(uint64, tag = "1")]
    id: u64,
    #[prost(bytes = "vec", tag = "2")]
    user: Vec<u8>,
    #[prost(uint64, tag = "3")]
    auth_revision: u64,
}

/// A request that names at most a user or a role. The token in a login's entry is not decoded.
#[derive(Message)]
struct Named {
    #[prost(string, tag = "1")]
    name: String,
}

#[derive(Message)]
struct Checkpoints {
    #[prost(message, repeated, tag = "1")]
    leases: Vec<Checkpoint>,
}

#[derive(Message)]
struct Checkpoint {
    #[prost(int64, tag = "1")]
    id: i64,
    #[prost(int64, tag = "2")]
    remaining_s: i64,
}

#[derive(Oneof)]
enum Request {
    #[prost(message, tag = "4")]
    Put(pb::PutRequest),
    #[prost(message, tag = "5")]
    Delete(pb::DeleteRangeRequest),
    #[prost(message, tag = "6")]
    Txn(pb::TxnRequest),
    #[prost(message, tag = "7")]
    Compact(pb::CompactionRequest),
    #[prost(message, tag = "8")]
    LeaseGrant(pb::LeaseGrantRequest),
    #[prost(message, tag = "9")]
    LeaseRevoke(pb::LeaseRevokeRequest),
    #[prost(message, tag = "10")]
    Alarm(pb::AlarmRequest),
    #[prost(message, tag = "11")]
    Checkpoints(Checkpoints),
    #[prost(message, tag = "1000")]
    AuthEnable(Named),
    #[prost(message, tag = "1011")]
    AuthDisable(Named),
    #[prost(message, tag = "1012")]
    Login(Named),
    #[prost(message, tag = "1013")]
    AuthStatus(Named),
    #[prost(message, tag = "1100")]
    UserAdd(pb::AuthUserAddRequest),
    #[prost(message, tag = "1101")]
    UserDelete(Named),
    #[prost(message, tag = "1102")]
    UserGet(Named),
    #[prost(message, tag = "1103")]
    ChangePassword(pb::AuthUserChangePasswordRequest),
    #[prost(message, tag = "1104")]
    GrantRole(pb::AuthUserGrantRoleRequest),
    #[prost(message, tag = "1105")]
    RevokeRole(pb::AuthUserRevokeRoleRequest),
    #[prost(message, tag = "1106")]
    UserList(Named),
    #[prost(message, tag = "1107")]
    RoleList(Named),
    #[prost(message, tag = "1200")]
    RoleAdd(Named),
    #[prost(message, tag = "1201")]
    RoleDelete(Named),
    #[prost(message, tag = "1202")]
    RoleGet(Named),
    #[prost(message, tag = "1203")]
    GrantPermission(pb::AuthRoleGrantPermissionRequest),
    #[prost(message, tag = "1204")]
    RevokePermission(pb::AuthRoleRevokePermissionRequest),
}

#[derive(Message)]
struct ConfChange {
    #[prost(int32, tag = "2")]
    kind: i32,
    #[prost(uint64, tag = "3")]
    id: u64,
    #[prost(bytes = "vec", tag = "4")]
    context: Vec<u8>,
}

const ADD_VOTER: i32 = 0;
const REMOVE: i32 = 1;
const UPDATE: i32 = 2;
const ADD_LEARNER: i32 = 3;

#[derive(Default, Deserialize)]
#[serde(default)]
struct ConfChangeContext {
    #[serde(rename = "peerURLs")]
    peer_urls: Option<Vec<String>>,
    #[serde(rename = "isPromote")]
    is_promotion: bool,
}

/// Translates the entries of one log, in order.
#[derive(Default)]
pub(super) struct EntryTranslator {
    /// Index of the last translated entry.
    pub(super) last_index: u64,
    /// Whether a forced new cluster has set `last_index` back.
    pub(super) has_forked: bool,
    /// The machine of each raft ID that an entry has added.
    machines: BTreeMap<u64, u64>,
    /// The password ids that calls have set, by user.
    passwords: BTreeMap<Text, BTreeSet<Text>>,
}

impl EntryTranslator {
    pub(super) fn note_call(&mut self, op: &Op) {
        if let Op::UserAdd { user, password } | Op::ChangePassword { user, password } = op {
            let ids = self.passwords.entry(user.clone()).or_default();
            ids.insert(password.clone());
        }
    }

    pub(super) fn translate(&mut self, raw: &RaftEntry) -> CommittedEntry {
        self.last_index = raw.index;
        let mut entry = CommittedEntry::default();
        entry.index = raw.index;
        // etcd 3.5 also logs requests of the v2 store, which have another format. They only concern the members' names.
        if raw.kind != 0 {
            entry.op = self.membership_change(raw).ok().flatten();
        } else if let Ok(LoggedRequest {
            header: Some(header),
            request: Some(request),
        }) = LoggedRequest::decode(raw.data.clone())
        {
            let mut machines = self.machines.iter();
            let proposer = machines.find(|(id, _)| **id << 48 == header.id >> 48 << 48);
            entry.member = proposer.map(|(_, machine)| *machine);
            (entry.user, entry.auth_revision) = (text(&header.user), header.auth_revision);
            if let Request::Checkpoints(Checkpoints { leases }) = &request {
                entry.checkpoints = leases.iter().map(|it| (it.id, it.remaining_s)).collect();
            }
            entry.op = self.op(request);
        }
        entry
    }

    fn membership_change(&mut self, raw: &RaftEntry) -> Result<Option<Op>, DecodeError> {
        let ConfChange { kind, id, context } = ConfChange::decode(raw.data.clone())?;
        let context: ConfChangeContext = serde_json::from_slice(&context).unwrap_or_default();
        let urls = context.peer_urls.unwrap_or_default();
        if kind != UPDATE
            && let Some(machine) = (1..=MEMBERS_MAX).find(|it| urls.contains(&peer_url(*it)))
        {
            self.machines.insert(id, machine);
        }
        Ok(self.machines.get(&id).and_then(|&member| match kind {
            ADD_VOTER if context.is_promotion => Some(Op::MemberPromote { new: member }),
            ADD_VOTER | ADD_LEARNER => Some(Op::MemberAdd {
                new: member,
                learner: kind == ADD_LEARNER,
            }),
            REMOVE => Some(Op::MemberRemove { old: member }),
            UPDATE => Some(Op::MemberUpdate {
                of: member,
                second_url: split_peer_urls(&urls).1.unwrap_or(0),
            }),
            _ => None,
        }))
    }

    #[rustfmt::skip]
    fn op(&self, request: Request) -> Option<Op> {
        Some(match request {
            Request::Put(put) => decode::put(&put),
            Request::Delete(delete) => decode::delete(&delete),
            Request::Txn(txn) => decode::txn(&txn),
            Request::Compact(it) => Op::Compact { revision: it.revision },
            Request::LeaseGrant(it) => Op::LeaseGrant { lease: it.id, ttl: it.ttl },
            Request::LeaseRevoke(it) => Op::LeaseRevoke { lease: it.id },
            Request::Alarm(alarm) => self.alarm(&alarm)?,
            Request::Checkpoints(_) => return None,
            Request::AuthEnable(_) => Op::AuthEnable {},
            Request::AuthDisable(_) => Op::AuthDisable {},
            Request::Login(it) => Op::Login { user: it.name.into(), password: Text::default() },
            Request::AuthStatus(_) => Op::AuthStatus {},
            Request::UserAdd(it) => Op::UserAdd {
                password: self.password_id(&it.name, &it.hashed_password),
                user: it.name.into(),
            },
            Request::UserDelete(it) => Op::UserDelete { user: it.name.into() },
            Request::UserGet(it) => Op::UserGet { user: it.name.into() },
            Request::ChangePassword(it) => Op::ChangePassword {
                password: self.password_id(&it.name, &it.hashed_password),
                user: it.name.into(),
            },
            Request::GrantRole(it) => Op::GrantRole { user: it.user.into(), role: it.role.into() },
            Request::RevokeRole(it) => Op::RevokeRole { user: it.name.into(), role: it.role.into() },
            Request::UserList(_) => Op::UserList {},
            Request::RoleList(_) => Op::RoleList {},
            Request::RoleAdd(it) => Op::RoleAdd { role: it.name.into() },
            Request::RoleDelete(it) => Op::RoleDelete { role: it.name.into() },
            Request::RoleGet(it) => Op::RoleGet { role: it.name.into() },
            Request::GrantPermission(it) => Op::GrantPermission { role: it.name.into(), grant: decode::grant(&it.perm?) },
            Request::RevokePermission(it) => Op::RevokePermission {
                role: it.role.into(),
                key: text(&it.key),
                range_end: text(&it.range_end),
            },
        })
    }

    fn alarm(&self, request: &pb::AlarmRequest) -> Option<Op> {
        use pb::alarm_request::AlarmAction::{Activate, Deactivate, Get};
        let of = self.machines.get(&request.member_id).copied().unwrap_or(0);
        match (request.action(), request.alarm()) {
            (Get, _) => Some(Op::Alarms {}),
            (Activate, pb::AlarmType::Nospace) => Some(Op::AlarmRaise { of }),
            (Deactivate, pb::AlarmType::Nospace) => Some(Op::AlarmDisarm { of }),
            _ => None,
        }
    }

    /// Returns the id of the password of `user` that has this hash. Returns an empty id if there is not exactly one, or if
    /// all calls have used one id, so that the hash is not needed to tell them apart.
    fn password_id(&self, user: &str, hash: &str) -> Text {
        let ids = self.passwords.get(user).filter(|ids| ids.len() > 1);
        let mut matching = ids
            .into_iter()
            .flatten()
            .filter(|id| is_logged_as(id, hash, &password));
        let id = matching.next().filter(|_| matching.next().is_none());
        id.cloned().unwrap_or_default()
    }
}
