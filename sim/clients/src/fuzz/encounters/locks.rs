//! Adds clients that compete for one lock or one election. Some wait, some time out, and some let their leases expire.

use crate::fuzz::cast::login_as;
use crate::plan::{Client, MemberRole, MemberSelector, Span, Step, StepOptions};
use crate::rng::Rng;
use gatehouse_judge::record::Op;
use gatehouse_judge::text::Text;

/// Fraction of the seeds that have these clients.
const SEED_SHARE: f64 = 0.15;

/// Base of the clients' lease IDs. It is above the IDs that other clients use.
const LEASE_ID_BASE: i64 = 100;

/// Choices for the timeout of a Lock or Campaign, in milliseconds. Some calls acquire the lock in time and some do not.
const ACQUIRE_TIMEOUTS_MS: [u64; 3] = [200, 1_000, 8_000];

/// Longest pause before a step, in milliseconds.
const PAUSE_MS: u64 = 400;

/// Fraction of these plans that use an election (Campaign and Proclaim) instead of a lock.
const ELECTION_SHARE: f64 = 0.4;

/// Probability that a client unlocks or resigns. Otherwise the lock is released when its lease expires.
const RELEASE_SHARE: f64 = 0.6;

/// For some seeds, adds the competing clients.
pub(in crate::fuzz) fn add(clients: &mut Vec<Client>, rng: &mut Rng) {
    if !rng.chance(SEED_SHARE) {
        return;
    }
    let is_election = rng.chance(ELECTION_SHARE);
    for number in 1..=rng.between(3, 6) {
        let lease = LEASE_ID_BASE + i64::try_from(number).expect("the client number fits in i64");
        clients.push(Client {
            name: format!("locker-{number}"),
            certificate: None,
            member: MemberSelector::Named(MemberRole::Any),
            retry: false,
            copies: None,
            steps: steps_of(lease, is_election, rng),
        });
    }
}

fn steps_of(lease: i64, is_election: bool, rng: &mut Rng) -> Vec<Step> {
    let ttl = i64::try_from(rng.between(2, 12)).expect("the TTL fits in i64");
    let mut steps = vec![
        Step::plain(login_as("root")),
        Step::plain(Op::LeaseGrant { lease, ttl }),
    ];
    for _ in 0..rng.between(1, 2) {
        let timeout_ms = *rng.pick(&ACQUIRE_TIMEOUTS_MS).expect("not empty");
        let name = Text::from("lock");
        let releases = rng.chance(RELEASE_SHARE);
        if is_election {
            let value_for = |text: &str| Text::from(format!("{lease} {text}").as_str());
            let campaign = Op::Campaign {
                name: name.clone(),
                lease,
                value: value_for("wants to lead"),
            };
            let proclaim = Op::Proclaim {
                name: name.clone(),
                lease,
                value: value_for("leads"),
                elected: 0,
            };
            steps.push(step(campaign, Some(timeout_ms)));
            steps.push(step(proclaim, None));
            if releases {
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
            steps.push(step(lock, Some(timeout_ms)));
            if releases {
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
    let when = StepOptions {
        after_ms: Some(pause),
        timeout_ms,
        ..StepOptions::default()
    };
    Step { op, when }
}
