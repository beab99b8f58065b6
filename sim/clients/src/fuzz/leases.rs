//! Adds leases to some generated plans: keys are attached to leases, which clients grant, renew, revoke and query.

use super::menu::Menu;
use crate::chance::Rng;
use crate::plan::{Client, Step, When};
use gatehouse_judge::record::Op;

/// Fraction of the seeds that use leases.
const SEEDS: f64 = 0.3;

/// Probability that a lease call is inserted before a step, and also the probability that a put gets a lease.
const STEPS: f64 = 0.4;

/// Lease IDs. There are few, so that clients often use the same lease.
const LEASES: [i64; 3] = [1, 2, 3];

/// The kind of a generated lease call.
#[derive(Clone, Copy, Debug)]
enum Kind {
    Grant,
    Revoke,
    KeepAlive,
    TimeToLive,
    List,
}

/// Relative weight of each kind of call.
const KINDS: [(u64, Kind); 5] = [
    (5, Kind::Grant),
    (1, Kind::Revoke),
    (4, Kind::KeepAlive),
    (4, Kind::TimeToLive),
    (1, Kind::List),
];

/// Range of the TTLs of the leases granted in the set-up, in seconds. They outlast the set-up but expire during most
/// runs.
const FIRST_TTL_S: (u64, u64) = (6, 12);

/// For some seeds, adds leases to the set-up and lease calls to the clients.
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
            // The puts of `root` must succeed in every run, so they get no lease, which might have expired.
            if client.name != "admin" {
                hang(&mut step.op, rng);
            }
            steps.push(step);
        }
        client.steps = steps;
    }
}

/// Grants the initial leases in the set-up, before auth is enabled, and attaches some of the initial keys to them.
fn begin(setup: &mut Vec<Step>, rng: &mut Rng) {
    // Insert before the first put. If there is no put, insert before AuthEnable, after which the set-up has no
    // permissions.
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

/// Returns a step for `op` with the same token and the same pause as `step`.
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

/// Attaches random leases to some of the puts in `op`.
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
