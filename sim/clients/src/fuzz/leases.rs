//! Leases in drawn plans: in some seeds keys hang on leases, which clients grant, renew, revoke and ask about.

use super::menu::Menu;
use crate::chance::Rng;
use crate::plan::{Client, Step, When};
use gatehouse_judge::record::Op;

/// Share of the seeds that have leases.
const SEEDS: f64 = 0.3;

/// Share of a client's steps before which it does something with a lease, and of the puts that hang on one.
const STEPS: f64 = 0.4;

/// Few, so that clients meet.
const LEASES: [i64; 3] = [1, 2, 3];

/// Kinds of calls about leases.
#[derive(Clone, Copy, Debug)]
enum Kind {
    Grant,
    Revoke,
    KeepAlive,
    TimeToLive,
    List,
}

/// How often each is drawn, next to the others.
const KINDS: [(u64, Kind); 5] = [
    (5, Kind::Grant),
    (1, Kind::Revoke),
    (4, Kind::KeepAlive),
    (4, Kind::TimeToLive),
    (1, Kind::List),
];

/// How long the leases live that are there from the start, seconds: longer than the rest of the set-up takes, and less than
/// most runs.
const FIRST_TTL_S: (u64, u64) = (6, 12);

/// Adds leases to what the clients do and find, or leaves everything as it is.
pub(super) fn add(setup: &mut Vec<Step>, clients: &mut [Client], rng: &mut Rng) {
    if !rng.chance(SEEDS) {
        return;
    }
    begin(setup, rng);
    let kinds = Menu::all_of(&KINDS);
    for client in clients {
        let mut steps = Vec::new();
        for mut step in std::mem::take(&mut client.steps) {
            if !matches!(step.op, Op::Login { .. }) && rng.chance(STEPS) {
                steps.push(like(&step, draw(&kinds, rng)));
            }
            // What `root` puts is allowed in every run, and a lease may be gone.
            if client.name != "admin" {
                hang(&mut step.op, rng);
            }
            steps.push(step);
        }
        client.steps = steps;
    }
}

/// Leases with keys of several owners, before auth is on.
fn begin(setup: &mut Vec<Step>, rng: &mut Rng) {
    // There may be no key, and once auth is on the set-up may do nothing.
    let is_next = |step: &Step| matches!(step.op, Op::Put { .. } | Op::AuthEnable {});
    let first = setup.iter().position(is_next).unwrap_or(setup.len());
    for step in &mut setup[first..] {
        hang(&mut step.op, rng);
    }
    let grants = LEASES.map(|lease| {
        let ttl = rng.between(FIRST_TTL_S.0, FIRST_TTL_S.1);
        Step::plain(Op::LeaseGrant {
            lease,
            ttl: i64::try_from(ttl).expect("small"),
        })
    });
    setup.splice(first..first, grants);
}

/// A step with the same token and the same pause.
fn like(step: &Step, op: Op) -> Step {
    let When {
        after_ms,
        anonymous,
        use_token_of,
        ..
    } = step.when.clone();
    let when = When {
        after_ms,
        anonymous,
        use_token_of,
        ..When::default()
    };
    Step { op, when }
}

fn draw(kinds: &Menu<Kind>, rng: &mut Rng) -> Op {
    let lease = lease(rng);
    match kinds.draw(rng) {
        Kind::Grant => Op::LeaseGrant {
            lease,
            ttl: i64::try_from(rng.between(1, 5)).expect("small"),
        },
        Kind::Revoke => Op::LeaseRevoke { lease },
        Kind::KeepAlive => Op::LeaseKeepAlive { lease },
        Kind::TimeToLive => Op::LeaseTimeToLive {
            lease,
            keys: rng.chance(0.7),
        },
        Kind::List => Op::Leases {},
    }
}

/// Hangs some of the keys that the call puts on leases.
fn hang(op: &mut Op, rng: &mut Rng) {
    match op {
        Op::Put { lease: of_key, .. } if rng.chance(STEPS) => *of_key = lease(rng),
        Op::Txn {
            success, failure, ..
        } => {
            for op in success.iter_mut().chain(failure) {
                hang(op, rng);
            }
        }
        _ => {}
    }
}

fn lease(rng: &mut Rng) -> i64 {
    *rng.pick(&LEASES).expect("not empty")
}
