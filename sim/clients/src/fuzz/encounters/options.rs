//! Adds a client whose request options need additional permissions. Its user may only write one key, and may read and
//! write the next key. The client attaches both keys to leases, one of which also holds a key that the user may not
//! access. The options of a put, delete or transaction (`prev_kv`, the lease) then decide whether the call is allowed.

use super::before_auth_is_on;
use crate::chance::Rng;
use crate::fuzz::cast::{login_as, password};
use crate::fuzz::data_calls::local_get;
use crate::plan::{Client, MemberName, Members, Span, Step, When};
use gatehouse_judge::record::{Grant, GrantKind, Op};

/// Fraction of the seeds that have this client.
const SEEDS: f64 = 0.2;

/// Name of the client and of its user, who has a role that no other user has.
pub(in crate::fuzz) const USER: &str = "erin";

/// A key that the user may write but not read.
const BLIND: &str = "e";
/// A key that the user may read and write.
const OPEN: &str = "f";
/// A key that the user may neither read nor write. It is attached to [`SHARED`].
const FOREIGN: &str = "g";

/// ID of a lease that holds only the user's keys. No other client uses this lease or the shared one.
const OWN: i64 = 21;
/// ID of a lease that also holds a key that the user may not access.
const SHARED: i64 = 22;

/// TTL of both leases, in seconds. It is longer than any run.
const TTL_S: i64 = 3_600;

/// Pause between the client's calls, in milliseconds.
const PAUSE: Span = Span { low: 0, high: 300 };

/// For some seeds, adds the client and the set-up steps that it needs.
pub(in crate::fuzz) fn add(setup: &mut Vec<Step>, clients: &mut Vec<Client>, rng: &mut Rng) {
    if !rng.chance(SEEDS) {
        return;
    }
    for op in begin() {
        before_auth_is_on(setup, op);
    }
    let mut steps = vec![step(login_as(USER))];
    for number in 1..=rng.between(6, 14) {
        let op = draw(number, rng);
        steps.push(step(op));
    }
    clients.push(Client {
        name: USER.to_owned(),
        member: Members::Named(MemberName::Any),
        retry: rng.chance(0.5),
        copies: None,
        certificate: None,
        steps,
    });
}

fn begin() -> Vec<Op> {
    let (user, role) = (|| USER.into(), || "half".into());
    let grant = |kind, key: &str| Op::GrantPermission {
        role: role(),
        grant: Grant {
            kind,
            key: key.into(),
            range_end: "".into(),
        },
    };
    let lease = |lease| Op::LeaseGrant { lease, ttl: TTL_S };
    let password = password(USER, 1).into();
    vec![
        Op::UserAdd {
            user: user(),
            password,
        },
        Op::RoleAdd { role: role() },
        grant(GrantKind::Write, BLIND),
        grant(GrantKind::Readwrite, OPEN),
        Op::GrantRole {
            user: user(),
            role: role(),
        },
        lease(OWN),
        lease(SHARED),
        put(BLIND, 0, OWN, false),
        put(FOREIGN, 0, SHARED, false),
    ]
}

/// Generates a call that is allowed or denied depending on a single option.
fn draw(number: u64, rng: &mut Rng) -> Op {
    let key = *rng.pick(&[BLIND, OPEN]).expect("not empty");
    let lease = *rng.pick(&[0, OWN, OWN, SHARED]).expect("not empty");
    let prev_kv = rng.chance(0.5);
    match rng.between(1, 6) {
        1..=3 => put(key, number, lease, prev_kv),
        4 => Op::Delete {
            key: BLIND.into(),
            // Delete either the write-only key alone, or both keys, on which the user has different permissions.
            range_end: rng
                .pick(&["", FOREIGN])
                .expect("not empty")
                .to_string()
                .into(),
            prev_kv,
        },
        _ => Op::Txn {
            compare: Vec::new(),
            success: vec![local_get(OPEN), put(key, number, lease, prev_kv)],
            failure: Vec::new(),
        },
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

fn step(op: Op) -> Step {
    let when = When {
        after_ms: Some(PAUSE),
        ..When::default()
    };
    Step { op, when }
}
