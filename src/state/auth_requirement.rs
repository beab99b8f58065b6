//! The table of what each RPC requires of its caller while auth is enabled. The server enforces the table, and
//! `tests/it/auth/access_table.rs` derives its cases from it. Permissions on individual keys depend on the request and are checked
//! in `auth/authorize.rs`.

use super::State;
use super::command::Caller;
use super::maintenance_role::MaintenanceRole::{self, Backup, Compact, Maintain};
use super::outcome::ApplyError;
use super::version::Version;

/// The authorisation that an RPC requires of its caller while auth is enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RpcAuthorisationRequirement {
    /// No credential is required. This applies to the calls that a client needs in order to log in.
    Open,
    /// The caller must be authenticated. Any valid credential is enough.
    Known,
    /// The caller needs permission for every key that the call touches.
    Keys,
    /// The caller may ask about its own user and about the roles that it holds. To ask about any other user or role,
    /// the caller must have the role `root`.
    Own,
    /// The caller must have the role `root`.
    Admin,
    /// The caller must have either the role `root` or the maintenance role in the field. A maintenance role, such as
    /// `gatehouse:backup`, is a Gatehouse extension that allows a fixed set of maintenance RPCs.
    Maintenance(MaintenanceRole),
}

/// A class of callers, such as anonymous callers or admins. An [`RpcAuthorisationRequirement`] treats all callers of one class
/// alike: it either allows them all or rejects them all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CallerPrivilegeLevel {
    /// A caller without a token.
    Anonymous,
    /// A caller with an invalid token.
    BadToken,
    /// A user without any role.
    Powerless,
    /// A user who lacks the role `root`, but is entitled to make this particular call:
    /// - For a call on keys, the user has permission on all those keys.
    /// - For a call that reads a user or a role, the user asks about itself or about a role that it holds.
    /// - For a maintenance call, the user holds the Gatehouse role that allows the call, such as `gatehouse:backup`.
    Entitled,
    /// A user with the role `root`.
    Admin,
}

impl CallerPrivilegeLevel {
    /// All classes of callers.
    pub const ALL: [CallerPrivilegeLevel; 5] = [
        CallerPrivilegeLevel::Anonymous,
        CallerPrivilegeLevel::BadToken,
        CallerPrivilegeLevel::Powerless,
        CallerPrivilegeLevel::Entitled,
        CallerPrivilegeLevel::Admin,
    ];
}

use RpcAuthorisationRequirement::{Admin, Keys, Known, Maintenance, Open, Own};

/// Every etcd RPC that the server implements, by protocol name, with its auth requirement.
pub const CALLS: [(&str, RpcAuthorisationRequirement); 49] = [
    ("Range", Keys),
    ("RangeStream", Keys),
    ("Put", Keys),
    ("DeleteRange", Keys),
    ("Txn", Keys),
    ("Compact", Maintenance(Compact)),
    ("Watch", Keys),
    // Every call about leases also needs an existing user.
    ("LeaseGrant", Known),
    // These need permission for the keys attached to the lease.
    ("LeaseRevoke", Keys),
    ("LeaseKeepAlive", Keys),
    ("LeaseTimeToLive", Keys),
    ("LeaseLeases", Keys),
    // These RPCs need permission on the keys that have the name of the lock or election as their prefix.
    ("Lock", Keys),
    ("Unlock", Keys),
    ("Campaign", Keys),
    ("Proclaim", Keys),
    ("Leader", Keys),
    ("Observe", Keys),
    ("Resign", Keys),
    ("AuthStatus", Open),
    ("Authenticate", Open),
    ("AuthEnable", Admin),
    ("AuthDisable", Admin),
    ("UserAdd", Admin),
    ("UserGet", Own),
    ("UserList", Admin),
    ("UserDelete", Admin),
    ("UserChangePassword", Admin),
    ("UserGrantRole", Admin),
    ("UserRevokeRole", Admin),
    ("RoleAdd", Admin),
    ("RoleGet", Own),
    ("RoleList", Admin),
    ("RoleDelete", Admin),
    ("RoleGrantPermission", Admin),
    ("RoleRevokePermission", Admin),
    ("MemberList", Known),
    ("MemberAdd", Admin),
    ("MemberRemove", Admin),
    ("MemberUpdate", Admin),
    ("MemberPromote", Admin),
    ("Status", Known),
    // This applies to listing alarms. Changing one requires `RpcAuthorisationRequirement::ALARM_CHANGE`.
    ("Alarm", Known),
    ("Hash", Maintenance(Maintain)),
    ("HashKV", Maintenance(Maintain)),
    ("Snapshot", Maintenance(Backup)),
    ("Defragment", Maintenance(Maintain)),
    ("MoveLeader", Maintenance(Maintain)),
    ("Downgrade", Admin),
];

impl RpcAuthorisationRequirement {
    /// The authorisation that the Alarm RPC requires for raising or disarming an alarm, as opposed to listing the
    /// alarms.
    pub const ALARM_CHANGE: RpcAuthorisationRequirement = Maintenance(Maintain);

    /// Returns the maintenance role that allows the RPC named `call`, or `None` if there is none. A maintenance role,
    /// such as `gatehouse:backup`, is a Gatehouse extension. It lets a user call certain RPCs without having the role
    /// `root`.
    pub(crate) fn maintenance_role_for(call: &str) -> Option<MaintenanceRole> {
        let requirement = match call {
            "Alarm" => RpcAuthorisationRequirement::ALARM_CHANGE,
            _ => CALLS.iter().find(|(name, _)| *name == call)?.1,
        };
        match requirement {
            Maintenance(role) => Some(role),
            Open | Known | Keys | Own | Admin => None,
        }
    }

    /// Returns the auth requirement of the RPC named `call`. If this function is evaluated at compile time, a name that
    /// is missing from `CALLS` causes a compile error.
    ///
    /// # Panics
    /// Panics if the table has no RPC with that name.
    pub const fn of(call: &str) -> RpcAuthorisationRequirement {
        let mut at = 0;
        while at < CALLS.len() {
            let (name, gate) = CALLS[at];
            if const_str_eq(name, call) {
                return gate;
            }
            at += 1;
        }
        panic!("the RPC is missing from the CALLS table")
    }

    /// Returns whether this auth requirement admits a class of callers, such as anonymous callers or admins. `Ok` means
    /// that callers of the class `caller` are allowed. The server checks auth before it validates the request itself.
    ///
    /// # Errors
    /// Returns [`ApplyError::UserEmpty`], [`ApplyError::InvalidAuthToken`] or [`ApplyError::PermissionDenied`] if such
    /// a caller is rejected.
    pub fn answer(self, caller: CallerPrivilegeLevel) -> Result<(), ApplyError> {
        match (self, caller) {
            (RpcAuthorisationRequirement::Open, _) | (_, CallerPrivilegeLevel::Admin) => Ok(()),
            (_, CallerPrivilegeLevel::Anonymous) => Err(ApplyError::UserEmpty),
            (_, CallerPrivilegeLevel::BadToken) => Err(ApplyError::InvalidAuthToken),
            (
                RpcAuthorisationRequirement::Known,
                CallerPrivilegeLevel::Powerless | CallerPrivilegeLevel::Entitled,
            )
            | (Keys | Own | Maintenance(_), CallerPrivilegeLevel::Entitled) => Ok(()),
            (Keys | Own | Admin | Maintenance(_), CallerPrivilegeLevel::Powerless)
            | (RpcAuthorisationRequirement::Admin, CallerPrivilegeLevel::Entitled) => {
                Err(ApplyError::PermissionDenied)
            }
        }
    }
}

/// Compares two strings, since `==` is not available in a `const fn`.
const fn const_str_eq(one: &str, other: &str) -> bool {
    let (one, other) = (one.as_bytes(), other.as_bytes());
    if one.len() != other.len() {
        return false;
    }
    let mut at = 0;
    while at < one.len() {
        if one[at] != other[at] {
            return false;
        }
        at += 1;
    }
    true
}

impl State {
    /// Checks that the caller has a valid credential, and from cluster version 0.10 on that it is a user. A certificate
    /// stays valid without one, but may then only monitor the cluster.
    pub(super) fn check_user(&self, caller: &Caller) -> Result<(), ApplyError> {
        self.check_identity(caller)?;
        if self.version >= Version::V0_10 && !self.has_valid_identity(caller) {
            return Err(ApplyError::PermissionDenied);
        }
        Ok(())
    }

    /// Checks the caller against `requirement`, as far as that is possible without looking at the request. Some
    /// requirements depend on the keys, the user name or the role name in the request. For those requirements, this
    /// function checks only that the caller's credential is valid.
    ///
    /// # Errors
    /// Returns the errors of [`State::check_identity`] or [`State::check_admin`].
    pub fn check_requirement(
        &self,
        requirement: RpcAuthorisationRequirement,
        caller: &Caller,
    ) -> Result<(), ApplyError> {
        match requirement {
            RpcAuthorisationRequirement::Open => Ok(()),
            RpcAuthorisationRequirement::Known
            | RpcAuthorisationRequirement::Keys
            | RpcAuthorisationRequirement::Own => self.check_identity(caller),
            RpcAuthorisationRequirement::Admin => self.check_admin(caller),
            RpcAuthorisationRequirement::Maintenance(role) => {
                self.auth.check_maintenance(caller, role)
            }
        }
    }
}
