//! The row of a backup that records which maintenance roles are active. A maintenance role is a built-in role, such as
//! `gatehouse:backup`, that allows certain maintenance calls. A role with such a name allows them only if it is active.
//! The row is in Gatehouse's own bucket, which etcd ignores, so etcd treats these roles as ordinary roles.
//!
//! If etcd restores the backup, it keeps that bucket and copies it into its own snapshots. In the meantime, an
//! administrator may have granted the roles to more users, since they allow nothing in etcd. Those users must not gain
//! permissions when the data returns to Gatehouse. The row therefore holds the auth revision of the backup, and applies
//! only to a file that still has this auth revision.

use super::rows::InMemoryBoltBucket;
use crate::state::{MaintenanceRole, MaintenanceRoleSet, StateMeta};

const ROW: &str = "maintenance_roles";

/// Returns the key and value of the backup row that lists the active maintenance roles, or `None` if none is active. A
/// maintenance role is a Gatehouse extension: a role such as `gatehouse:backup` that allows certain maintenance calls
/// without `root`.
pub(super) fn row(meta: &StateMeta) -> Option<(Vec<u8>, Vec<u8>)> {
    let mut value = meta.auth_revision.to_be_bytes().to_vec();
    value.extend(meta.maintenance_roles.bits().to_be_bytes());
    (!meta.maintenance_roles.is_empty()).then(|| (ROW.into(), value))
}

/// Reads from a backup which maintenance roles are active. A maintenance role is a Gatehouse extension: a role such as
/// `gatehouse:backup` that allows certain maintenance calls without `root`.
///
/// `own` is the bbolt bucket that Gatehouse adds to its backups. It stores the set together with an auth revision. If
/// the file's `auth_revision` differs, etcd may since have granted the roles to more users, so the result is empty.
pub(super) fn active(own: &InMemoryBoltBucket, auth_revision: u64) -> MaintenanceRoleSet {
    let bits = own
        .get(ROW)
        .and_then(|value| value.strip_prefix(&auth_revision.to_be_bytes()))
        .and_then(|bits| bits.first_chunk());
    MaintenanceRoleSet::from_bits(bits.map_or(0, |bits| u32::from_be_bytes(*bits)))
}

/// Returns a warning for each role in the backup that only shares its name with one of Gatehouse's maintenance roles,
/// such as `gatehouse:backup`. Such a role is restored, but it allows no maintenance calls.
///
/// `roles` is etcd's bucket of roles. `active` holds the real maintenance roles, which get no warning.
pub(super) fn warnings(
    roles: &InMemoryBoltBucket,
    active: MaintenanceRoleSet,
) -> impl Iterator<Item = String> {
    MaintenanceRole::ALL
        .into_iter()
        .filter(move |role| roles.get(role.name()).is_some() && !active.contains(*role))
        .map(MaintenanceRole::inactive_warning)
}
