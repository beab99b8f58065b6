//! Encoding of a log entry: one byte for the format version, then a `gatehousepb.InternalRaftRequest`.
//!
//! Every member decodes every committed entry. A member that cannot must stop, because skipping an entry would make the
//! replicas diverge. An entry is therefore appended to the log only if it was encoded here or has been decoded
//! successfully.
//!
//! A membership change (`member` with `add`, `remove` or `promote`) is a raft entry of the type `ConfChangeV2`, whose
//! `context` holds the version byte and the request. It changes one member at a time. If apply accepts it, it is
//! recorded in `members`, from which the member gives raft its voters and learners at start. With
//! `--strict-reconfig-check=false`, the request is followed by `MemberChangeOptions` (field 2011), and neither the
//! leader nor apply checks that a quorum remains.

use super::member::{member_from_pb, member_to_pb};
use super::permission::{permission_from_pb, permission_to_pb};
use super::request::{
    MalformedRequest, delete_range_from_pb, delete_range_to_pb, put_from_pb, put_to_pb,
    txn_from_pb, txn_to_pb,
};
use super::v2::entry::{command_from_pb, command_to_pb};
use crate::pb::authpb;
use crate::pb::etcdserverpb as rpc;
use crate::pb::gatehousepb as pb;
use crate::pb::gatehousepb::internal_raft_request::Op as PbOp;
use crate::pb::gatehousepb::request_header::Credential as PbCredential;
use crate::state::{
    Authenticate, Caller, CallerIdentity, Command, Credential, KeyAndRangeEnd, LeaseGrant,
    MemberOp, Op, PasswordHash, RoleName, SimpleTokenId, TokenKind, TokenLimits, UserAdd, UserName,
};
use bytes::{BufMut as _, Bytes, BytesMut};
use prost::Message as _;

/// Latest version of the log entry format. This build writes all log entries in that version.
const VERSION: u8 = 1;

/// Reason why a log entry cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum EntryDecodeError {
    /// The log entry was written in a format that is too new for this Gatehouse version.
    #[error(
        "the log entry has format {found}; this version reads formats up to {VERSION}: upgrade this member"
    )]
    NewerVersion {
        /// Format version of the entry.
        found: u8,
    },
    /// The log entry is invalid, or it contains an operation that this Gatehouse version does not know.
    #[error("the log entry is malformed: {what}")]
    Malformed {
        /// Description of the problem. It never includes the entry's contents, which may be secret.
        what: String,
    },
}

fn malformed(what: &str) -> EntryDecodeError {
    EntryDecodeError::Malformed {
        what: what.to_owned(),
    }
}

impl EntryDecodeError {
    /// Returns the error for a log entry whose operation this Gatehouse version does not know.
    pub(crate) fn unknown() -> EntryDecodeError {
        malformed("the entry contains no operation that is known to this version of Gatehouse")
    }
}

impl From<MalformedRequest> for EntryDecodeError {
    fn from(cause: MalformedRequest) -> Self {
        malformed(&cause.to_string())
    }
}

/// Encodes a command as the data of a raft log entry.
pub fn encode(command: &Command) -> Bytes {
    let request = pb::InternalRaftRequest {
        header: Some(header_to_pb(command.request_id, &command.caller)),
        op: Some(op_to_pb(&command.op)),
    };
    let mut bytes = BytesMut::with_capacity(1 + request.encoded_len());
    bytes.put_u8(VERSION);
    request
        .encode(&mut bytes)
        .expect("a BytesMut grows as needed");
    if let Op::Member(MemberOp::Unchecked(_)) = command.op {
        bytes.put_slice(&pb::MemberChangeOptions { unchecked: true }.encode_to_vec());
    }
    bytes.freeze()
}

/// Decodes the data of a raft log entry into a command. The keys and values in the command are slices of `entry`, so
/// they are not copied.
///
/// # Errors
/// Returns an [`EntryDecodeError`] if the entry is malformed or has a newer format.
pub fn decode(entry: &Bytes) -> Result<Command, EntryDecodeError> {
    match entry.first() {
        None => return Err(malformed("it is empty")),
        Some(&VERSION) => {}
        Some(0) => {
            return Err(malformed(
                "the entry's format version is 0, which does not exist",
            ));
        }
        Some(&found) => return Err(EntryDecodeError::NewerVersion { found }),
    }
    let request = pb::InternalRaftRequest::decode(entry.slice(1..))
        .map_err(|cause| malformed(&cause.to_string()))?;
    let header = request
        .header
        .ok_or_else(|| malformed("the entry has no request header"))?;
    let op = request.op.ok_or_else(EntryDecodeError::unknown)?;
    Ok(Command {
        request_id: header.id,
        caller: caller_from_pb(header)?,
        op: match op_from_pb(op)? {
            Op::Member(op) => Op::Member(with_change_options(op, entry.slice(1..))?),
            op => op,
        },
    })
}

/// Adds the options of a membership change (`MemberChangeOptions`) to `op`, and returns the result. `message` is the
/// encoded protobuf request. It contains both the change `op` and its options.
fn with_change_options(op: MemberOp, message: Bytes) -> Result<MemberOp, EntryDecodeError> {
    let options =
        pb::MemberChangeOptions::decode(message).map_err(|cause| malformed(&cause.to_string()))?;
    Ok(match options.unchecked {
        true => MemberOp::Unchecked(Box::new(op)),
        false => op,
    })
}

fn header_to_pb(request_id: u64, caller: &Caller) -> pb::RequestHeader {
    let (username, credential) = match &caller.identity {
        CallerIdentity::Anonymous => (String::new(), None),
        CallerIdentity::Internal => (String::new(), Some(PbCredential::Internal(true))),
        CallerIdentity::User(name, credential) => {
            (name.0.clone(), Some(credential_to_pb(credential)))
        }
    };
    pb::RequestHeader {
        id: request_id,
        username,
        auth_revision: caller.auth_revision,
        credential,
    }
}

fn credential_to_pb(credential: &Credential) -> PbCredential {
    match credential {
        Credential::SimpleToken(key, epoch) => PbCredential::SimpleToken(pb::SimpleToken {
            prefix_hash: Bytes::copy_from_slice(&key.prefix_hash),
            index: key.index,
            epoch: *epoch,
        }),
        Credential::Jwt(epoch) => PbCredential::JwtEpoch(*epoch),
        Credential::Certificate => PbCredential::Certificate(true),
    }
}

fn caller_from_pb(header: pb::RequestHeader) -> Result<Caller, EntryDecodeError> {
    let user = UserName(header.username);
    let identity = match header.credential {
        None => CallerIdentity::Anonymous,
        Some(PbCredential::Internal(_)) => CallerIdentity::Internal,
        Some(PbCredential::SimpleToken(token)) => {
            let prefix_hash = hash_from_pb(&token.prefix_hash)?;
            let key = SimpleTokenId {
                index: token.index,
                prefix_hash,
            };
            CallerIdentity::User(user, Credential::SimpleToken(key, token.epoch))
        }
        Some(PbCredential::JwtEpoch(epoch)) => CallerIdentity::User(user, Credential::Jwt(epoch)),
        Some(PbCredential::Certificate(_)) => CallerIdentity::User(user, Credential::Certificate),
    };
    Ok(Caller {
        identity,
        auth_revision: header.auth_revision,
    })
}

fn hash_from_pb(hash: &[u8]) -> Result<[u8; 32], EntryDecodeError> {
    hash.try_into()
        .map_err(|_| malformed("the entry's SHA-256 hash of an auth token is not 32 bytes long"))
}

fn op_to_pb(op: &Op) -> PbOp {
    match op {
        Op::Put(put) => PbOp::Put(put_to_pb(put)),
        Op::DeleteRange(delete) => PbOp::DeleteRange(delete_range_to_pb(delete)),
        Op::Txn(txn) => PbOp::Txn(txn_to_pb(txn)),
        Op::Compact(revision) => PbOp::Compaction(rpc::CompactionRequest {
            revision: *revision,
            physical: false,
        }),
        Op::LeaseGrant(LeaseGrant { id, ttl }) => {
            PbOp::LeaseGrant(rpc::LeaseGrantRequest { id: *id, ttl: *ttl })
        }
        Op::LeaseRevoke(id) => PbOp::LeaseRevoke(rpc::LeaseRevokeRequest { id: *id }),
        Op::LeaseRenew(id) => PbOp::LeaseRenew(rpc::LeaseKeepAliveRequest { id: *id }),
        Op::LeaseExpire(id, renewed_index) => PbOp::LeaseExpire(pb::InternalLeaseExpireRequest {
            id: *id,
            renewed_index: *renewed_index,
        }),
        Op::LeaseCheckpoint(remaining) => PbOp::LeaseCheckpoint(checkpoint_to_pb(remaining)),
        Op::Member(op) => PbOp::Member(member_to_pb(op)),
        Op::AuthEnable => PbOp::AuthEnable(rpc::AuthEnableRequest {}),
        Op::AuthDisable => PbOp::AuthDisable(rpc::AuthDisableRequest {}),
        Op::Authenticate(login) => PbOp::Authenticate(authenticate_to_pb(login)),
        Op::UserAdd(add) => PbOp::AuthUserAdd(user_add_to_pb(add)),
        Op::UserDelete(user) => PbOp::AuthUserDelete(rpc::AuthUserDeleteRequest {
            name: user.0.clone(),
        }),
        Op::UserChangePassword(user, password) => {
            PbOp::AuthUserChangePassword(rpc::AuthUserChangePasswordRequest {
                name: user.0.clone(),
                password: String::new(),
                hashed_password: hash_to_text(password),
            })
        }
        Op::UserGrantRole(user, role) => PbOp::AuthUserGrantRole(rpc::AuthUserGrantRoleRequest {
            user: user.0.clone(),
            role: role.0.clone(),
        }),
        Op::UserRevokeRole(user, role) => {
            PbOp::AuthUserRevokeRole(rpc::AuthUserRevokeRoleRequest {
                name: user.0.clone(),
                role: role.0.clone(),
            })
        }
        Op::RoleAdd(role) => PbOp::AuthRoleAdd(rpc::AuthRoleAddRequest {
            name: role.0.clone(),
        }),
        Op::RoleDelete(role) => PbOp::AuthRoleDelete(rpc::AuthRoleDeleteRequest {
            role: role.0.clone(),
        }),
        Op::RoleGrantPermission(role, permission) => {
            PbOp::AuthRoleGrantPermission(rpc::AuthRoleGrantPermissionRequest {
                name: role.0.clone(),
                perm: permission.as_ref().map(permission_to_pb),
            })
        }
        Op::RoleRevokePermission(role, range) => {
            PbOp::AuthRoleRevokePermission(rpc::AuthRoleRevokePermissionRequest {
                role: role.0.clone(),
                key: range.key.clone(),
                range_end: range.range_end.clone(),
            })
        }
        Op::TokenRefresh(tokens) => PbOp::TokenRefresh(pb::InternalTokenRefreshRequest {
            tokens: tokens.iter().map(token_key_to_pb).collect(),
        }),
        Op::TokenExpire(tokens) => PbOp::TokenExpire(pb::InternalTokenExpireRequest {
            tokens: tokens.iter().map(due_token_to_pb).collect(),
        }),
        Op::V2(command) => PbOp::V2(command_to_pb(command)),
        Op::SkipRevisions(floor) => PbOp::SkipRevisions(*floor),
        Op::ClusterVersion(version) => PbOp::ClusterVersionSet(pb::ClusterVersionSetRequest {
            ver: version.to_string(),
        }),
    }
}

fn op_from_pb(op: PbOp) -> Result<Op, EntryDecodeError> {
    Ok(match op {
        PbOp::Put(put) => Op::Put(put_from_pb(put)),
        PbOp::DeleteRange(delete) => Op::DeleteRange(delete_range_from_pb(delete)),
        PbOp::Txn(txn) => Op::Txn(txn_from_pb(txn)?),
        PbOp::Compaction(compaction) => Op::Compact(compaction.revision),
        PbOp::LeaseGrant(grant) => Op::LeaseGrant(LeaseGrant {
            id: grant.id,
            ttl: grant.ttl,
        }),
        PbOp::LeaseRevoke(revoke) => Op::LeaseRevoke(revoke.id),
        PbOp::LeaseRenew(renew) => Op::LeaseRenew(renew.id),
        PbOp::LeaseExpire(expire) => Op::LeaseExpire(expire.id, expire.renewed_index),
        PbOp::LeaseCheckpoint(checkpoint) => {
            let remaining = checkpoint.checkpoints.into_iter();
            Op::LeaseCheckpoint(
                remaining
                    .map(|remaining| (remaining.id, remaining.remaining_ttl))
                    .collect(),
            )
        }
        PbOp::Member(request) => {
            let op = member_from_pb(request);
            Op::Member(op.ok_or_else(|| {
                malformed("the entry has an unknown or invalid membership operation")
            })?)
        }
        PbOp::AuthEnable(_) => Op::AuthEnable,
        PbOp::AuthDisable(_) => Op::AuthDisable,
        PbOp::Authenticate(login) => Op::Authenticate(authenticate_from_pb(login)?),
        PbOp::AuthUserAdd(add) => Op::UserAdd(UserAdd {
            name: UserName(add.name),
            password: text_to_hash(add.hashed_password),
            no_password: add.options.is_some_and(|options| options.no_password),
        }),
        PbOp::AuthUserDelete(delete) => Op::UserDelete(UserName(delete.name)),
        PbOp::AuthUserChangePassword(change) => {
            Op::UserChangePassword(UserName(change.name), text_to_hash(change.hashed_password))
        }
        PbOp::AuthUserGrantRole(grant) => {
            Op::UserGrantRole(UserName(grant.user), RoleName(grant.role))
        }
        PbOp::AuthUserRevokeRole(revoke) => {
            Op::UserRevokeRole(UserName(revoke.name), RoleName(revoke.role))
        }
        PbOp::AuthRoleAdd(add) => Op::RoleAdd(RoleName(add.name)),
        PbOp::AuthRoleDelete(delete) => Op::RoleDelete(RoleName(delete.role)),
        PbOp::AuthRoleGrantPermission(grant) => {
            Op::RoleGrantPermission(RoleName(grant.name), grant.perm.map(permission_from_pb))
        }
        PbOp::AuthRoleRevokePermission(revoke) => Op::RoleRevokePermission(
            RoleName(revoke.role),
            KeyAndRangeEnd {
                key: revoke.key,
                range_end: revoke.range_end,
            },
        ),
        PbOp::TokenRefresh(refresh) => {
            let keys = refresh.tokens.into_iter().map(token_key_from_pb);
            Op::TokenRefresh(keys.collect::<Result<_, _>>()?)
        }
        PbOp::TokenExpire(expire) => {
            let due = expire.tokens.into_iter().map(due_token_from_pb);
            Op::TokenExpire(due.collect::<Result<_, _>>()?)
        }
        PbOp::V2(request) => {
            let command = command_from_pb(request);
            let unknown =
                || malformed("the entry has an unknown or invalid operation of the v2 API");
            Op::V2(Box::new(command.ok_or_else(unknown)?))
        }
        PbOp::SkipRevisions(floor) => Op::SkipRevisions(floor),
        PbOp::ClusterVersionSet(set) => {
            let version = set.ver.parse();
            Op::ClusterVersion(
                version.map_err(|_| malformed("the entry sets an invalid cluster version"))?,
            )
        }
    })
}

fn checkpoint_to_pb(remaining: &[(i64, i64)]) -> pb::InternalLeaseCheckpointRequest {
    let checkpoint = |(id, remaining_ttl): &(i64, i64)| pb::LeaseCheckpoint {
        id: *id,
        remaining_ttl: *remaining_ttl,
    };
    pb::InternalLeaseCheckpointRequest {
        checkpoints: remaining.iter().map(checkpoint).collect(),
    }
}

fn user_add_to_pb(add: &UserAdd) -> rpc::AuthUserAddRequest {
    rpc::AuthUserAddRequest {
        name: add.name.0.clone(),
        password: String::new(),
        options: Some(authpb::UserAddOptions {
            no_password: add.no_password,
        }),
        hashed_password: hash_to_text(&add.password),
    }
}

fn token_key_to_pb(key: &SimpleTokenId) -> pb::TokenKey {
    pb::TokenKey {
        prefix_hash: Bytes::copy_from_slice(&key.prefix_hash),
        index: key.index,
    }
}

fn token_key_from_pb(key: pb::TokenKey) -> Result<SimpleTokenId, EntryDecodeError> {
    Ok(SimpleTokenId {
        index: key.index,
        prefix_hash: hash_from_pb(&key.prefix_hash)?,
    })
}

fn due_token_to_pb((key, refresh_count): &(SimpleTokenId, u64)) -> pb::DueToken {
    pb::DueToken {
        key: Some(token_key_to_pb(key)),
        refresh_count: *refresh_count,
    }
}

fn due_token_from_pb(due: pb::DueToken) -> Result<(SimpleTokenId, u64), EntryDecodeError> {
    let key = due.key.ok_or_else(|| {
        malformed("a request to expire an auth token does not identify the token")
    })?;
    Ok((token_key_from_pb(key)?, due.refresh_count))
}

fn authenticate_to_pb(login: &Authenticate) -> pb::InternalAuthenticateRequest {
    let kind = match login.kind {
        TokenKind::Simple => pb::TokenKind::Simple,
        TokenKind::Jwt => pb::TokenKind::Jwt,
    };
    pb::InternalAuthenticateRequest {
        name: login.user.0.clone(),
        prefix_hash: Bytes::copy_from_slice(&login.prefix_hash),
        epoch: login.epoch,
        kind: kind as i32,
        tokens_per_user_max: login.limits.per_user,
        tokens_total_max: login.limits.total,
    }
}

fn authenticate_from_pb(
    login: pb::InternalAuthenticateRequest,
) -> Result<Authenticate, EntryDecodeError> {
    let kind = match pb::TokenKind::try_from(login.kind) {
        Ok(pb::TokenKind::Simple) => TokenKind::Simple,
        Ok(pb::TokenKind::Jwt) => TokenKind::Jwt,
        Err(_) => {
            return Err(malformed(
                "a login request has an unknown kind of auth token",
            ));
        }
    };
    Ok(Authenticate {
        prefix_hash: hash_from_pb(&login.prefix_hash)?,
        user: UserName(login.name),
        epoch: login.epoch,
        kind,
        limits: TokenLimits {
            per_user: login.tokens_per_user_max,
            total: login.tokens_total_max,
        },
    })
}

fn hash_to_text(hash: &PasswordHash) -> String {
    String::from_utf8(hash.0.to_vec())
        .expect("a password hash is always valid UTF-8, because it comes from bcrypt or from a protobuf string field")
}

fn text_to_hash(text: String) -> PasswordHash {
    PasswordHash(Bytes::from(text))
}
