//! A workload with one role that has many permissions on keys with a common prefix. An admin lets the role grow and
//! shrink, while its holder uses ranges that begin or end near those of the permissions.

use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::ops::{add_user, grant_role, plain_put, range_get, revoke_role};
use crate::rng::Rng;
use gatehouse_judge::record::{Grant, GrantKind, Op};

const USER: &str = "tenant";
const ROLE: &str = "tenant-keys";

/// Prefixes of the keys: a short one, one that puts the key's digits around the 16th byte, and a long one.
const PREFIXES: [&str; 3] = ["k", "/registry/pods/", "/registry/services/endpoints/"];

/// Number of permissions above which a member splits a role over several database rows.
const ONE_ROW_MAX: u64 = 128;

/// Probability that the role has about [`ONE_ROW_MAX`] permissions. Otherwise it has only a few.
const LARGE_ROLE_SHARE: f64 = 0.5;

/// Generator of numbered keys and of ranges between them.
struct NumberedKeys {
    prefix: &'static str,
    count: u64,
}

impl NumberedKeys {
    fn key(&self, number: u64) -> String {
        format!("{}{number:03}", self.prefix)
    }

    /// Returns a permission on the key with this `number`, or on a short range that starts there.
    fn grant(&self, number: u64, rng: &mut Rng) -> Grant {
        let range_end = rng.chance(0.7).then(|| number + rng.between(1, 5));
        let range_end = range_end.map(|end| self.key(end)).unwrap_or_default();
        Grant {
            kind: rng.one_of(&[GrantKind::Read, GrantKind::Write, GrantKind::Readwrite]),
            key: self.key(number).into(),
            range_end: range_end.into(),
        }
    }

    /// Returns a call on one key or on a short range. Some of the ranges are empty, because they end at or before their
    /// first key.
    fn call(&self, rng: &mut Rng) -> Op {
        let number = rng.between(0, self.count);
        let key = self.key(number);
        let range_end = self.key((number + rng.between(0, 10)).saturating_sub(5));
        match rng.between(1, 5) {
            1 => plain_put(&key, USER),
            2 => Op::delete(key, range_end),
            _ => range_get(&key, &range_end, 0),
        }
    }
}

/// Adds the role, its holder and their clients.
pub(super) fn add(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let size = match rng.chance(LARGE_ROLE_SHARE) {
        true => rng.between(ONE_ROW_MAX - 4, ONE_ROW_MAX + 4),
        false => rng.between(2, 8),
    };
    let keys = NumberedKeys {
        prefix: rng.one_of(&PREFIXES),
        count: 4 * size,
    };
    let mut held: Vec<Grant> = (0..size)
        .map(|at| keys.grant(4 * at + rng.between(0, 3), rng))
        .collect();
    builder.add_setup_step(add_user(USER));
    builder.add_setup_step(Op::RoleAdd { role: ROLE.into() });
    builder.add_setup_step(grant_role(USER, ROLE));
    for grant in &held {
        builder.add_setup_step(grant_op(grant.clone()));
    }
    let mut ops = Vec::new();
    for _ in 0..rng.between(4, 8) {
        let grant = keys.grant(rng.between(0, keys.count), rng);
        held.push(grant.clone());
        ops.push(grant_op(grant));
    }
    for _ in 0..rng.between(1, 8) {
        ops.extend(rng.pick(&held).map(|grant| Op::RevokePermission {
            role: ROLE.into(),
            key: grant.key.clone(),
            range_end: grant.range_end.clone(),
        }));
    }
    ops.push(Op::RoleGet { role: ROLE.into() });
    match rng.between(1, 6) {
        1 => ops.push(revoke_role(USER, ROLE)),
        2 => ops.extend([
            Op::RoleDelete { role: ROLE.into() },
            Op::RoleAdd { role: ROLE.into() },
        ]),
        _ => {}
    }
    builder.add_client("boss", builder.up_to_date_members(), ops);
    let calls = (0..16).map(|_| keys.call(rng)).collect();
    builder.add_client(USER, builder.random_member(rng), calls);
}

fn grant_op(grant: Grant) -> Op {
    Op::GrantPermission {
        role: ROLE.into(),
        grant,
    }
}
