//! Finds the permission that the caller of a denied call lacked, so that an administrator knows what to grant.

use super::line::AuditLineBuilder;
use super::subject::{AuditedRequestResources, write_range};
use crate::state::{
    KeyAndRangeEnd, MaintenanceRole, PermissionKind, ROOT, RpcAuthorisationRequirement, State,
    UserName,
};

/// A permission that a denied call needed.
pub(super) enum MissingPermission {
    Role(&'static str),
    /// The call needs a maintenance role, such as `gatehouse:backup`. Maintenance roles are a Gatehouse extension that
    /// lets non-administrators make certain maintenance calls.
    ///
    /// The boolean is true if an ordinary role has taken the role's name. That ordinary role allows no maintenance
    /// calls.
    Maintenance(MaintenanceRole, bool),
    Keys {
        kind: PermissionKind,
        range: KeyAndRangeEnd,
        /// Id of the lease that makes this permission necessary. It is set if the request refers to the key only
        /// indirectly, through the key's lease.
        lease: Option<i64>,
    },
}

impl MissingPermission {
    /// Explains a denial: returns the first permission that the request needs and that `user` lacks in `state`. `call`
    /// is the name of the RPC, and `subject` lists the keys and leases of the request.
    pub(super) fn find(
        state: &State,
        user: &UserName,
        call: &str,
        subject: &AuditedRequestResources,
    ) -> Option<MissingPermission> {
        if let Some(role) = RpcAuthorisationRequirement::maintenance_role_for(call) {
            return Some(MissingPermission::Maintenance(
                role,
                state.is_inactive(role),
            ));
        }
        if RpcAuthorisationRequirement::of(call) != RpcAuthorisationRequirement::Keys {
            return Some(MissingPermission::Role(ROOT));
        }
        let check = |kind: Option<PermissionKind>, range: &KeyAndRangeEnd, lease| {
            let kind = state.missing_access(user, kind?, range)?;
            let range = range.clone();
            Some(MissingPermission::Keys { kind, range, lease })
        };
        let check_lease = |(kind, id): (Option<PermissionKind>, i64)| {
            let mut keys = state.lease_keys(id);
            keys.find_map(|key| check(kind, &KeyAndRangeEnd::single(key), Some(id)))
        };
        if subject.lists_leases {
            let mut ids = state.leases().into_keys();
            return ids.find_map(|id| check_lease((Some(PermissionKind::Read), id)));
        }
        let mut keys = subject.keys.iter();
        keys.find_map(|(kind, range)| check(*kind, range, None))
            .or_else(|| subject.leases.iter().copied().find_map(check_lease))
            // A watch is cancelled some time after its permission was revoked. By then the permission may have been
            // granted again, so that `state` shows nothing missing.
            .or_else(|| MissingPermission::only_key(subject))
    }

    /// Returns the permission that a denied v2 API request needed. A request for a key needs access to that key. Every
    /// other request needs the role `root`.
    pub(super) fn of_v2(
        call: &str,
        subject: &AuditedRequestResources,
    ) -> Option<MissingPermission> {
        match call {
            "V2Get" | "V2Watch" | "V2Put" | "V2Post" | "V2Delete" => {
                MissingPermission::only_key(subject)
            }
            _ => Some(MissingPermission::Role(ROOT)),
        }
    }

    fn only_key(subject: &AuditedRequestResources) -> Option<MissingPermission> {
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
