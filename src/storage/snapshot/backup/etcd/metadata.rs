//! Reads everything in an etcd snapshot except the key versions. This data is comparatively small, and a member keeps
//! it in memory too.

use super::super::error::BackupError;
use super::buckets::{EtcdBuckets, KeyBucket};
use super::contents::REVISION_ROW;
use super::history::EtcdRevisionHistory;
use super::rows::decode_row;
use super::{maintenance_roles, v2_rows};
use crate::bolt::BoltDatabase;
use crate::pb::{authpb, etcdserverpb, leasepb};
use crate::state::{
    LeaseRecord, PasswordHash, Permission, PermissionKind, RoleName, StateMeta, UserRecord,
    is_skip_end, role_row,
};
use crate::storage::record::{encode_lease, encode_meta, encode_role, encode_user};
use crate::storage::row_checksum::append_checksum;
use crate::storage::snapshot::part::checksum;
use crate::storage::snapshot::{EncodedSnapshotRow, SnapshotRowKey as _, SnapshotRowTable};
use crate::storage::tables::{LEASES, META, ROLES, STATE_KEY, USERS};
use crate::wire::permission_from_pb;
use bytes::Bytes;
use prost::Message as _;
use std::collections::BTreeMap;
use std::io::{Read, Seek};

/// The contents of an etcd snapshot other than its key versions. This includes the users, roles and leases.
pub(super) struct EtcdSnapshotMetadata {
    /// The snapshot's users, roles and leases, converted to rows of Gatehouse's store. One more row holds the state
    /// machine's metadata, such as the applied index.
    pub(super) rows: Vec<EncodedSnapshotRow>,
    /// etcd's `key` bucket, which holds the key versions.
    pub(super) versions: KeyBucket,
    /// Summary of the snapshot's revisions, including how far etcd has compacted them. It determines which key versions
    /// are restored.
    pub(super) history: EtcdRevisionHistory,
    /// Warnings for the operator about data in the snapshot that is not restored. Each warning is one sentence.
    pub(super) remarks: Vec<String>,
}

impl EtcdSnapshotMetadata {
    /// Converts the `buckets` of `database` to Gatehouse's format, except for the `key` bucket. That bucket holds the
    /// key versions, and is only summarised in an `EtcdRevisionHistory`.
    ///
    /// If `revision_bump` is above 0, it is added to the key-value revision, and the history is compacted at the
    /// result.
    ///
    /// # Errors
    /// Returns [`BackupError::Damaged`] if the contents are invalid.
    pub(super) fn read<F: Read + Seek>(
        database: &mut BoltDatabase<F>,
        buckets: EtcdBuckets,
        revision_bump: u64,
    ) -> Result<EtcdSnapshotMetadata, BackupError> {
        let (compacted, auth_enabled) = (buckets.compacted()?, buckets.auth_enabled());
        let EtcdBuckets {
            meta,
            own,
            auth,
            users,
            roles,
            leases,
            alarms,
            versions,
            v2,
            may_have_v2,
            unknown,
            ..
        } = buckets;
        let skipped_to = own.number(REVISION_ROW)?.filter(|it| is_skip_end(*it));
        let revisions = (compacted, skipped_to.unwrap_or(0));
        let history = EtcdRevisionHistory::read(database, &versions, revisions, revision_bump)?;
        let auth_revision = auth.positive_number("authRevision")?;
        let meta = StateMeta {
            applied_index: meta.positive_number("consistent_index")?,
            // etcd 3.4 does not store the term.
            applied_term: meta.positive_number("term")?,
            kv_revision: history.newest,
            compact_revision: history.compacted,
            auth_enabled,
            auth_revision,
            maintenance_roles: maintenance_roles::active(&own, auth_revision),
            ..StateMeta::default()
        };
        let mut rows = vec![state_row(&meta)];
        for (name, user) in &users.0 {
            rows.push(user_row(name, user, meta.auth_revision)?);
        }
        for (name, role) in &roles.0 {
            rows.push(role_row_of(name, role)?);
        }
        for (id, lease) in &leases.0 {
            rows.push(lease_row(id, lease, meta.applied_index)?);
        }
        rows.extend(v2_rows::store_rows(v2)?);
        // Members compare their digests, which must differ if they were restored from different files.
        let digest = checksum(history.digest, &rows);
        rows[0] = state_row(&StateMeta { digest, ..meta });
        let others = unknown.into_iter().map(|name| {
            let name = name.escape_ascii();
            format!("bucket `{name}` is unknown and is not restored")
        });
        let mut remarks: Vec<String> = alarms.0.into_keys().map(alarm_warning).collect();
        remarks.extend(others);
        remarks.extend(maintenance_roles::warnings(&roles, meta.maintenance_roles));
        if may_have_v2 {
            remarks.push("keys written through etcd's v2 API, if there were any, are not restored, because etcd's snapshots \
             never contain them".to_owned());
        }
        Ok(EtcdSnapshotMetadata {
            rows,
            versions,
            history,
            remarks,
        })
    }
}

fn text(name: &Bytes) -> Result<&str, BackupError> {
    let text = std::str::from_utf8(name);
    text.map_err(|_| BackupError::Damaged("the name of a user or role is not valid UTF-8"))
}

fn state_row(meta: &StateMeta) -> EncodedSnapshotRow {
    EncodedSnapshotRow {
        table: SnapshotRowTable::State,
        key: Bytes::from_static(STATE_KEY.as_bytes()),
        value: append_checksum(META, &STATE_KEY, encode_meta(meta)).into(),
    }
}

fn user_row(
    name: &Bytes,
    row: &Bytes,
    auth_revision: u64,
) -> Result<EncodedSnapshotRow, BackupError> {
    let name = text(name)?;
    let user: authpb::User = decode_row(row)?;
    let user = UserRecord {
        password: PasswordHash(user.password),
        no_password: user.options.is_some_and(|options| options.no_password),
        roles: user.roles.into_iter().map(RoleName).collect(),
        created_revision: auth_revision,
        password_revision: auth_revision,
    };
    Ok(EncodedSnapshotRow {
        table: SnapshotRowTable::Users,
        key: <&str>::pack(&name),
        value: append_checksum(USERS, &name, encode_user(&user)).into(),
    })
}

fn role_row_of(name: &Bytes, row: &Bytes) -> Result<EncodedSnapshotRow, BackupError> {
    let name = role_row(&text(name)?.into());
    let role: authpb::Role = decode_row(row)?;
    let permissions = role.key_permission.into_iter().map(permission_from_pb);
    let permissions = merge_repeated_ranges(permissions.collect());
    Ok(EncodedSnapshotRow {
        table: SnapshotRowTable::Roles,
        key: <&str>::pack(&name.as_str()),
        value: append_checksum(ROLES, &name.as_str(), encode_role(&permissions)).into(),
    })
}

/// Merges the access types of a role's permissions that have the same key range. For example, if one permission allows
/// reading a range and another allows writing it, both become read-write.
///
/// An etcd role can list a range twice, and then grants the access of both entries. A Gatehouse role keeps only one
/// entry per range, so that entry must carry the combined access.
fn merge_repeated_ranges(mut permissions: Vec<Permission>) -> Vec<Permission> {
    let mut kinds = BTreeMap::new();
    for Permission { kind, range } in &permissions {
        let merged = kinds.entry(range.clone()).or_insert(*kind);
        *merged = match (*merged, *kind) {
            (PermissionKind::Unknown(_), known) | (known, PermissionKind::Unknown(_)) => known,
            (one, other) if one == other => one,
            _ => PermissionKind::ReadWrite,
        };
    }
    for permission in &mut permissions {
        permission.kind = kinds[&permission.range];
    }
    permissions
}

fn lease_row(
    id: &Bytes,
    row: &Bytes,
    applied_index: u64,
) -> Result<EncodedSnapshotRow, BackupError> {
    let lease: leasepb::Lease = decode_row(row)?;
    if *id != lease.id.to_be_bytes()[..] {
        return Err(BackupError::Damaged(
            "a lease is stored under the id of another lease",
        ));
    }
    let record = LeaseRecord {
        ttl: lease.ttl,
        remaining_ttl: lease.remaining_ttl,
        renewed_index: applied_index,
    };
    Ok(EncodedSnapshotRow {
        table: SnapshotRowTable::Leases,
        key: i64::pack(&lease.id),
        value: append_checksum(LEASES, &lease.id, encode_lease(&record)).into(),
    })
}

/// Returns a warning which says that an alarm in the etcd snapshot is not restored. `row` is the key of a row in etcd's
/// `alarm` bucket. The row's value is not needed, because etcd encodes the whole alarm in the key.
fn alarm_warning(row: Bytes) -> String {
    let alarm = etcdserverpb::AlarmMember::decode(row).unwrap_or_default();
    let kind = alarm.alarm().as_str_name();
    let member = alarm.member_id;
    format!(
        "alarm {kind} of member {member:x} is not restored: the new members raise their own alarms"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::KeyAndRangeEnd;

    #[test]
    fn permissions_for_the_same_key_range_are_merged() {
        use PermissionKind::{Read, ReadWrite, Write};
        let listed = [(Read, "a"), (Write, "b"), (Read, "b")].map(|(kind, key)| Permission {
            kind,
            range: KeyAndRangeEnd::single(&key.into()),
        });
        let merged = merge_repeated_ranges(listed.into());
        let kinds: Vec<_> = merged.iter().map(|permission| permission.kind).collect();
        assert_eq!(kinds, [Read, ReadWrite, ReadWrite]);
    }
}
