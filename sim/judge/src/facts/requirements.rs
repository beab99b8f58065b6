//! Lists the permissions that a call needs. Each permission comes with the cause of violation to report if a server
//! allows the call without it. The reference model decides whether a user has a permission.

use crate::model::{AuthAccounts, KeyRange};
use crate::record::calls::Call;
use crate::record::operations::{KeyAccess, key_accesses};
use crate::record::{GrantKind, Op, WatchRequest, place_key, words};
use crate::report::causes::{self, DetailedCause, ViolationCause};
use crate::text::Text;
use std::fmt;

/// Category of a call. A server authorises all calls of one category in the same way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CallAuthorisationCategory {
    KeyValue,
    Watch,
    Lease,
    /// Calls to etcd's Lock and Election services.
    LockOrElection,
    /// Status, MemberList and the list of alarms.
    ClusterInfo,
    /// Maintenance and membership calls that only administrators may make. The field is the violation cause to report
    /// if the server accepts such a call from a non-administrator.
    Administration(ViolationCause),
    /// Calls on users and roles, and those that enable or disable authentication.
    Auth,
    /// Calls that take no token: logins, AuthStatus, health checks and the v2 API.
    Unauthenticated,
}

impl CallAuthorisationCategory {
    pub(crate) fn takes_token(op: &Op) -> bool {
        !matches!(Self::of(op), Self::Unauthenticated)
    }

    pub(crate) fn of(op: &Op) -> CallAuthorisationCategory {
        match op {
            _ if op.is_data() => CallAuthorisationCategory::KeyValue,
            _ if op.is_watch() => CallAuthorisationCategory::Watch,
            Op::Lock { .. }
            | Op::Unlock { .. }
            | Op::Campaign { .. }
            | Op::Proclaim { .. }
            | Op::Resign { .. }
            | Op::Leader { .. }
            | Op::Observe { .. } => CallAuthorisationCategory::LockOrElection,
            _ if op.is_about_leases() => CallAuthorisationCategory::Lease,
            Op::Status {} | Op::MemberList { .. } | Op::Alarms {} => {
                CallAuthorisationCategory::ClusterInfo
            }
            Op::Compact { .. } => CallAuthorisationCategory::Administration(causes::COMPACT),
            Op::AlarmRaise { .. } | Op::AlarmDisarm { .. } => {
                CallAuthorisationCategory::Administration(causes::ALARM)
            }
            Op::MemberAdd { .. }
            | Op::MemberRemove { .. }
            | Op::MemberPromote { .. }
            | Op::MemberUpdate { .. } => {
                CallAuthorisationCategory::Administration(causes::MEMBERSHIP)
            }
            Op::Snapshot {} => CallAuthorisationCategory::Administration(causes::SNAPSHOT),
            Op::Defragment {}
            | Op::Downgrade {}
            | Op::Hash {}
            | Op::HashKv {}
            | Op::HashKvAt { .. }
            | Op::MoveLeader { .. } => {
                CallAuthorisationCategory::Administration(causes::MAINTENANCE)
            }
            Op::Login { .. } | Op::AuthStatus {} | Op::Health { .. } | Op::V2 { .. } => {
                CallAuthorisationCategory::Unauthenticated
            }
            _ => CallAuthorisationCategory::Auth,
        }
    }

    /// Returns the part of a signature that names this category.
    fn detail(self) -> &'static str {
        match self {
            CallAuthorisationCategory::KeyValue => "kv",
            CallAuthorisationCategory::Watch => "watch",
            CallAuthorisationCategory::Lease => "lease",
            CallAuthorisationCategory::LockOrElection => "lock",
            CallAuthorisationCategory::ClusterInfo => "cluster-info",
            CallAuthorisationCategory::Administration(causes::MEMBERSHIP) => "membership",
            CallAuthorisationCategory::Administration(_) => "maintenance",
            CallAuthorisationCategory::Auth | CallAuthorisationCategory::Unauthenticated => "auth",
        }
    }
}

impl ViolationCause {
    /// Returns this cause for the category of `call`.
    pub(crate) fn of_call(self, call: &Call<'_>) -> DetailedCause {
        self.with(CallAuthorisationCategory::of(call.op).detail())
    }
}

/// One permission that a call needs. `Display` gives a phrase such as `read permission for a..b`.
#[derive(Clone, Debug)]
pub(crate) struct RequiredPermission<'h> {
    pub(crate) cause: ViolationCause,
    /// Set if the call needs this permission only because it uses a lease to which the key is attached. The value is
    /// the number of the call that attached the key.
    pub(crate) attached_by: Option<u64>,
    permission: Permission<'h>,
}

#[derive(Clone, Debug)]
enum Permission<'h> {
    Keys {
        is_write: bool,
        key: Text,
        range_end: Text,
    },
    /// The caller needs a role that allows this operation, rather than a permission on keys. For most such operations,
    /// this must be the role `root`.
    Role(&'h Op),
}

/// A key that is attached to a lease.
pub(crate) struct LeasedKey {
    pub(crate) lease: i64,
    pub(crate) key: Text,
    /// Number of the call that attached the key, if it is known.
    pub(crate) attached_by: Option<u64>,
}

impl RequiredPermission<'_> {
    pub(crate) fn is_met(&self, user: &str, state: &AuthAccounts) -> bool {
        match &self.permission {
            Permission::Keys {
                is_write,
                key,
                range_end,
            } => state.allows(user, *is_write, &KeyRange::new(key, range_end)),
            Permission::Role(op) => state.may(user, op),
        }
    }
}

impl fmt::Display for RequiredPermission<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Permission::Keys {
            is_write,
            key,
            range_end,
        } = &self.permission
        else {
            return f.write_str("the role root");
        };
        let access = if *is_write { "write" } else { "read" };
        write!(
            f,
            "{access} permission for {}",
            words::range(key, range_end)
        )?;
        match self.attached_by {
            Some(call) => write!(f, ", which call {call} attached to a lease"),
            None => Ok(()),
        }
    }
}

/// The order in which a call's extra permissions are listed, after its basic permissions. An extra permission is needed
/// only for an option or a part of the call, such as `prev_kv` or a nested transaction.
///
/// Each extra permission is represented here by the violation cause to report if a server does not check it.
const OPTION_ORDER: [ViolationCause; 6] = [
    causes::PREV_KV,
    causes::PUT_LEASE,
    causes::TXN_NESTED,
    causes::TXN_PREV_KV,
    causes::TXN_LEASE,
    causes::WATCH_OPEN_ENDED,
];

/// Returns the permissions that `op` needs. `leased` lists the keys that are attached to leases.
///
/// The order matters: a violation is attributed to the first permission that the caller lacks. The call's basic
/// permissions come before those for options such as `prev_kv`. A server that skips the basic check also skips the
/// checks of the options, so the basic check is the one to blame.
pub(crate) fn of<'h>(op: &'h Op, leased: &[LeasedKey]) -> Vec<RequiredPermission<'h>> {
    let mut list = RequiredPermissionList {
        leased,
        requirements: Vec::new(),
    };
    let by_role = |cause| RequiredPermission {
        cause,
        attached_by: None,
        permission: Permission::Role(op),
    };
    match CallAuthorisationCategory::of(op) {
        CallAuthorisationCategory::KeyValue => {
            for access in key_accesses(op) {
                list.add_key_value(&access);
            }
        }
        CallAuthorisationCategory::Watch | CallAuthorisationCategory::Lease => {
            list.add_watch_or_lease(op)
        }
        CallAuthorisationCategory::LockOrElection => list.add_queue(op),
        CallAuthorisationCategory::Administration(cause) => return vec![by_role(cause)],
        CallAuthorisationCategory::Auth => return vec![by_role(causes::AUTH_PERMISSION)],
        CallAuthorisationCategory::ClusterInfo | CallAuthorisationCategory::Unauthenticated => {}
    }
    list.requirements
        .sort_by_key(|RequiredPermission { cause, .. }| {
            let mut options = OPTION_ORDER.iter();
            (
                options.position(|option| option.signature == cause.signature),
                cause.impact,
            )
        });
    list.requirements
}

const READ: bool = false;
const WRITE: bool = true;

/// Builder for the list of permissions that one call needs.
struct RequiredPermissionList<'l, 'h> {
    leased: &'l [LeasedKey],
    requirements: Vec<RequiredPermission<'h>>,
}

impl RequiredPermissionList<'_, '_> {
    fn add(&mut self, cause: ViolationCause, is_write: bool, key: &str, range_end: &str) {
        self.requirements.push(RequiredPermission {
            cause: cause.for_access(is_write),
            attached_by: None,
            permission: Permission::Keys {
                is_write,
                key: key.into(),
                range_end: range_end.into(),
            },
        });
    }

    /// Adds a required permission for each key that is attached to `lease`, or to any lease if `lease` is `None`.
    fn add_leased(&mut self, cause: ViolationCause, is_write: bool, lease: Option<i64>) {
        for leased in self.leased {
            if lease.is_none_or(|lease| lease == leased.lease) {
                let (key, range_end) = (leased.key.clone(), Text::default());
                self.requirements.push(RequiredPermission {
                    cause,
                    attached_by: leased.attached_by,
                    permission: Permission::Keys {
                        is_write,
                        key,
                        range_end,
                    },
                });
            }
        }
    }

    fn add_key_value(&mut self, access: &KeyAccess<'_>) {
        let (basic, prev_kv, lease) = match access.depth {
            0 => (causes::KEY_PERMISSION, causes::PREV_KV, causes::PUT_LEASE),
            1 => (
                causes::KEY_PERMISSION,
                causes::TXN_PREV_KV,
                causes::TXN_LEASE,
            ),
            _ => (causes::TXN_NESTED, causes::TXN_PREV_KV, causes::TXN_LEASE),
        };
        let is_write = access.kind != GrantKind::Read;
        self.add(basic, is_write, access.key, access.range_end);
        if access.lease != 0 {
            self.add_leased(lease, WRITE, Some(access.lease));
        }
        if access.kind == GrantKind::Readwrite {
            self.add(prev_kv, READ, access.key, access.range_end);
        }
    }

    fn add_watch_or_lease(&mut self, op: &Op) {
        match op {
            Op::Watch(WatchRequest { key, range_end, .. }) => {
                if KeyRange::new(key, range_end).is_open() {
                    self.add(causes::WATCH_PERMISSION, READ, key, "");
                    self.add(causes::WATCH_OPEN_ENDED, READ, key, range_end);
                } else {
                    self.add(causes::WATCH_PERMISSION, READ, key, range_end);
                }
            }
            Op::LeaseRevoke { lease } => self.add_leased(causes::LEASE_REVOKE, WRITE, Some(*lease)),
            Op::LeaseKeepAlive { lease } => {
                self.add_leased(causes::LEASE_KEEP_ALIVE, WRITE, Some(*lease))
            }
            Op::LeaseTimeToLive { lease, keys: true } => {
                self.add_leased(causes::LEASE_TIME_TO_LIVE, READ, Some(*lease))
            }
            Op::Leases {} => self.add_leased(causes::LEASE_LIST, READ, None),
            _ => {}
        }
    }

    fn add_queue(&mut self, op: &Op) {
        let cause = causes::QUEUE_PERMISSION;
        if let Op::Lock { name, .. }
        | Op::Campaign { name, .. }
        | Op::Leader { name }
        | Op::Observe { name, .. } = op
        {
            self.add(cause, READ, &format!("{name}/"), &format!("{name}0"));
        }
        let (Op::Lock { name, lease }
        | Op::Unlock { name, lease }
        | Op::Campaign { name, lease, .. }
        | Op::Proclaim { name, lease, .. }
        | Op::Resign { name, lease, .. }) = op
        else {
            return;
        };
        let key = place_key(name, *lease);
        self.add(cause, WRITE, &key, "");
        if !matches!(op, Op::Unlock { .. }) {
            self.add(cause, READ, &key, "");
        }
        // These calls write their key in a transaction, so they share the check of its lease with transactions.
        if !matches!(op, Op::Unlock { .. } | Op::Resign { .. }) {
            self.add_leased(causes::TXN_LEASE, WRITE, Some(*lease));
        }
    }
}
