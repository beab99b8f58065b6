//! Adds leases to some generated plans: keys are attached to leases, which clients grant, renew, revoke and query.

use super::menu::WeightedChoices;
use crate::plan::{Client, Step, StepOptions};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Fraction of the seeds that use leases.
const SEED_SHARE: f64 = 0.3;

/// Probability that a lease call is inserted before a step, and also the probability that a put gets a lease.
const STEP_SHARE: f64 = 0.4;

/// Lease IDs. There are few, so that clients often use the same lease.
const LEASES: [i64; 3] = [1, 2, 3];

/// The kind of a generated lease call.
#[derive(Clone, Copy, Debug)]
enum LeaseCallKind {
    Grant,
    Revoke,
    KeepAlive,
    TimeToLive,
    List,
}

/// Relative weight of each kind of call.
const KIND_WEIGHTS: [(u64, LeaseCallKind); 5] = [
    (5, LeaseCallKind::Grant),
    (1, LeaseCallKind::Revoke),
    (4, LeaseCallKind::KeepAlive),
    (4, LeaseCallKind::TimeToLive),
    (1, LeaseCallKind::List),
];

/// Range of the TTLs of the leases granted in the set-up, in seconds. They outlast the set-up but expire during most
/// runs.
const INITIAL_TTL_S: (u64, u64) = (6, 12);

/// For some seeds, adds leases to the set-up and lease calls to the clients.
pub(super) fn add(setup: &mut Vec<Step>, clients: &mut [Client], rng: &mut Rng) {
    if !rng.chance(SEED_SHARE) {
        return;
    }
    add_initial_leases(setup, rng);
    let kinds = WeightedChoices::all_of(&KIND_WEIGHTS);
    for client in clients {
        let mut steps = Vec::new();
        for mut step in std::mem::take(&mut client.steps) {
            if !matches!(step.op, Op::Login { .. }) && rng.chance(STEP_SHARE) {
                steps.push(step_like(&step, generate_call(&kinds, rng)));
            }
            // The puts of `root` must succeed in every run, so they get no lease, which might have expired.
            if client.name != "admin" {
                attach_leases(&mut step.op, rng);
            }
            steps.push(step);
        }
        client.steps = steps;
    }
}

/// Grants the initial leases in the set-up, before auth is enabled, and attaches some of the initial keys to them.
fn add_initial_leases(setup: &mut Vec<Step>, rng: &mut Rng) {
    // Insert before the first put. If there is no put, insert before AuthEnable, after which the set-up has no
    // permissions.
    let is_next = |step: &Step| matches!(step.op, Op::Put { .. } | Op::AuthEnable {});
    let first = setup.iter().position(is_next).unwrap_or(setup.len());
    for step in &mut setup[first..] {
        attach_leases(&mut step.op, rng);
    }
    let grants = LEASES.map(|lease| {
        let ttl = rng.between(INITIAL_TTL_S.0, INITIAL_TTL_S.1);
        Step::plain(Op::LeaseGrant {
            lease,
            ttl: i64::try_from(ttl).expect("the TTL fits in i64"),
        })
    });
    setup.splice(first..first, grants);
}

/// Returns a step for `op` with the same token and the same pause as `step`.
fn step_like(step: &Step, op: Op) -> Step {
    let StepOptions {
        after_ms,
        anonymous,
        use_token_of,
        ..
    } = step.when.clone();
    let when = StepOptions {
        after_ms,
        anonymous,
        use_token_of,
        ..StepOptions::default()
    };
    Step { op, when }
}

fn generate_call(kinds: &WeightedChoices<LeaseCallKind>, rng: &mut Rng) -> Op {
    let lease = lease(rng);
    match kinds.choose(rng) {
        LeaseCallKind::Grant => Op::LeaseGrant {
            lease,
            ttl: i64::try_from(rng.between(1, 5)).expect("the TTL fits in i64"),
        },
        LeaseCallKind::Revoke => Op::LeaseRevoke { lease },
        LeaseCallKind::KeepAlive => Op::LeaseKeepAlive { lease },
        LeaseCallKind::TimeToLive => Op::LeaseTimeToLive {
            lease,
            keys: rng.chance(0.7),
        },
        LeaseCallKind::List => Op::Leases {},
    }
}

/// Attaches random leases to some of the puts in `op`.
fn attach_leases(op: &mut Op, rng: &mut Rng) {
    match op {
        Op::Put {
            lease: put_lease, ..
        } if rng.chance(STEP_SHARE) => *put_lease = lease(rng),
        Op::Txn {
            success, failure, ..
        } => {
            for op in success.iter_mut().chain(failure) {
                attach_leases(op, rng);
            }
        }
        _ => {}
    }
}

fn lease(rng: &mut Rng) -> i64 {
    *rng.pick(&LEASES).expect("not empty")
}
