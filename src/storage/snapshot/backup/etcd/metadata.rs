//! Reads everything in an etcd snapshot except the key versions. This data is comparatively small, and a member keeps
//! it in memory too.

use super::super::error::BackupError;
use super::contents::{FORMAT_ROW, GATEHOUSE_BUCKET};
use super::history::EtcdRevisionHistory;
use super::maintenance_roles;
use super::rows::InMemoryBoltBucket;
use crate::bolt::{BoltDatabase, BucketLocation};
use crate::pb::{authpb, etcdserverpb, leasepb};
use crate::state::{
    LeaseRecord, PasswordHash, Permission, RoleName, StateMeta, UserRecord, role_row,
};
use crate::storage::record::{encode_lease, encode_meta, encode_role, encode_user};
use crate::storage::row_checksum::append_checksum;
use crate::storage::snapshot::part::checksum;
use crate::storage::snapshot::{EncodedSnapshotRow, SnapshotRowKey as _, SnapshotRowTable};
use crate::storage::tables::{BACKUP_FORMAT, LEASES, META, ROLES, STATE_KEY, USERS};
use crate::wire::permission_from_pb;
use bytes::Bytes;
use prost::Message;
use std::collections::BTreeMap;
use std::io::{Read, Seek};

/// Name of the bbolt bucket in which etcd stores every version of every key.
pub(super) const KEY_BUCKET: &str = "key";

/// Names of the etcd buckets that list the members of the cluster from which the snapshot was taken. A restore ignores
/// these buckets, because the restored cluster has its own members.
const IGNORED_BUCKETS: [&str; 2] = ["members", "members_removed"];

/// Major and minor version of the newest etcd release whose snapshots are supported.
const NEWEST_ETCD_VERSION: [u32; 2] = [3, 6];

/// The contents of an etcd snapshot other than its key versions. This includes the users, roles and leases.
pub(super) struct EtcdSnapshotMetadata {
    /// The snapshot's users, roles and leases, converted to rows of Gatehouse's store. One more row holds the state
    /// machine's metadata, such as the applied index.
    pub(super) rows: Vec<EncodedSnapshotRow>,
    /// Location of etcd's `key` bucket in the snapshot file. That bucket holds the key versions.
    pub(super) versions: BucketLocation,
    /// Summary of the snapshot's revisions, including how far etcd has compacted them. It determines which key versions
    /// are restored.
    pub(super) history: EtcdRevisionHistory,
    /// Warnings for the operator about data in the snapshot that is not restored. Each warning is one sentence.
    pub(super) remarks: Vec<String>,
}

impl EtcdSnapshotMetadata {
    /// Reads an etcd snapshot's buckets, and converts their contents to Gatehouse's format. The `key` bucket, which
    /// holds the key versions, is not converted here. It is only scanned to build a `EtcdRevisionHistory`.
    ///
    /// # Errors
    /// Returns [`BackupError::Etcd`] if the snapshot was written by an etcd release that is too new. Returns
    /// [`BackupError::Damaged`] if its contents are invalid.
    pub(super) fn read<F: Read + Seek>(
        database: &mut BoltDatabase<F>,
    ) -> Result<EtcdSnapshotMetadata, BackupError> {
        let mut buckets: BTreeMap<Bytes, BucketLocation> =
            database.buckets()?.into_iter().collect();
        let mut take = |name: &str| match buckets.remove(name.as_bytes()) {
            Some(bucket) => InMemoryBoltBucket::read(database, bucket),
            None => Ok(InMemoryBoltBucket::default()),
        };
        let (meta, auth) = (take("meta")?, take("auth")?);
        let own = take(GATEHOUSE_BUCKET)?;
        check_format(&own)?;
        // etcd 3.6 has no v2 API, and is the first release to write `storageVersion`.
        let may_have_v2 = meta.get("storageVersion").is_none() && own.0.is_empty();
        for version in [
            meta.get("storageVersion"),
            take("cluster")?.get("clusterVersion"),
        ] {
            version.map_or(Ok(()), |version| check_etcd_version(version))?;
        }
        let [users, roles, leases] = [take("authUsers")?, take("authRoles")?, take("lease")?];
        let alarms = take("alarm")?;
        let versions = buckets.remove(KEY_BUCKET.as_bytes());
        let versions = versions.ok_or(BackupError::Damaged("the `key` bucket is missing"))?;
        let compacted = meta
            .number("scheduledCompactRev")?
            .max(meta.number("finishedCompactRev")?);
        let history =
            EtcdRevisionHistory::read(database, versions.clone(), compacted.unwrap_or(-1))?;
        let auth_revision = auth.positive_number("authRevision")?;
        let meta = StateMeta {
            applied_index: meta.positive_number("consistent_index")?,
            // etcd 3.4 does not store the term.
            applied_term: meta.positive_number("term")?,
            kv_revision: history.newest,
            compact_revision: history.compacted,
            auth_enabled: auth.get("authEnabled").is_some_and(|on| *on == [1][..]),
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
        // Members compare their digests, which must differ if they were restored from different files.
        let digest = checksum(history.digest, &rows);
        rows[0] = state_row(&StateMeta { digest, ..meta });
        let others = buckets.into_keys();
        let others = others.filter(|name| !IGNORED_BUCKETS.iter().any(|known| name == *known));
        let others = others.map(|name| {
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

fn check_etcd_version(version: &[u8]) -> Result<(), BackupError> {
    let text = version.escape_ascii().to_string();
    let mut numbers = text.split('.').map(str::parse);
    match [numbers.next(), numbers.next()] {
        [Some(Ok(major)), Some(Ok(minor))] if [major, minor] <= NEWEST_ETCD_VERSION => Ok(()),
        _ => Err(BackupError::Etcd { found: text }),
    }
}

fn check_format(own: &InMemoryBoltBucket) -> Result<(), BackupError> {
    let format = own.get(FORMAT_ROW).and_then(|row| row.first_chunk());
    match format.map(|bytes| u32::from_be_bytes(*bytes)) {
        Some(found) if found > BACKUP_FORMAT => Err(BackupError::Format { found }),
        Some(_) | None => Ok(()),
    }
}

/// Decodes the protobuf message of a user, role or lease.
fn decode<M: Message + Default>(row: &Bytes) -> Result<M, BackupError> {
    let message = M::decode(row.clone());
    message.map_err(|_| BackupError::Damaged("a user, role or lease cannot be read"))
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
    let user: authpb::User = decode(row)?;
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
    let role: authpb::Role = decode(row)?;
    let permissions = role.key_permission.into_iter().map(permission_from_pb);
    let permissions: Vec<Permission> = permissions.collect();
    Ok(EncodedSnapshotRow {
        table: SnapshotRowTable::Roles,
        key: <&str>::pack(&name.as_str()),
        value: append_checksum(ROLES, &name.as_str(), encode_role(&permissions)).into(),
    })
}

fn lease_row(
    id: &Bytes,
    row: &Bytes,
    applied_index: u64,
) -> Result<EncodedSnapshotRow, BackupError> {
    let lease: leasepb::Lease = decode(row)?;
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
