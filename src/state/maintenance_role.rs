//! The built-in roles that allow maintenance calls without the role `root`. `docs/maintenance-roles.md` describes them.
//!
//! The name alone gives a role no such meaning, because data from etcd or from an earlier release may already contain
//! it. A role is *active* only if it was created at cluster version [`MaintenanceRole::SINCE`] or later. Otherwise it
//! is an ordinary role.

use super::name::RoleName;
use super::version::Version;

/// A built-in role that allows a fixed set of maintenance calls.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MaintenanceRole {
    /// `gatehouse:compact`, which allows Compact.
    Compact,
    /// `gatehouse:backup`, which allows Snapshot.
    Backup,
    /// `gatehouse:maintain`, which allows Defragment, MoveLeader, Hash, HashKV and changes of alarms.
    Maintain,
}

impl MaintenanceRole {
    /// All maintenance roles.
    pub const ALL: [MaintenanceRole; 3] = [
        MaintenanceRole::Compact,
        MaintenanceRole::Backup,
        MaintenanceRole::Maintain,
    ];

    /// The cluster version that introduced the maintenance roles.
    pub(crate) const SINCE: Version = Version::V0_5;

    /// Returns the name under which an administrator creates the role.
    pub const fn name(self) -> &'static str {
        match self {
            MaintenanceRole::Compact => "gatehouse:compact",
            MaintenanceRole::Backup => "gatehouse:backup",
            MaintenanceRole::Maintain => "gatehouse:maintain",
        }
    }

    /// Returns the maintenance role that has exactly this name, if there is one.
    pub(crate) fn named(name: &RoleName) -> Option<MaintenanceRole> {
        let mut roles = MaintenanceRole::ALL.into_iter();
        roles.find(|role| role.name() == name.as_str())
    }

    /// Returns the warning for an ordinary role that has the name of this maintenance role.
    pub(crate) fn inactive_warning(self) -> String {
        format!(
            "role `{}` allows no maintenance calls, because it comes from etcd or from a cluster version before {}: \
             to activate it, delete the role, add it again and grant it again",
            self.name(),
            MaintenanceRole::SINCE,
        )
    }

    /// Returns the role's bit in a [`MaintenanceRoleSet`]. The bits are stored, so they must never change.
    const fn bit(self) -> u32 {
        match self {
            MaintenanceRole::Compact => 1,
            MaintenanceRole::Backup => 2,
            MaintenanceRole::Maintain => 4,
        }
    }
}

/// A set of maintenance roles. The default is the empty set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MaintenanceRoleSet(u32);

impl MaintenanceRoleSet {
    /// Decodes the result of [`MaintenanceRoleSet::bits`].
    pub(crate) fn from_bits(bits: u32) -> MaintenanceRoleSet {
        MaintenanceRoleSet(bits)
    }

    /// Returns the set in its stored form.
    pub(crate) fn bits(self) -> u32 {
        self.0
    }

    pub(crate) fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub(crate) fn contains(self, role: MaintenanceRole) -> bool {
        self.0 & role.bit() != 0
    }

    pub(crate) fn insert(&mut self, role: MaintenanceRole) {
        self.0 |= role.bit();
    }

    pub(crate) fn remove(&mut self, role: MaintenanceRole) {
        self.0 &= !role.bit();
    }
}
