//! Adds a client that tests request options that need additional permissions.
//!
//! The client's user has write-only access to one key and read-write access to a second key. The client attaches these
//! keys to two leases, one of which also holds a key that the user may not access. Whether a put, delete or transaction
//! is allowed then depends on its options: `prev_kv` and the lease.

use crate::fuzz::ops::{
    add_user, grant_permission, grant_role, login_as, plain_txn, serializable_get,
};
use crate::fuzz::steps::{ANY_MEMBER, after_pause, insert_before_auth_enable, new_client};
use crate::plan::{ClientSpec, PlanStep, RandomRange};
use crate::rng::Rng;
use gatehouse_judge::record::{GrantKind, Op};

/// Probability that a generated plan gets a client for testing request options such as `prev_kv`. These options require
/// additional permissions.
const SEED_SHARE: f64 = 0.2;

/// Name of the user who tests request options such as `prev_kv`. The client that logs in as this user has the same
/// name. The user has a role that no other user has.
pub(in crate::fuzz) const USER: &str = "erin";

/// A key that the user may write but not read.
const WRITE_ONLY_KEY: &str = "e";
/// A key that the user may read and write.
const READ_WRITE_KEY: &str = "f";
/// A key that the user may neither read nor write. It is attached to [`SHARED_LEASE`].
const FORBIDDEN_KEY: &str = "g";

/// ID of a lease whose attached keys the test user may all write. Only the test user's client uses this lease and
/// [`SHARED_LEASE`].
const OWN_LEASE: i64 = 21;
/// ID of a lease that holds [`FORBIDDEN_KEY`], the key that the test user may not access.
const SHARED_LEASE: i64 = 22;

/// TTL of [`OWN_LEASE`] and [`SHARED_LEASE`], in seconds. It is longer than any run.
const TTL_S: i64 = 3_600;

/// Pause between the client's calls, in milliseconds.
const PAUSE: RandomRange = RandomRange { low: 0, high: 300 };

/// In a random share of the plans, adds a client for testing request options such as `prev_kv`. These options require
/// additional permissions. Also adds the set-up steps that create the client's user and leases.
pub(in crate::fuzz) fn add_broad(
    setup: &mut Vec<PlanStep>,
    clients: &mut Vec<ClientSpec>,
    rng: &mut Rng,
) {
    if !rng.chance(SEED_SHARE) {
        return;
    }
    for op in setup_ops() {
        insert_before_auth_enable(setup, op);
    }
    let mut steps = vec![after_pause(PAUSE, login_as(USER))];
    for number in 1..=rng.between(6, 14) {
        let op = generate_call(number, rng);
        steps.push(after_pause(PAUSE, op));
    }
    clients.push(ClientSpec {
        retry: rng.chance(0.5),
        ..new_client(USER, ANY_MEMBER, steps)
    });
}

fn setup_ops() -> Vec<Op> {
    let role = "half";
    let lease = |lease| Op::LeaseGrant { lease, ttl: TTL_S };
    vec![
        add_user(USER),
        Op::RoleAdd { role: role.into() },
        grant_permission(role, GrantKind::Write, WRITE_ONLY_KEY, ""),
        grant_permission(role, GrantKind::Readwrite, READ_WRITE_KEY, ""),
        grant_role(USER, role),
        lease(OWN_LEASE),
        lease(SHARED_LEASE),
        put(WRITE_ONLY_KEY, 0, OWN_LEASE, false),
        put(FORBIDDEN_KEY, 0, SHARED_LEASE, false),
    ]
}

/// Generates a call that is allowed or denied depending on a single request option, such as `prev_kv`.
fn generate_call(number: u64, rng: &mut Rng) -> Op {
    let key = rng.one_of(&[WRITE_ONLY_KEY, READ_WRITE_KEY]);
    let lease = rng.one_of(&[0, OWN_LEASE, OWN_LEASE, SHARED_LEASE]);
    let prev_kv = rng.chance(0.5);
    match rng.between(1, 6) {
        1..=3 => put(key, number, lease, prev_kv),
        4 => Op::Delete {
            key: WRITE_ONLY_KEY.into(),
            // Delete either the write-only key alone, or both keys, on which the user has different permissions.
            range_end: rng.one_of(&["", FORBIDDEN_KEY]).into(),
            prev_kv,
        },
        _ => plain_txn(vec![
            serializable_get(READ_WRITE_KEY),
            put(key, number, lease, prev_kv),
        ]),
    }
}

fn put(key: &str, number: u64, lease: i64, prev_kv: bool) -> Op {
    Op::Put {
        key: key.into(),
        value: format!("{key}{number}").into(),
        prev_kv,
        lease,
    }
}
