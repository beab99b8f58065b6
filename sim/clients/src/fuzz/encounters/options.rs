//! Requests whose options ask for several rights at once, in drawn plans: in some seeds somebody may write one key and not read it, read
//! and write its neighbour, and hangs both on leases, one of which holds a key of somebody else's. What a put, a deletion or a
//! transaction asks for beside the change is then what decides.

use super::before_auth_is_on;
use crate::chance::Rng;
use crate::fuzz::cast::{login_as, password};
use crate::fuzz::data_calls::local_get;
use crate::plan::{Client, MemberName, Members, Span, Step, When};
use gatehouse_judge::record::{Grant, GrantKind, Op};

/// Share of the seeds with such a client.
const SEEDS: f64 = 0.2;

/// Its user, and the role that nobody else has.
pub(in crate::fuzz) const USER: &str = "erin";

/// May be written and not read.
const BLIND: &str = "e";
/// May be both.
const OPEN: &str = "f";
/// May be neither, and hangs on [`SHARED`].
const FOREIGN: &str = "g";

/// A lease of the user's own, and one that it shares. No other call of a plan names them.
const OWN: i64 = 21;
const SHARED: i64 = 22;

/// Longer than any run.
const TTL_S: i64 = 3_600;

/// Pause between its calls, milliseconds.
const PAUSE: Span = Span { low: 0, high: 300 };

/// Adds the client, with what it needs in the set-up, or leaves everything as it is.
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

/// A call with one option more than it may have, or one less.
fn draw(number: u64, rng: &mut Rng) -> Op {
    let key = *rng.pick(&[BLIND, OPEN]).expect("not empty");
    let lease = *rng.pick(&[0, OWN, OWN, SHARED]).expect("not empty");
    let prev_kv = rng.chance(0.5);
    match rng.between(1, 6) {
        1..=3 => put(key, number, lease, prev_kv),
        4 => Op::Delete {
            key: BLIND.into(),
            // Both keys, which are there for different purposes; or one of them.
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
