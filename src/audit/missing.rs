//! Finds the permission whose lack caused a denial, so that an administrator knows what to grant.

use super::line::AuditLineBuilder;
use super::subject::{Subject, write_range};
use crate::state::{
    AuthRequirement, MaintenanceRole, PermissionKind, ROOT, RawRange, State, UserName,
};

/// A permission that a denied call needed.
pub(super) enum MissingPermission {
    Role(&'static str),
    /// A maintenance role, and whether a role of that name exists but allows no maintenance calls.
    Maintenance(MaintenanceRole, bool),
    Keys {
        kind: PermissionKind,
        range: RawRange,
        /// The lease to which the key is attached, if the request names the lease and not the key.
        lease: Option<i64>,
    },
}

impl MissingPermission {
    /// Returns the first permission that `user` lacks in `state` for the RPC `call`.
    pub(super) fn find(
        state: &State,
        user: &UserName,
        call: &str,
        subject: &Subject,
    ) -> Option<MissingPermission> {
        if let Some(role) = AuthRequirement::maintenance_role_for(call) {
            return Some(MissingPermission::Maintenance(
                role,
                state.is_inactive(role),
            ));
        }
        if AuthRequirement::of(call) != AuthRequirement::Keys {
            return Some(MissingPermission::Role(ROOT));
        }
        let check = |kind: Option<PermissionKind>, range: &RawRange, lease| {
            let kind = state.missing_access(user, kind?, range)?;
            let range = range.clone();
            Some(MissingPermission::Keys { kind, range, lease })
        };
        let check_lease = |(kind, id): (Option<PermissionKind>, i64)| {
            let mut keys = state.lease_keys(id);
            keys.find_map(|key| check(kind, &RawRange::single(key), Some(id)))
        };
        if subject.lists_leases {
            let mut ids = state.leases().into_keys();
            return ids.find_map(|id| check_lease((Some(PermissionKind::Read), id)));
        }
        let mut keys = subject.keys.iter();
        keys.find_map(|(kind, range)| check(*kind, range, None))
            .or_else(|| subject.leases.iter().copied().find_map(check_lease))
            // A watch may learn of a revocation only after the permission has been granted again.
            .or_else(|| MissingPermission::only_key(subject))
    }

    /// Returns the permission that a v2 request needs: that for its key, or else the role `root`.
    pub(super) fn of_v2(call: &str, subject: &Subject) -> Option<MissingPermission> {
        match call {
            "V2Get" | "V2Watch" | "V2Put" | "V2Post" | "V2Delete" => {
                MissingPermission::only_key(subject)
            }
            _ => Some(MissingPermission::Role(ROOT)),
        }
    }

    fn only_key(subject: &Subject) -> Option<MissingPermission> {
        let [(Some(kind), range)] = &subject.keys[..] else {
            return None;
        };
        Some(MissingPermission::Keys {
            kind: *kind,
            range: range.clone(),
            lease: None,
        })
    }

    pub(super) fn write_to(&self, line: &mut AuditLineBuilder) {
        line.object("missing", |line| match self {
            MissingPermission::Role(role) => line.text("role", role),
            MissingPermission::Maintenance(role, is_inactive) => {
                line.text("role", role.name());
                if *is_inactive {
                    line.flag("inactive");
                }
            }
            MissingPermission::Keys { kind, range, lease } => {
                write_range(line, Some(*kind), range);
                if let Some(lease) = lease {
                    line.id("lease", lease.cast_unsigned());
                }
            }
        });
    }
}
