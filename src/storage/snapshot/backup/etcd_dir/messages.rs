//! The protobuf messages in etcd's write-ahead log and `.snap` files. Only the fields that a conversion needs are
//! declared. Entries of etcd 3.4 contain passwords in the clear, so no message may be logged.

use crate::pb::etcdserverpb as pb;
use bytes::Bytes;
use prost::{Message, Oneof};

/// One record of a segment file.
#[derive(Clone, PartialEq, Message)]
pub(super) struct WalRecord {
    #[prost(int64, tag = "1")]
    pub(super) kind: i64,
    /// CRC-32C of the `data` of this record and all earlier ones.
    #[prost(uint32, tag = "2")]
    pub(super) crc: u32,
    #[prost(bytes = "bytes", tag = "3")]
    pub(super) data: Bytes,
}

impl WalRecord {
    pub(super) const METADATA: i64 = 1;
    pub(super) const ENTRY: i64 = 2;
    pub(super) const HARD_STATE: i64 = 3;
    /// Kind of the first record of a segment, which repeats the last CRC of the previous segment.
    pub(super) const CRC: i64 = 4;
    pub(super) const SNAPSHOT: i64 = 5;
}

/// Owner of a write-ahead log.
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct WalOwnerIds {
    #[prost(uint64, tag = "1")]
    pub(super) member_id: u64,
    #[prost(uint64, tag = "2")]
    pub(super) cluster_id: u64,
}

/// A raft log entry.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Entry {
    #[prost(int32, tag = "1")]
    pub(super) kind: i32,
    #[prost(uint64, tag = "2")]
    pub(super) term: u64,
    #[prost(uint64, tag = "3")]
    pub(super) index: u64,
    #[prost(bytes = "bytes", tag = "4")]
    pub(super) data: Bytes,
}

impl Entry {
    pub(super) const NORMAL: i32 = 0;
    pub(super) const CONF_CHANGE: i32 = 1;
}

/// Raft's term and commit index.
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct HardState {
    #[prost(uint64, tag = "1")]
    pub(super) term: u64,
    #[prost(uint64, tag = "3")]
    pub(super) commit: u64,
}

/// Record of a raft snapshot in the write-ahead log.
#[derive(Clone, PartialEq, Message)]
pub(super) struct SnapshotMarker {
    #[prost(uint64, tag = "1")]
    pub(super) index: u64,
    #[prost(uint64, tag = "2")]
    pub(super) term: u64,
    /// The members; written since etcd 3.5.
    #[prost(message, optional, tag = "3")]
    pub(super) conf_state: Option<ConfState>,
}

/// Ids of the members of a cluster.
#[derive(Clone, PartialEq, Message)]
pub(super) struct ConfState {
    #[prost(uint64, repeated, tag = "1")]
    pub(super) voters: Vec<u64>,
    #[prost(uint64, repeated, tag = "2")]
    pub(super) learners: Vec<u64>,
}

/// A membership change.
#[derive(Clone, PartialEq, Message)]
pub(super) struct ConfChange {
    #[prost(int32, tag = "2")]
    pub(super) kind: i32,
    #[prost(uint64, tag = "3")]
    pub(super) member_id: u64,
    /// The member as JSON.
    #[prost(bytes = "bytes", tag = "4")]
    pub(super) context: Bytes,
}

impl ConfChange {
    pub(super) const REMOVE: i32 = 1;
    pub(super) const UPDATE: i32 = 2;
    pub(super) const ADD_LEARNER: i32 = 3;
}

/// Contents of a `.snap` file.
#[derive(Clone, PartialEq, Message)]
pub(super) struct SnapEnvelope {
    #[prost(uint32, tag = "1")]
    pub(super) crc: u32,
    /// An encoded [`RaftSnapshot`].
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) data: Bytes,
}

/// A raft snapshot.
#[derive(Clone, PartialEq, Message)]
pub(super) struct RaftSnapshot {
    /// The store of the v2 API as JSON.
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) v2_store: Bytes,
    #[prost(message, optional, tag = "2")]
    pub(super) metadata: Option<RaftSnapshotMetadata>,
}

/// Metadata of a raft snapshot.
#[derive(Clone, PartialEq, Message)]
pub(super) struct RaftSnapshotMetadata {
    #[prost(message, optional, tag = "1")]
    pub(super) conf_state: Option<ConfState>,
}

/// Shallow view of a normal entry's data, which is a request of either the v2 or the v3 API.
#[derive(Clone, PartialEq, Message)]
pub(super) struct EtcdRequestEnvelope {
    /// HTTP method of a v2 request; empty for a v3 request, and the next two fields then have no meaning.
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) v2_method: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    pub(super) v2_path: Bytes,
    #[prost(bytes = "bytes", tag = "4")]
    pub(super) v2_value: Bytes,
    /// The new cluster version, if a v3 request sets it.
    #[prost(message, optional, tag = "1300")]
    pub(super) cluster_version: Option<ClusterVersion>,
}

impl EtcdRequestEnvelope {
    /// Decodes the data of a normal entry.
    pub(super) fn of(data: &Bytes) -> Option<EtcdRequestEnvelope> {
        EtcdRequestEnvelope::decode(data.clone()).ok()
    }
}

/// Request to set the cluster version.
#[derive(Clone, PartialEq, Message)]
pub(super) struct ClusterVersion {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) version: Bytes,
}

/// A request of the v3 API with its caller.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Request {
    #[prost(message, optional, tag = "100")]
    pub(super) caller: Option<Caller>,
    /// The change, or `None` for a request that changes no restored data, such as a login.
    #[prost(
        oneof = "Change",
        tags = "4, 5, 6, 7, 8, 9, 10, 11, 1000, 1011, 1100, 1101, 1103, 1104, 1105, 1200, 1201, 1203, 1204"
    )]
    pub(super) change: Option<Change>,
}

/// The caller of a request.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Caller {
    #[prost(uint64, tag = "1")]
    pub(super) request_id: u64,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) user: Bytes,
    /// Auth revision of the caller's credential, or 0 without a credential.
    #[prost(uint64, tag = "3")]
    pub(super) auth_revision: u64,
}

/// Request to record the remaining time of leases.
#[derive(Clone, PartialEq, Message)]
pub(super) struct LeaseCheckpoints {
    #[prost(message, repeated, tag = "1")]
    pub(super) checkpoints: Vec<LeaseCheckpoint>,
}

/// Remaining time of one lease, in seconds.
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct LeaseCheckpoint {
    #[prost(int64, tag = "1")]
    pub(super) id: i64,
    #[prost(int64, tag = "2")]
    pub(super) remaining_ttl: i64,
}

/// A request that can change keys, leases, alarms, users or roles.
#[derive(Clone, PartialEq, Oneof)]
pub(super) enum Change {
    #[prost(message, tag = "4")]
    Put(pb::PutRequest),
    #[prost(message, tag = "5")]
    DeleteRange(pb::DeleteRangeRequest),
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
    LeaseCheckpoint(LeaseCheckpoints),
    #[prost(message, tag = "1000")]
    AuthEnable(pb::AuthEnableRequest),
    #[prost(message, tag = "1011")]
    AuthDisable(pb::AuthDisableRequest),
    #[prost(message, tag = "1100")]
    UserAdd(pb::AuthUserAddRequest),
    #[prost(message, tag = "1101")]
    UserDelete(pb::AuthUserDeleteRequest),
    #[prost(message, tag = "1103")]
    UserChangePassword(pb::AuthUserChangePasswordRequest),
    #[prost(message, tag = "1104")]
    UserGrantRole(pb::AuthUserGrantRoleRequest),
    #[prost(message, tag = "1105")]
    UserRevokeRole(pb::AuthUserRevokeRoleRequest),
    #[prost(message, tag = "1200")]
    RoleAdd(pb::AuthRoleAddRequest),
    #[prost(message, tag = "1201")]
    RoleDelete(pb::AuthRoleDeleteRequest),
    #[prost(message, tag = "1203")]
    RoleGrantPermission(pb::AuthRoleGrantPermissionRequest),
    #[prost(message, tag = "1204")]
    RoleRevokePermission(pb::AuthRoleRevokePermissionRequest),
}

impl Change {
    /// Returns the name of the RPC.
    pub(super) fn name(&self) -> &'static str {
        match self {
            Change::Put(_) => "Put",
            Change::DeleteRange(_) => "DeleteRange",
            Change::Txn(_) => "Txn",
            Change::Compact(_) => "Compact",
            Change::LeaseGrant(_) => "LeaseGrant",
            Change::LeaseRevoke(_) => "LeaseRevoke",
            Change::Alarm(_) => "Alarm",
            Change::LeaseCheckpoint(_) => "LeaseCheckpoint",
            Change::AuthEnable(_) => "AuthEnable",
            Change::AuthDisable(_) => "AuthDisable",
            Change::UserAdd(_) => "UserAdd",
            Change::UserDelete(_) => "UserDelete",
            Change::UserChangePassword(_) => "UserChangePassword",
            Change::UserGrantRole(_) => "UserGrantRole",
            Change::UserRevokeRole(_) => "UserRevokeRole",
            Change::RoleAdd(_) => "RoleAdd",
            Change::RoleDelete(_) => "RoleDelete",
            Change::RoleGrantPermission(_) => "RoleGrantPermission",
            Change::RoleRevokePermission(_) => "RoleRevokePermission",
        }
    }
}
