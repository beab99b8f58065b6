//! The built-in roles that allow maintenance calls without the role `root`. `docs/auth.md` describes them.
//!
//! Data from etcd or from an earlier release may already contain a role with one of these names. Such a role must not
//! gain new rights. A role therefore allows maintenance calls only if it was created at cluster version
//! [`MaintenanceRole::SINCE`] or later; it is then called *active*. Otherwise it is an ordinary role.

use super::name::RoleName;
use super::version::Version;

/// A built-in role that lets its holders call a fixed set of maintenance RPCs, such as Snapshot, without having the
/// role `root`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MaintenanceRole {
    /// The role `gatehouse:compact`, whose holders may call the Compact RPC.
    Compact,
    /// The role `gatehouse:backup`, whose holders may call the Snapshot RPC.
    Backup,
    /// The role `gatehouse:maintain`, whose holders may call the RPCs Defragment, MoveLeader, Hash and HashKV. They may
    /// also raise and disarm alarms.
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

    /// Returns the warning text for a role that has this maintenance role's name, such as `gatehouse:backup`, but
    /// allows no maintenance RPCs. That happens if the role was imported from etcd, or was created before the cluster
    /// version supported maintenance roles.
    pub(crate) fn inactive_warning(self) -> String {
        format!(
            "role `{}` allows no maintenance calls, because it comes from etcd or from a cluster version before {}: \
             to activate it, delete the role, add it again and grant it again",
            self.name(),
            MaintenanceRole::SINCE,
        )
    }

    /// Returns the bit that represents this role in a [`MaintenanceRoleSet`]. The set is stored on disk as a bit mask,
    /// so a role's bit must never change.
    const fn bit(self) -> u32 {
        match self {
            MaintenanceRole::Compact => 1,
            MaintenanceRole::Backup => 2,
            MaintenanceRole::Maintain => 4,
        }
    }
}

/// A set of maintenance roles. These are Gatehouse's built-in roles, such as `gatehouse:backup`, that allow maintenance
/// RPCs without the role `root`. The default is the empty set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MaintenanceRoleSet(u32);

impl MaintenanceRoleSet {
    /// Creates the set from the bit mask that is stored on disk. This is the inverse of [`MaintenanceRoleSet::bits`].
    pub(crate) fn from_bits(bits: u32) -> MaintenanceRoleSet {
        MaintenanceRoleSet(bits)
    }

    /// Returns the set as the bit mask that is stored on disk, with one bit for each role.
    pub(crate) fn bits(self) -> u32 {
        self.0
    }

    pub(crate) fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Whether `role` is active.
    pub fn contains(self, role: MaintenanceRole) -> bool {
        self.0 & role.bit() != 0
    }

    pub(crate) fn insert(&mut self, role: MaintenanceRole) {
        self.0 |= role.bit();
    }

    pub(crate) fn remove(&mut self, role: MaintenanceRole) {
        self.0 &= !role.bit();
    }
}
