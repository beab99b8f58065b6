//! The table of what each RPC requires of its caller while auth is enabled. The server enforces the table, and
//! `tests/it/gates.rs` derives its cases from it. Permissions on individual keys depend on the request and are checked
//! in `auth/authorize.rs`.

use super::State;
use super::command::Caller;
use super::outcome::ApplyError;
use crate::planted::{Bug, planted};

/// The authorisation that an RPC requires of its caller while auth is enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gate {
    /// No credential is required, because clients need the call to obtain one.
    Open,
    /// Any valid credential is required.
    Known,
    /// The caller needs permission for every key that the call touches.
    Keys,
    /// The caller must have the role `root`, be the requested user, or hold the requested role.
    Own,
    /// The caller must have the role `root`.
    Admin,
}

/// A class of callers that an [`Gate`] either admits or rejects as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Who {
    /// A caller without a token.
    Anonymous,
    /// A caller with an invalid token.
    BadToken,
    /// A user without any role.
    Powerless,
    /// A user who may read and write the keys in question, or who requests its own user or role.
    Entitled,
    /// A user with the role `root`.
    Admin,
}

impl Who {
    /// All classes of callers.
    pub const ALL: [Who; 5] = [
        Who::Anonymous,
        Who::BadToken,
        Who::Powerless,
        Who::Entitled,
        Who::Admin,
    ];
}

use Gate::{Admin, Keys, Known, Open, Own};

/// Every etcd RPC that the server implements, by protocol name, with its auth requirement.
pub const CALLS: [(&str, Gate); 49] = [
    ("Range", Keys),
    ("RangeStream", Keys),
    ("Put", Keys),
    ("DeleteRange", Keys),
    ("Txn", Keys),
    ("Compact", Admin),
    ("Watch", Keys),
    ("LeaseGrant", Known),
    // These need permission for the keys attached to the lease. A lease without keys needs only a valid credential.
    ("LeaseRevoke", Keys),
    ("LeaseKeepAlive", Keys),
    ("LeaseTimeToLive", Keys),
    ("LeaseLeases", Keys),
    // These need permission for the keys under the name of the lock or election.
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
    // This applies to listing alarms. Changing one requires the role `root`.
    ("Alarm", Known),
    ("Hash", Admin),
    ("HashKV", Admin),
    ("Snapshot", Admin),
    ("Defragment", Admin),
    ("MoveLeader", Admin),
    ("Downgrade", Admin),
];

impl Gate {
    /// Returns the requirement of the RPC named `call`. It is used in constants, so an RPC that is missing from the
    /// table fails to compile.
    ///
    /// # Panics
    /// Panics if the table has no RPC with that name.
    pub const fn of(call: &str) -> Gate {
        let mut at = 0;
        while at < CALLS.len() {
            let (name, gate) = CALLS[at];
            if is_same(name, call) {
                return gate;
            }
            at += 1;
        }
        panic!("no row of the table has this call")
    }

    /// Returns the result of the auth check for a class of callers. The server makes this check before any validation
    /// of the request itself.
    ///
    /// # Errors
    /// Returns [`ApplyError::UserEmpty`], [`ApplyError::InvalidAuthToken`] or [`ApplyError::PermissionDenied`] if such
    /// a caller is rejected.
    pub fn answer(self, who: Who) -> Result<(), ApplyError> {
        match (self, who) {
            (Gate::Open, _) | (_, Who::Admin) => Ok(()),
            (_, Who::Anonymous) => Err(ApplyError::UserEmpty),
            (_, Who::BadToken) => Err(ApplyError::InvalidAuthToken),
            (Gate::Known, Who::Powerless | Who::Entitled)
            | (Gate::Keys | Gate::Own, Who::Entitled) => Ok(()),
            (Gate::Keys | Gate::Own | Gate::Admin, Who::Powerless)
            | (Gate::Admin, Who::Entitled) => Err(ApplyError::PermissionDenied),
        }
    }
}

/// Compares two strings, since `==` is not available in a `const fn`.
const fn is_same(one: &str, other: &str) -> bool {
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
    /// Checks the part of an auth requirement that does not depend on the request. For requirements on keys or names,
    /// it checks only that the credential is valid.
    ///
    /// # Errors
    /// Returns the errors of [`State::check_identity`] or [`State::check_admin`].
    pub fn pass(&self, gate: Gate, caller: &Caller) -> Result<(), ApplyError> {
        match gate {
            Gate::Open => Ok(()),
            Gate::Known if planted(Bug::MaintenanceUnguardedC) => self.check_admin(caller),
            Gate::Known | Gate::Keys | Gate::Own => self.check_identity(caller),
            Gate::Admin => self.check_admin(caller),
        }
    }
}
