//! Crowds in drawn plans: in some seeds several users, and nobody, ask one member at the same moment, again and again. What a
//! member keeps for one of them must not serve the others; and whoever has no right is refused as often as it asks.

use crate::chance::Rng;
use crate::fuzz::cast::{KEYS, ORDINARY, login_as};
use crate::fuzz::data_calls::{local_get, plain_put};
use crate::plan::{Client, Cluster, Members, Span, Step, When, Window};
use gatehouse_judge::record::Op;

/// Share of the seeds that have a crowd.
const SEEDS: f64 = 0.15;

/// Longest pause of its clients, milliseconds: a few times what a call takes.
const PAUSE_MS_MAX: u64 = 20;

/// Adds the crowd, or leaves everything as it is. It comes last, so that the others stay who they are.
pub(in crate::fuzz) fn add(
    clients: &mut Vec<Client>,
    windows: &mut Vec<Window>,
    cluster: &Cluster,
    rng: &mut Rng,
) {
    if !rng.chance(SEEDS) {
        return;
    }
    let member = rng.between(1, cluster.members);
    let start_ms = rng.between(0, 3_000);
    let writes = rng.chance(0.4);
    for number in 1..=rng.between(2, 5) {
        let op = if writes {
            put(number, rng)
        } else {
            local_get(rng.pick(&KEYS).expect("not empty"))
        };
        clients.push(one(number, member, start_ms, op, rng));
    }
    if !windows.iter().any(|window| window.name == WINDOW) {
        windows.push(Window {
            name: WINDOW.to_owned(),
            member: Some(member),
            ms: Span { low: 1, high: 10 },
            chance: 1.0,
        });
    }
}

/// Between what a member knows of a local reader and what it does for it.
const WINDOW: &str = "check-to-read";

fn one(number: u64, member: u64, start_ms: u64, op: Op, rng: &mut Rng) -> Client {
    let mut steps = Vec::new();
    let anonymous = rng.chance(0.2);
    let mut first = Span {
        low: start_ms,
        high: start_ms + PAUSE_MS_MAX,
    };
    if !anonymous {
        let user = *rng.pick(&ORDINARY).expect("not empty");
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
        member: Members::One(member),
        retry: false,
        copies: None,
        certificate: None,
        steps,
    }
}

fn step(op: Op, pause: Span, anonymous: bool) -> Step {
    Step {
        op,
        when: When {
            after_ms: Some(pause),
            anonymous,
            ..When::default()
        },
    }
}

fn put(number: u64, rng: &mut Rng) -> Op {
    let key = *rng.pick(&KEYS).expect("not empty");
    plain_put(key, &format!("crowd-{number}"))
}
