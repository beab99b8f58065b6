//! Adds clients that compete for one lock or one election. Some wait, some time out, and some let their leases expire.

use crate::chance::Rng;
use crate::fuzz::cast::login_as;
use crate::plan::{Client, MemberName, Members, Span, Step, When};
use gatehouse_judge::record::Op;
use gatehouse_judge::text::Text;

/// Fraction of the seeds that have these clients.
const SEEDS: f64 = 0.15;

/// Base of the clients' lease IDs. It is above the IDs that other clients use.
const LEASES: i64 = 100;

/// Choices for the timeout of a Lock or Campaign, in milliseconds. Some calls acquire the lock in time and some do not.
const PATIENCE_MS: [u64; 3] = [200, 1_000, 8_000];

/// Longest pause before a step, in milliseconds.
const PAUSE_MS: u64 = 400;

/// Fraction of these plans that use an election (Campaign and Proclaim) instead of a lock.
const ELECTIONS: f64 = 0.4;

/// Probability that a client unlocks or resigns. Otherwise the lock is released when its lease expires.
const UNLOCKED: f64 = 0.6;

/// For some seeds, adds the competing clients.
pub(in crate::fuzz) fn add(clients: &mut Vec<Client>, rng: &mut Rng) {
    if !rng.chance(SEEDS) {
        return;
    }
    let is_election = rng.chance(ELECTIONS);
    for number in 1..=rng.between(3, 6) {
        let lease = LEASES + i64::try_from(number).expect("small");
        clients.push(Client {
            name: format!("locker-{number}"),
            certificate: None,
            member: Members::Named(MemberName::Any),
            retry: false,
            copies: None,
            steps: steps_of(lease, is_election, rng),
        });
    }
}

fn steps_of(lease: i64, is_election: bool, rng: &mut Rng) -> Vec<Step> {
    let ttl = i64::try_from(rng.between(2, 12)).expect("small");
    let mut steps = vec![
        Step::plain(login_as("root")),
        Step::plain(Op::LeaseGrant { lease, ttl }),
    ];
    for _ in 0..rng.between(1, 2) {
        let patience = *rng.pick(&PATIENCE_MS).expect("not empty");
        let name = Text::from("lock");
        let is_left = rng.chance(UNLOCKED);
        if is_election {
            let says = |what: &str| Text::from(format!("{lease} {what}").as_str());
            let campaign = Op::Campaign {
                name: name.clone(),
                lease,
                value: says("wants to lead"),
            };
            let proclaim = Op::Proclaim {
                name: name.clone(),
                lease,
                value: says("leads"),
                elected: 0,
            };
            steps.push(step(campaign, Some(patience)));
            steps.push(step(proclaim, None));
            if is_left {
                let elected = 0;
                steps.push(step(
                    Op::Resign {
                        name,
                        lease,
                        elected,
                    },
                    None,
                ));
            }
        } else {
            let lock = Op::Lock {
                name: name.clone(),
                lease,
            };
            steps.push(step(lock, Some(patience)));
            if is_left {
                steps.push(step(Op::Unlock { name, lease }, None));
            }
        }
    }
    steps
}

fn step(op: Op, timeout_ms: Option<u64>) -> Step {
    let pause = Span {
        low: 0,
        high: PAUSE_MS,
    };
    let when = When {
        after_ms: Some(pause),
        timeout_ms,
        ..When::default()
    };
    Step { op, when }
}
