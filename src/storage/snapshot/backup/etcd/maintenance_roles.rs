//! The row of a backup that records which maintenance roles are active. It is in the bucket that etcd ignores, so the
//! roles are ordinary roles there.
//!
//! etcd keeps that bucket, and copies it into its own snapshots. Its administrators may meanwhile have granted the
//! roles, which allow nothing there. The row therefore holds the auth revision of the backup, and applies only to a
//! file that still has this auth revision.

use super::rows::InMemoryBoltBucket;
use crate::state::{MaintenanceRole, MaintenanceRoleSet, StateMeta};

const ROW: &str = "maintenance_roles";

/// Returns the key and the value of the row, or `None` if no maintenance role is active.
pub(super) fn row(meta: &StateMeta) -> Option<(Vec<u8>, Vec<u8>)> {
    let mut value = meta.auth_revision.to_be_bytes().to_vec();
    value.extend(meta.maintenance_roles.bits().to_be_bytes());
    (!meta.maintenance_roles.is_empty()).then(|| (ROW.into(), value))
}

/// Returns the maintenance roles that are active in a file with this `auth_revision`. `own` is Gatehouse's bucket in
/// that file.
pub(super) fn active(own: &InMemoryBoltBucket, auth_revision: u64) -> MaintenanceRoleSet {
    let bits = own
        .get(ROW)
        .and_then(|value| value.strip_prefix(&auth_revision.to_be_bytes()))
        .and_then(|bits| bits.first_chunk());
    MaintenanceRoleSet::from_bits(bits.map_or(0, |bits| u32::from_be_bytes(*bits)))
}

/// Returns a warning for each role in the bucket `roles` that has the name of a maintenance role but is not `active`.
pub(super) fn warnings(
    roles: &InMemoryBoltBucket,
    active: MaintenanceRoleSet,
) -> impl Iterator<Item = String> {
    MaintenanceRole::ALL
        .into_iter()
        .filter(move |role| roles.get(role.name()).is_some() && !active.contains(*role))
        .map(MaintenanceRole::inactive_warning)
}
