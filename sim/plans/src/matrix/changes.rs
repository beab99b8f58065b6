//! The changes of access.

use super::Credential::{self, Certificate, Jwt, Password, ProviderToken, SimpleToken};
use super::calls::LEASE;
use crate::fuzz::ops::{
    add_role, add_user, change_password, grant_permission, grant_role, login_as, revoke_permission,
    revoke_role,
};
use crate::fuzz::twins::{APP, APP_RANGE};
use gatehouse_judge::record::{GrantKind, Op};

/// The limit on the tokens of one user where tokens are evicted. alice has at most as many before the change.
pub(super) const TOKENS_PER_USER: u8 = 4;

/// A value of the axis *change*.
#[derive(Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Change {
    /// The name in a cell's name.
    pub name: &'static str,
    /// Whether it gives access. All other changes take it away.
    pub is_gain: bool,
    /// Whether the access is given back at once.
    pub is_undone: bool,
    pub(super) kind: ChangeKind,
    /// The credentials whose access it changes. The others must not notice it.
    pub(super) affected: &'static [Credential],
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ChangeKind {
    RoleRevoked,
    PermissionRevoked,
    PermissionReduced,
    RoleDeleted,
    RoleRecreated,
    KeyAttached,
    UserDeleted,
    UserRecreated,
    NewPassword,
    SamePassword,
    AuthEnabled,
    AuthOffAndOn,
    TokenExpired,
    TokenEvicted,
    KeyRemoved,
    ClusterForced,
    NewToken,
    NewUser,
    RoleGranted,
    AuthDisabled,
}

use ChangeKind::*;

const fn loss(name: &'static str, kind: ChangeKind, affected: &'static [Credential]) -> Change {
    Change {
        name,
        is_gain: false,
        is_undone: false,
        kind,
        affected,
    }
}

const fn undone(name: &'static str, kind: ChangeKind) -> Change {
    Change {
        is_undone: true,
        ..loss(name, kind, ANY)
    }
}

const fn gain(name: &'static str, kind: ChangeKind, affected: &'static [Credential]) -> Change {
    Change {
        is_gain: true,
        ..loss(name, kind, affected)
    }
}

const ANY: &[Credential] = &[SimpleToken, Jwt, ProviderToken, Certificate, Password];
const FROM_LOGINS: &[Credential] = &[SimpleToken, Jwt];

/// All values of the axis.
#[rustfmt::skip]
pub static CHANGES: [Change; 22] = [
    loss("role-revoked",           RoleRevoked,       ANY),
    loss("permission-revoked",     PermissionRevoked, ANY),
    loss("permission-reduced",     PermissionReduced, ANY),
    loss("role-deleted",           RoleDeleted,       ANY),
    loss("role-recreated",         RoleRecreated,     ANY),
    loss("key-attached",           KeyAttached,       ANY),
    loss("user-deleted",           UserDeleted,       ANY),
    loss("user-recreated",         UserRecreated,     &[SimpleToken, Jwt, Password]),
    loss("new-password",           NewPassword,       &[SimpleToken, Jwt, Password]),
    loss("same-password",          SamePassword,      FROM_LOGINS),
    loss("auth-enabled",           AuthEnabled,       ANY),
    loss("auth-off-and-on",        AuthOffAndOn,      FROM_LOGINS),
    loss("token-expired",          TokenExpired,      &[SimpleToken, Jwt, ProviderToken]),
    loss("token-evicted",          TokenEvicted,      &[SimpleToken]),
    loss("key-removed",            KeyRemoved,        &[Jwt, ProviderToken]),
    loss("cluster-forced",         ClusterForced,     FROM_LOGINS),
    undone("role-regranted",       RoleRevoked),
    undone("permission-regranted", PermissionRevoked),
    gain("new-token",              NewToken,          FROM_LOGINS),
    gain("new-user",               NewUser,           ANY),
    gain("role-granted",           RoleGranted,       ANY),
    gain("auth-disabled",          AuthDisabled,      ANY),
];

impl Change {
    /// Whether it changes the caller's roles or their permissions.
    pub(super) fn is_about_roles(&self) -> bool {
        matches!(
            self.kind,
            RoleRevoked | RoleDeleted | RoleRecreated | RoleGranted
        ) || self.is_about_permissions()
    }

    pub(super) fn is_about_permissions(&self) -> bool {
        matches!(self.kind, PermissionRevoked | PermissionReduced)
    }

    /// Whether auth is off at some time.
    pub(super) fn switches_auth(&self) -> bool {
        matches!(self.kind, AuthEnabled | AuthOffAndOn | AuthDisabled)
    }

    /// Whether only time changes the access.
    pub(super) fn is_timed(&self) -> bool {
        matches!(self.kind, TokenExpired | KeyRemoved)
    }

    /// Returns root's calls. `role` gives the caller access, and a permission of the kind `too_little` does not.
    pub(super) fn calls(&self, role: &str, too_little: GrantKind) -> Vec<Op> {
        let (key, end) = APP_RANGE;
        let (delete_role, delete_user) = (
            Op::RoleDelete { role: role.into() },
            Op::UserDelete {
                user: "alice".into(),
            },
        );
        match self.kind {
            RoleRevoked => vec![revoke_role("alice", role)],
            PermissionRevoked => vec![revoke_permission(APP, key, end)],
            PermissionReduced => vec![grant_permission(APP, too_little, key, end)],
            RoleDeleted => vec![delete_role],
            // Neither the former holders nor the former permissions may return.
            RoleRecreated => vec![
                delete_role,
                add_role(role),
                grant_permission(role, GrantKind::Readwrite, key, "b/l"),
                grant_role("bob", role),
            ],
            KeyAttached => vec![Op::leased_put("x", "0", LEASE)],
            AuthDisabled => vec![Op::AuthDisable {}],
            UserDeleted => vec![delete_user],
            UserRecreated => {
                let (user, password) = ("alice".into(), "alice-2".into());
                vec![
                    delete_user,
                    Op::UserAdd { user, password },
                    grant_role("alice", role),
                ]
            }
            NewPassword => vec![change_password("alice", "alice-2")],
            SamePassword => vec![change_password("alice", "alice-1")],
            AuthEnabled => vec![Op::AuthEnable {}],
            AuthOffAndOn => vec![Op::AuthDisable {}, Op::AuthEnable {}],
            TokenEvicted => vec![login_as("alice"); TOKENS_PER_USER.into()],
            NewUser => vec![add_user("alice"), grant_role("alice", role)],
            RoleGranted => vec![grant_role("alice", role)],
            TokenExpired | KeyRemoved | ClusterForced | NewToken => Vec::new(),
        }
    }

    /// Returns the call that gives the access back.
    pub(super) fn undoing(&self, role: &str) -> Option<Op> {
        self.is_undone.then(|| match self.kind {
            RoleRevoked => grant_role("alice", role),
            _ => grant_permission(APP, GrantKind::Readwrite, APP_RANGE.0, APP_RANGE.1),
        })
    }
}
