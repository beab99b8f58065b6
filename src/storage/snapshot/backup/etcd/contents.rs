//! Builds the buckets of an etcd database from the replicated state, except for the bucket of key versions.

use super::rows::BucketContents;
use super::version::encode_revision;
use super::{maintenance_roles, v2_rows};
use crate::pb::{authpb, etcdserverpb, leasepb};
use crate::state::{
    KvRevision, MemberRecord, MemberRole, Permission, PersistedStateRecords, RoleName, UserRecord,
    merge_role_rows,
};
use crate::storage::record::conf_state;
use crate::storage::tables::BACKUP_FORMAT;
use crate::wire::{alarm_to_pb, permission_to_pb};
use prost::Message as _;
use serde_json::json;
use std::collections::BTreeMap;

/// Name of the extra bbolt bucket that Gatehouse adds to each backup. etcd ignores this bucket.
pub(super) const GATEHOUSE_BUCKET: &str = "gatehouse";

/// Key of the row that holds the backup's format version. The row is in an extra bbolt bucket that Gatehouse adds to
/// each backup. It lets a later Gatehouse version recognise the format of the backup.
pub(super) const FORMAT_ROW: &str = "format";

/// Key of the row in which release 0.9.0 has stored the current revision, if a recovery had skipped to it and no key had
/// changed since.
pub(super) const REVISION_ROW: &str = "revision";

/// Converts the replicated state in `image` to the bbolt buckets of an etcd database. Returns a map from bucket name to
/// contents. The map does not include the `key` bucket, which holds the key versions.
pub(super) fn buckets(image: PersistedStateRecords) -> BTreeMap<&'static str, BucketContents> {
    let mut members = BucketContents::new();
    let mut removed = BucketContents::new();
    let mut alarms = BucketContents::new();
    for (id, member) in &image.members {
        let name = format!("{id:x}").into_bytes();
        match member.role {
            MemberRole::Removed => removed.insert(name, b"removed".to_vec()),
            MemberRole::Voter | MemberRole::Learner => {
                members.insert(name, member_json(*id, member))
            }
        };
        for alarm in &member.alarms {
            let alarm = etcdserverpb::AlarmMember {
                member_id: *id,
                alarm: alarm_to_pb(*alarm) as i32,
            };
            alarms.insert(alarm.encode_to_vec(), Vec::new());
        }
    }
    let auth = [
        ("authEnabled", vec![u8::from(image.meta.auth_enabled)]),
        (
            "authRevision",
            image.meta.auth_revision.to_be_bytes().to_vec(),
        ),
    ];
    let users = image
        .users
        .iter()
        .map(|(name, user)| user_row(name.as_str(), user));
    let roles = merge_role_rows(image.roles.clone())
        .into_iter()
        .map(role_row);
    let leases = image.leases.iter().map(|(id, lease)| {
        let lease = leasepb::Lease {
            id: *id,
            ttl: lease.ttl,
            remaining_ttl: lease.remaining_ttl,
        };
        (id.to_be_bytes().to_vec(), lease.encode_to_vec())
    });
    let mut own = named_rows([(FORMAT_ROW, BACKUP_FORMAT.to_be_bytes().to_vec())]);
    own.extend(maintenance_roles::row(&image.meta));
    let mut buckets = BTreeMap::from([
        ("alarm", alarms),
        ("auth", named_rows(auth)),
        ("authRoles", roles.collect()),
        ("authUsers", users.collect()),
        // The restored cluster determines its own version.
        ("cluster", BucketContents::new()),
        (GATEHOUSE_BUCKET, own),
        ("lease", leases.collect()),
        ("members", members),
        ("members_removed", removed),
        ("meta", meta(&image)),
    ]);
    buckets.extend(v2_rows::bucket(image.v2).map(|rows| (v2_rows::V2_BUCKET, rows)));
    buckets
}

fn named_rows<const N: usize>(rows: [(&str, Vec<u8>); N]) -> BucketContents {
    let rows = rows.into_iter();
    rows.map(|(name, value)| (name.as_bytes().to_vec(), value))
        .collect()
}

fn meta(image: &PersistedStateRecords) -> BucketContents {
    let meta = &image.meta;
    let members = conf_state(&image.members);
    let members = json!({
        "voters": members.voters,
        "learners": members.learners,
        "auto_leave": false,
    });
    let mut rows = named_rows([
        ("confState", members.to_string().into_bytes()),
        (
            "consistent_index",
            meta.applied_index.to_be_bytes().to_vec(),
        ),
        ("storageVersion", meta.version.etcd().as_bytes().to_vec()),
        ("term", meta.applied_term.to_be_bytes().to_vec()),
    ]);
    if meta.compact_revision >= 0 {
        let (main, sub) = (meta.compact_revision, 0);
        let revision = encode_revision(KvRevision { main, sub });
        rows.extend(named_rows([
            ("finishedCompactRev", revision.clone()),
            ("scheduledCompactRev", revision),
        ]));
    }
    rows
}

fn user_row(name: &str, user: &UserRecord) -> (Vec<u8>, Vec<u8>) {
    let name = name.as_bytes().to_vec();
    let user = authpb::User {
        name: name.clone().into(),
        password: user.password.0.clone(),
        roles: user.roles.iter().map(|role| role.0.clone()).collect(),
        options: Some(authpb::UserAddOptions {
            no_password: user.no_password,
        }),
    };
    (name, user.encode_to_vec())
}

fn role_row((name, permissions): (RoleName, Vec<Permission>)) -> (Vec<u8>, Vec<u8>) {
    let name = name.0.into_bytes();
    let role = authpb::Role {
        name: name.clone().into(),
        key_permission: permissions.iter().map(permission_to_pb).collect(),
    };
    (name, role.encode_to_vec())
}

fn member_json(id: u64, member: &MemberRecord) -> Vec<u8> {
    let mut described = json!({
        "id": id,
        "peerURLs": member.peer_urls,
        "name": member.name,
        "clientURLs": member.client_urls,
    });
    if member.role == MemberRole::Learner {
        described["isLearner"] = true.into();
    }
    described.to_string().into_bytes()
}
