//! The protobuf messages in etcd's write-ahead log and `.snap` files. Only the fields that a conversion needs are
//! declared. Entries of etcd 3.4 contain passwords in the clear, so no message may be logged.

use crate::pb::etcdserverpb as pb;
use bytes::Bytes;
use prost::{Message, Oneof};

/// One record in a segment file of etcd's write-ahead log.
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
    /// Record type of the first record in each segment file. That record holds the last CRC of the previous segment, so
    /// that the running CRC continues across files.
    pub(super) const CRC: i64 = 4;
    pub(super) const SNAPSHOT: i64 = 5;
}

/// The ids of the member that wrote an etcd write-ahead log, and of its cluster.
#[derive(Clone, Copy, PartialEq, Message)]
pub(super) struct WalOwnerIds {
    #[prost(uint64, tag = "1")]
    pub(super) member_id: u64,
    #[prost(uint64, tag = "2")]
    pub(super) cluster_id: u64,
}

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

/// A record in etcd's write-ahead log which says that a raft snapshot exists at this index and term. The snapshot's
/// data is in a separate file.
#[derive(Clone, PartialEq, Message)]
pub(super) struct WalSnapshotRecord {
    #[prost(uint64, tag = "1")]
    pub(super) index: u64,
    #[prost(uint64, tag = "2")]
    pub(super) term: u64,
    /// The cluster's voters and learners at the time of the snapshot. Releases before etcd 3.5 do not write this field.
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

#[derive(Clone, PartialEq, Message)]
pub(super) struct ConfChange {
    #[prost(int32, tag = "2")]
    pub(super) kind: i32,
    #[prost(uint64, tag = "3")]
    pub(super) member_id: u64,
    /// JSON description of the member that the change concerns, with its name and peer URLs.
    #[prost(bytes = "bytes", tag = "4")]
    pub(super) context: Bytes,
}

impl ConfChange {
    pub(super) const ADD_VOTER: i32 = 0;
    pub(super) const REMOVE: i32 = 1;
    pub(super) const UPDATE: i32 = 2;
    pub(super) const ADD_LEARNER: i32 = 3;
}

/// The outer protobuf message of an etcd `.snap` file: an encoded raft snapshot and its CRC.
#[derive(Clone, PartialEq, Message)]
pub(super) struct ChecksummedSnapFile {
    #[prost(uint32, tag = "1")]
    pub(super) crc: u32,
    /// An encoded [`RaftSnapshot`].
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) data: Bytes,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct RaftSnapshot {
    /// The contents of etcd's v2 store (the data of the v2 API), encoded as JSON.
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) v2_store: Bytes,
    #[prost(message, optional, tag = "2")]
    pub(super) metadata: Option<RaftSnapshotMetadata>,
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct RaftSnapshotMetadata {
    #[prost(message, optional, tag = "1")]
    pub(super) conf_state: Option<ConfState>,
}

/// A partial decoding of the request in an etcd log entry. It has only the fields that are needed to recognise a v2
/// request or a change of the cluster version.
#[derive(Clone, PartialEq, Message)]
pub(super) struct PartlyDecodedRequest {
    /// HTTP method of a v2 request. It is empty for a v3 request, in which case `v2_path` and `v2_value` have no
    /// meaning.
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) v2_method: Bytes,
    #[prost(bytes = "bytes", tag = "3")]
    pub(super) v2_path: Bytes,
    #[prost(bytes = "bytes", tag = "4")]
    pub(super) v2_value: Bytes,
    /// The new cluster version, if a v3 request sets it.
    #[prost(message, optional, tag = "1300")]
    pub(super) cluster_version: Option<SetClusterVersionRequest>,
}

impl PartlyDecodedRequest {
    /// Decodes `data`, the payload of a raft log entry of the type `EntryNormal`. Returns `None` if it is malformed.
    pub(super) fn of(data: &Bytes) -> Option<PartlyDecodedRequest> {
        PartlyDecodedRequest::decode(data.clone()).ok()
    }
}

#[derive(Clone, PartialEq, Message)]
pub(super) struct SetClusterVersionRequest {
    #[prost(bytes = "bytes", tag = "1")]
    pub(super) version: Bytes,
}

/// A v3 request as etcd stores it in a log entry (`InternalRaftRequest`), together with the identity of its caller.
#[derive(Clone, PartialEq, Message)]
pub(super) struct Request {
    #[prost(message, optional, tag = "100")]
    pub(super) caller: Option<Caller>,
    /// The operation that the request asks for. It is `None` if the operation does not affect the restored data, as is
    /// the case for a login.
    #[prost(
        oneof = "EtcdMutation",
        tags = "4, 5, 6, 7, 8, 9, 10, 11, 1000, 1011, 1100, 1101, 1103, 1104, 1105, 1200, 1201, 1203, 1204"
    )]
    pub(super) change: Option<EtcdMutation>,
}

/// The identity of the client that made a request, as etcd records it in the log entry (`RequestHeader`).
#[derive(Clone, PartialEq, Message)]
pub(super) struct Caller {
    #[prost(uint64, tag = "1")]
    pub(super) request_id: u64,
    #[prost(bytes = "bytes", tag = "2")]
    pub(super) user: Bytes,
    /// etcd's auth revision at the time when the caller was authenticated, or 0 for an anonymous caller.
    #[prost(uint64, tag = "3")]
    pub(super) auth_revision: u64,
}

/// Request to record the remaining time of leases.
#[derive(Clone, PartialEq, Message)]
pub(super) struct LeaseCheckpointBatch {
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
pub(super) enum EtcdMutation {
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
    LeaseCheckpoint(LeaseCheckpointBatch),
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

impl EtcdMutation {
    /// Returns the name of the RPC that makes this kind of request, such as `Put`.
    pub(super) fn name(&self) -> &'static str {
        match self {
            EtcdMutation::Put(_) => "Put",
            EtcdMutation::DeleteRange(_) => "DeleteRange",
            EtcdMutation::Txn(_) => "Txn",
            EtcdMutation::Compact(_) => "Compact",
            EtcdMutation::LeaseGrant(_) => "LeaseGrant",
            EtcdMutation::LeaseRevoke(_) => "LeaseRevoke",
            EtcdMutation::Alarm(_) => "Alarm",
            EtcdMutation::LeaseCheckpoint(_) => "LeaseCheckpoint",
            EtcdMutation::AuthEnable(_) => "AuthEnable",
            EtcdMutation::AuthDisable(_) => "AuthDisable",
            EtcdMutation::UserAdd(_) => "UserAdd",
            EtcdMutation::UserDelete(_) => "UserDelete",
            EtcdMutation::UserChangePassword(_) => "UserChangePassword",
            EtcdMutation::UserGrantRole(_) => "UserGrantRole",
            EtcdMutation::UserRevokeRole(_) => "UserRevokeRole",
            EtcdMutation::RoleAdd(_) => "RoleAdd",
            EtcdMutation::RoleDelete(_) => "RoleDelete",
            EtcdMutation::RoleGrantPermission(_) => "RoleGrantPermission",
            EtcdMutation::RoleRevokePermission(_) => "RoleRevokePermission",
        }
    }
}
