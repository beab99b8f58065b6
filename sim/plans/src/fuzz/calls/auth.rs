//! Generates user and role calls, also on `root`, on unknown names and on empty key ranges.

use crate::fuzz::initial_state::{ALICES_ROLE, ROLES, USERS, random_grant};
use crate::fuzz::ops::{add_user, grant_role, login_as, password, revoke_role};
use crate::rng::Rng;
use gatehouse_judge::record::{Grant, GrantKind, Op};

pub(in crate::fuzz) fn auth_query(rng: &mut Rng) -> Op {
    match rng.between(1, 7) {
        1 => Op::AuthStatus {},
        2 => Op::UserList {},
        3 => Op::RoleList {},
        4 | 5 => Op::UserGet {
            user: rng.one_of(&USERS).into(),
        },
        _ => Op::RoleGet {
            role: rng.one_of(&ROLES).into(),
        },
    }
}

/// Generates a change of permissions that is likely to succeed and to affect other calls.
pub(in crate::fuzz) fn permission_change(rng: &mut Rng) -> Vec<Op> {
    let (mut role, mut grant) = (rng.one_of(&ROLES), random_grant(rng));
    if rng.chance(0.3) {
        (role, grant.key, grant.range_end) = (ALICES_ROLE, "a".into(), "c".into());
    }
    let revoke = Op::RevokePermission {
        role: role.into(),
        key: grant.key.clone(),
        range_end: grant.range_end.clone(),
    };
    let mut ops = vec![Op::GrantPermission {
        role: role.into(),
        grant,
    }];
    ops.extend(rng.chance(0.3).then_some(revoke));
    ops.extend(rng.chance(0.4).then(|| Op::RoleGet { role: role.into() }));
    ops
}

/// Generates calls that test an edge case of the auth rules, such as an attempt to delete `root`.
///
/// The calls never give `root` a different password. The simulator needs that password for the login with which it
/// checks the cluster at the end of the run.
pub(in crate::fuzz) fn auth_edge_case(rng: &mut Rng) -> Vec<Op> {
    let name = rng.one_of(&["root", "root", "boss", "alice", "nobody"]);
    let (user, password) = (name.into(), password(name, 1).into());
    let role = rng.one_of(&["root", "root", ALICES_ROLE, "none"]).into();
    let op = match rng.between(1, 12) {
        1 => Op::UserAdd { user, password },
        2 => Op::UserDelete { user },
        3 => Op::ChangePassword { user, password },
        4 => Op::GrantRole { user, role },
        5 => Op::RevokeRole { user, role },
        6 => Op::RoleAdd { role },
        7 => Op::RoleDelete { role },
        8 => Op::RoleGet { role },
        9 => Op::AuthEnable {},
        10 => {
            let (key, end) = rng.one_of(&[("b", "a"), ("b", "b"), ("a", "a\0")]);
            let grant = Grant {
                kind: GrantKind::Readwrite,
                key: key.into(),
                range_end: end.into(),
            };
            Op::GrantPermission { role, grant }
        }
        11 => Op::UserGet { user },
        _ => return enable_auth_without_root(rng),
    };
    vec![op]
}

/// Returns calls that test AuthEnable without a valid `root` user. The calls do the following, in order:
///
/// 1. disable auth;
/// 2. in most cases, delete the user `root` or revoke its role `root`;
/// 3. try to enable auth;
/// 4. restore the user and its role, enable auth, and log in.
fn enable_auth_without_root(rng: &mut Rng) -> Vec<Op> {
    let removal = match rng.between(1, 3) {
        1 => Op::UserDelete {
            user: "root".into(),
        },
        2 => revoke_role("root", "root"),
        _ => Op::AuthDisable {},
    };
    vec![
        Op::AuthDisable {},
        removal,
        Op::AuthEnable {},
        add_user("root"),
        grant_role("root", "root"),
        Op::AuthEnable {},
        login_as("root"),
    ]
}
