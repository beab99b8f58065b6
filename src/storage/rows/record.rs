//! Conversion between records and rows. Only this program writes rows, so a row that cannot be decoded is corrupt.

use super::row_checksum::CHECKSUM_BYTES;
use crate::pb::gatehousepb as pb;
use crate::state::{
    Alarm, KvRecord, LeaseRecord, MaintenanceRoleSet, MemberRecord, MemberRole, PasswordHash,
    Permission, RoleName, SimpleTokenId, StateMeta, TokenRecord, UserName, UserRecord, Version,
};
use crate::storage::StorageError;
use crate::wire::{
    alarm_from_pb, alarm_to_pb, history_from_pb, history_to_pb, permission_from_pb,
    permission_to_pb,
};
use bytes::Bytes;
use prost::Message as _;
use protobuf::Message as _;
use raft::eraftpb::{ConfState, Entry, HardState};
use std::collections::{BTreeMap, BTreeSet};

const TOKEN_KEY_BYTES: usize = 40;

pub(in crate::storage) fn encode_meta(meta: &StateMeta) -> Vec<u8> {
    let StateMeta {
        applied_index,
        applied_term,
        kv_revision,
        compact_revision,
        auth_enabled,
        auth_revision,
        generation,
        epoch_floor,
        digest,
        version,
        maintenance_roles,
        history,
        skips_revisions,
    } = *meta;
    pb::Meta {
        applied_index,
        applied_term,
        kv_revision,
        compact_revision,
        auth_enabled,
        auth_revision,
        generation,
        epoch_floor,
        digest,
        cluster_version: version.number(),
        maintenance_roles: maintenance_roles.bits(),
        history: Some(history_to_pb(history)),
        skips_revisions,
    }
    .encode_to_vec()
}

pub(in crate::storage) fn decode_meta(row: &[u8]) -> Result<StateMeta, StorageError> {
    let pb::Meta {
        applied_index,
        applied_term,
        kv_revision,
        compact_revision,
        auth_enabled,
        auth_revision,
        generation,
        epoch_floor,
        digest,
        cluster_version,
        maintenance_roles,
        history,
        skips_revisions,
    } = pb::Meta::decode(row).map_err(|e| decode_error("the state row", &e))?;
    Ok(StateMeta {
        applied_index,
        applied_term,
        kv_revision,
        compact_revision,
        auth_enabled,
        auth_revision,
        generation,
        epoch_floor,
        digest,
        version: Version::from_number(cluster_version),
        maintenance_roles: MaintenanceRoleSet::from_bits(maintenance_roles),
        history: history_from_pb(history.unwrap_or_default()),
        skips_revisions,
    })
}

pub(in crate::storage) fn encode_user(user: &UserRecord) -> Vec<u8> {
    pb::UserRecord {
        password_hash: user.password.0.clone(),
        no_password: user.no_password,
        roles: user.roles.iter().map(|role| role.0.clone()).collect(),
        created_revision: user.created_revision,
        password_revision: user.password_revision,
    }
    .encode_to_vec()
}

pub(in crate::storage) fn decode_user(row: &[u8]) -> Result<UserRecord, StorageError> {
    let user = pb::UserRecord::decode(row).map_err(|e| decode_error("a user", &e))?;
    Ok(UserRecord {
        password: PasswordHash(user.password_hash),
        no_password: user.no_password,
        roles: user.roles.into_iter().map(RoleName).collect(),
        created_revision: user.created_revision,
        password_revision: user.password_revision,
    })
}

pub(in crate::storage) fn encode_role(permissions: &[Permission]) -> Vec<u8> {
    let permissions = permissions.iter().map(permission_to_pb).collect();
    pb::RoleRecord { permissions }.encode_to_vec()
}

pub(in crate::storage) fn decode_role(row: &[u8]) -> Result<Vec<Permission>, StorageError> {
    let role = pb::RoleRecord::decode(row).map_err(|e| decode_error("a role", &e))?;
    Ok(role
        .permissions
        .into_iter()
        .map(permission_from_pb)
        .collect())
}

pub(in crate::storage) fn encode_token(token: &TokenRecord) -> Vec<u8> {
    pb::TokenRecord {
        user: token.user.0.clone(),
        epoch: token.epoch,
        refresh_count: token.refresh_count,
        refresh_index: token.refresh_index,
    }
    .encode_to_vec()
}

pub(in crate::storage) fn decode_token(row: &[u8]) -> Result<TokenRecord, StorageError> {
    let token = pb::TokenRecord::decode(row).map_err(|e| decode_error("a token", &e))?;
    Ok(TokenRecord {
        user: UserName(token.user),
        epoch: token.epoch,
        refresh_count: token.refresh_count,
        refresh_index: token.refresh_index,
    })
}

/// Encodes the key of a row in the `tokens` table. The key starts with the log index of the login that created the
/// token, so the rows are sorted in the order of the logins.
pub(in crate::storage) fn encode_token_key(key: &SimpleTokenId) -> [u8; TOKEN_KEY_BYTES] {
    let mut row = [0; TOKEN_KEY_BYTES];
    row[..8].copy_from_slice(&key.index.to_be_bytes());
    row[8..].copy_from_slice(&key.prefix_hash);
    row
}

pub(in crate::storage) fn decode_token_key(row: &[u8]) -> Result<SimpleTokenId, StorageError> {
    let parts = row.split_first_chunk::<8>().and_then(|(index, hash)| {
        Some((u64::from_be_bytes(*index), <[u8; 32]>::try_from(hash).ok()?))
    });
    let (index, prefix_hash) = parts.ok_or_else(|| {
        StorageError::corrupt(format!(
            "a key in table `tokens` has the invalid length {}",
            row.len()
        ))
    })?;
    Ok(SimpleTokenId { index, prefix_hash })
}

pub(in crate::storage) fn encode_lease(lease: &LeaseRecord) -> Vec<u8> {
    let LeaseRecord {
        ttl,
        remaining_ttl,
        renewed_index,
    } = *lease;
    pb::LeaseRecord {
        ttl,
        remaining_ttl,
        renewed_index,
    }
    .encode_to_vec()
}

pub(in crate::storage) fn decode_lease(row: &[u8]) -> Result<LeaseRecord, StorageError> {
    let lease = pb::LeaseRecord::decode(row).map_err(|e| decode_error("a lease", &e))?;
    Ok(LeaseRecord {
        ttl: lease.ttl,
        remaining_ttl: lease.remaining_ttl,
        renewed_index: lease.renewed_index,
    })
}

pub(in crate::storage) fn encode_member(member: &MemberRecord) -> Vec<u8> {
    let role = match member.role {
        MemberRole::Voter => pb::MemberRole::Voter,
        MemberRole::Learner => pb::MemberRole::Learner,
        MemberRole::Removed => pb::MemberRole::Removed,
    };
    pb::MemberRecord {
        name: member.name.clone(),
        peer_urls: member.peer_urls.clone(),
        client_urls: member.client_urls.clone(),
        role: role as i32,
        alarms: member
            .alarms
            .iter()
            .map(|alarm| alarm_to_pb(*alarm) as i32)
            .collect(),
    }
    .encode_to_vec()
}

pub(in crate::storage) fn decode_member(row: &[u8]) -> Result<MemberRecord, StorageError> {
    let member = pb::MemberRecord::decode(row).map_err(|e| decode_error("a member", &e))?;
    let role = match pb::MemberRole::try_from(member.role) {
        Ok(pb::MemberRole::Voter) => MemberRole::Voter,
        Ok(pb::MemberRole::Learner) => MemberRole::Learner,
        Ok(pb::MemberRole::Removed) => MemberRole::Removed,
        Err(unknown) => return Err(decode_error("a member", &unknown)),
    };
    let alarms = member.alarms.into_iter().map(alarm_from_pb).collect();
    let alarms: Option<BTreeSet<Alarm>> = alarms;
    Ok(MemberRecord {
        name: member.name,
        peer_urls: member.peer_urls,
        client_urls: member.client_urls,
        role,
        alarms: alarms.ok_or_else(|| {
            StorageError::corrupt("a row of table `members` has an unknown alarm type")
        })?,
    })
}

/// Derives raft's `ConfState` from the member records. The `ConfState` is not stored separately, so that it cannot
/// diverge from them.
pub(crate) fn conf_state(members: &BTreeMap<u64, MemberRecord>) -> ConfState {
    let (mut voters, mut learners) = (Vec::new(), Vec::new());
    for (id, member) in members {
        match member.role {
            MemberRole::Voter => voters.push(*id),
            MemberRole::Learner => learners.push(*id),
            MemberRole::Removed => {}
        }
    }
    ConfState::from((voters, learners))
}

pub(super) fn kv_message(record: &KvRecord) -> pb::KvRecord {
    pb::KvRecord {
        key: record.key.clone(),
        create_revision: record.create_revision,
        version: record.version,
        lease: record.lease,
        tombstone: record.tombstone,
        value: record.value.clone(),
    }
}

pub(in crate::storage) fn encode_kv(record: &KvRecord) -> Vec<u8> {
    let message = kv_message(record);
    // With room for the checksum, appending it does not move the row.
    let mut row = Vec::with_capacity(message.encoded_len() + CHECKSUM_BYTES);
    message.encode_raw(&mut row);
    row
}

pub(in crate::storage) fn decode_kv(row: impl bytes::Buf) -> Result<KvRecord, StorageError> {
    let record = pb::KvRecord::decode(row).map_err(|e| decode_error("a key version", &e))?;
    Ok(KvRecord {
        key: record.key,
        value: record.value,
        create_revision: record.create_revision,
        version: record.version,
        lease: record.lease,
        tombstone: record.tombstone,
    })
}

pub(in crate::storage) fn encode_entry(entry: &Entry) -> Vec<u8> {
    let mut row = Vec::with_capacity(entry.compute_size() as usize + CHECKSUM_BYTES);
    entry
        .write_to_vec(&mut row)
        .expect("an entry is below protobuf's 2 GiB limit, and writing to a Vec cannot fail");
    row
}

pub(in crate::storage) fn decode_entry(index: u64, row: &[u8]) -> Result<Entry, StorageError> {
    let what = || format!("log entry {index}");
    let entry = Entry::parse_from_carllerche_bytes(&Bytes::copy_from_slice(row))
        .map_err(|e| decode_error(&what(), &e))?;
    if entry.index == index {
        Ok(entry)
    } else {
        Err(StorageError::corrupt(format!(
            "the database row of {} contains the log entry with index {} instead",
            what(),
            entry.index
        )))
    }
}

/// Decodes a raft log entry that was read from the write-ahead log (journal). Unlike `decode_entry`, it does not check
/// the entry's index, because the journal does not store entries under their index.
pub(in crate::storage) fn decode_journaled_entry(bytes: &Bytes) -> Result<Entry, StorageError> {
    Entry::parse_from_carllerche_bytes(bytes).map_err(|e| decode_error("a journaled entry", &e))
}

pub(in crate::storage) fn decode_hard_state(bytes: &[u8]) -> Result<HardState, StorageError> {
    HardState::parse_from_bytes(bytes).map_err(|e| decode_error("a journaled hard state", &e))
}

pub(in crate::storage) fn decode_error(what: &str, cause: &dyn std::error::Error) -> StorageError {
    StorageError::corrupt(format!("{what} cannot be decoded: {cause}"))
}
