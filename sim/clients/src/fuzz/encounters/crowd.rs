//! Adds bursts of calls: several users and anonymous callers repeatedly call one member at the same time. State that
//! the member keeps for one caller must not be used for another, and a caller without permission must be denied every
//! time.

use crate::fuzz::cast::{KEYS, ORDINARY_USERS, login_as};
use crate::fuzz::data_calls::{plain_put, serializable_get};
use crate::plan::{Client, Cluster, DelayWindow, MemberSelector, Span, Step, StepOptions};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Fraction of the seeds that have a burst.
const SEED_SHARE: f64 = 0.15;

/// Longest pause between a client's calls, in milliseconds. It is a few times the duration of a call.
const PAUSE_MS_MAX: u64 = 20;

/// For some seeds, adds the clients of a burst. They are appended, so that the other clients keep their numbers.
pub(in crate::fuzz) fn add(
    clients: &mut Vec<Client>,
    windows: &mut Vec<DelayWindow>,
    cluster: &Cluster,
    rng: &mut Rng,
) {
    if !rng.chance(SEED_SHARE) {
        return;
    }
    let member = rng.between(1, cluster.members);
    let start_ms = rng.between(0, 3_000);
    let writes = rng.chance(0.4);
    for number in 1..=rng.between(2, 5) {
        let op = if writes {
            put(number, rng)
        } else {
            serializable_get(rng.pick(&KEYS).expect("not empty"))
        };
        clients.push(burst_client(number, member, start_ms, op, rng));
    }
    if !windows.iter().any(|window| window.name == WINDOW) {
        windows.push(DelayWindow {
            name: WINDOW.to_owned(),
            member: Some(member),
            ms: Span { low: 1, high: 10 },
            chance: 1.0,
        });
    }
}

/// The delay window between the permission check of a read and the read of its keys.
const WINDOW: &str = "check-to-read";

fn burst_client(number: u64, member: u64, start_ms: u64, op: Op, rng: &mut Rng) -> Client {
    let mut steps = Vec::new();
    let anonymous = rng.chance(0.2);
    let mut first = Span {
        low: start_ms,
        high: start_ms + PAUSE_MS_MAX,
    };
    if !anonymous {
        let user = *rng.pick(&ORDINARY_USERS).expect("not empty");
        let login = login_as(user);
        steps.push(step(login, first, false));
        first = Span::default();
    }
    steps.push(step(op.clone(), first, anonymous));
    let pause = Span {
        low: 0,
        high: PAUSE_MS_MAX,
    };
    let mut again = step(op, pause, anonymous);
    again.when.repeat = Some(rng.between(5, 20));
    steps.push(again);
    Client {
        name: format!("crowd-{number}"),
        member: MemberSelector::One(member),
        retry: false,
        copies: None,
        certificate: None,
        steps,
    }
}

fn step(op: Op, pause: Span, anonymous: bool) -> Step {
    Step {
        op,
        when: StepOptions {
            after_ms: Some(pause),
            anonymous,
            ..StepOptions::default()
        },
    }
}

fn put(number: u64, rng: &mut Rng) -> Op {
    let key = *rng.pick(&KEYS).expect("not empty");
    plain_put(key, &format!("crowd-{number}"))
}
