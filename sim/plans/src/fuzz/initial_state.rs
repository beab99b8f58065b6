//! The users, roles, permissions and keys of generated plans. There are only a few of each, so that calls often
//! conflict.

use super::ops::{add_user, grant_role, plain_put};
use crate::plan::PlanStep;
use crate::rng::Rng;
use gatehouse_judge::record::{Grant, GrantKind, Op};

/// Keys that the generated clients write. The keys are close together in sort order, so that generated key ranges often
/// start or end exactly at a key, or directly next to one.
pub(super) const KEYS: [&str; 7] = ["a", "a0", "a1", "b", "b0", "c", "d"];

/// Key ranges used in permissions and requests: single keys, adjacent ranges, nested ranges, open-ended ranges and the
/// whole key space.
pub(super) const RANGES: [(&str, &str); 12] = [
    ("a", ""),
    ("b", ""),
    ("a", "a1"),
    ("a", "b"),
    ("a1", "b0"),
    ("b", "c"),
    ("c", "d"),
    ("a", "c"),
    ("b", "\0"),
    ("d", "\0"),
    ("\0", "\0"),
    ("b0", "c"),
];

/// Roles that admins create and delete.
pub(super) const ROLES: [&str; 3] = ["reader", "writer", "keeper"];

/// The role that initially allows the user `alice` to write some of the keys.
pub(super) const ALICES_ROLE: &str = ROLES[0];

/// Users that admins create and delete. `boss` starts with the role `root`, and `dave` always starts without a role.
pub(super) const USERS: [&str; 5] = ["alice", "bob", "carol", "boss", "dave"];

/// The users that are not admins.
pub(super) const ORDINARY_USERS: [&str; 4] = ["alice", "bob", "carol", "dave"];

/// The lease IDs that generated calls use. There are only a few, so that different clients often use the same lease.
pub(super) const LEASES: [i64; 3] = [1, 2, 3];

/// Number of different passwords that one user can have.
pub(super) const PASSWORDS_PER_USER: u64 = 2;

/// The permissions, role assignments and keys that exist when the clients start.
pub(super) struct InitialKeysAndPermissions {
    grants: Vec<(&'static str, Grant)>,
    user_roles: Vec<(&'static str, &'static str)>,
    keys: Vec<&'static str>,
    /// Whether auth is enabled from the start.
    pub(super) auth_on: bool,
}

impl InitialKeysAndPermissions {
    pub(super) fn generate(rng: &mut Rng) -> InitialKeysAndPermissions {
        let mut grants = Vec::new();
        for role in ROLES {
            for _ in 0..rng.between(0, 2) {
                grants.push((role, random_grant(rng)));
            }
        }
        // At least one user needs a permission, or no call would ever be allowed.
        let alices_grant = Grant {
            kind: GrantKind::Readwrite,
            key: "a".into(),
            range_end: "c".into(),
        };
        grants.push((ROLES[0], alices_grant));
        let mut roles_of = vec![("boss", "root"), ("alice", ROLES[0])];
        for user in ["alice", "bob", "carol"] {
            for role in ROLES {
                if rng.chance(0.4) && !roles_of.contains(&(user, role)) {
                    roles_of.push((user, role));
                }
            }
        }
        InitialKeysAndPermissions {
            grants,
            user_roles: roles_of,
            keys: KEYS.into_iter().filter(|_| rng.chance(0.5)).collect(),
            auth_on: rng.chance(0.9),
        }
    }

    /// Returns the set-up steps that create this state.
    pub(super) fn setup(&self) -> Vec<PlanStep> {
        let mut ops = vec![add_user("root"), grant_role("root", "root")];
        ops.extend(ROLES.map(|role| Op::RoleAdd { role: role.into() }));
        ops.extend(self.grants.iter().map(|(role, grant)| Op::GrantPermission {
            role: (*role).into(),
            grant: grant.clone(),
        }));
        ops.extend(USERS.map(add_user));
        ops.extend(
            self.user_roles
                .iter()
                .map(|(user, role)| grant_role(user, role)),
        );
        ops.extend(self.keys.iter().map(|key| plain_put(key, "first")));
        if self.auth_on {
            ops.push(Op::AuthEnable {});
        }
        ops.into_iter().map(PlanStep::plain).collect()
    }
}

/// Returns a permission of a random type (read, write or both) on a random key range.
pub(super) fn random_grant(rng: &mut Rng) -> Grant {
    let (key, range_end) = rng.one_of(&RANGES);
    let kinds = [GrantKind::Read, GrantKind::Write, GrantKind::Readwrite];
    Grant {
        kind: rng.one_of(&kinds),
        key: key.into(),
        range_end: range_end.into(),
    }
}
