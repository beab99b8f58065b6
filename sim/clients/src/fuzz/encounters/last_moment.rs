//! Uses at the last moment, in drawn plans: in some seeds a few clients come back just when their tokens are about to expire,
//! so that the report of a use and the expiry are on their way at the same time; or when it is too late.

use crate::chance::Rng;
use crate::fuzz::cast::login_as;
use crate::fuzz::data_calls::{local_get, plain_put};
use crate::plan::{Client, MemberName, Members, Span, Step, Tokens, When};
use gatehouse_judge::record::Op;

/// Share of the seeds with such clients.
const SEEDS: f64 = 0.1;

/// How long a token lives there, milliseconds.
const TTL_MS: u64 = 2_000;

/// When a use meets the expiry: a tick is a tenth of a lifetime.
const AWAY_MS: Span = Span {
    low: TTL_MS * 11 / 10,
    high: TTL_MS * 12 / 10 + 50,
};

/// When it must have expired: a lifetime and a half after the last use, if nobody else has come to lead since.
const TOO_LONG_MS: Span = Span {
    low: TTL_MS * 2,
    high: TTL_MS * 3,
};

/// Share of these seeds in which they come too late.
const LATE: f64 = 0.3;

/// Adds the clients, or leaves everything as it is.
pub(in crate::fuzz) fn add(clients: &mut Vec<Client>, tokens: &mut Tokens, rng: &mut Rng) {
    if !rng.chance(SEEDS) {
        return;
    }
    tokens.ttl_ms = TTL_MS;
    let copies = rng.between(4, 12);
    // A local read may come from an old view, and proves nothing about what has ended.
    let (op, away) = if rng.chance(LATE) {
        (put(), TOO_LONG_MS)
    } else {
        (local_get("a"), AWAY_MS)
    };
    let login = login_as("alice");
    let steps = vec![
        step(login, Span { low: 0, high: 300 }, None),
        step(op.clone(), away, None),
        step(
            op,
            Span {
                low: 200,
                high: 600,
            },
            Some(2),
        ),
    ];
    clients.push(Client {
        name: "latecomer".to_owned(),
        member: Members::Named(MemberName::Any),
        retry: false,
        copies: Some(copies),
        certificate: None,
        steps,
    });
}

fn put() -> Op {
    plain_put("a", "late")
}

fn step(op: Op, pause: Span, repeat: Option<u64>) -> Step {
    let when = When {
        after_ms: Some(pause),
        repeat,
        ..When::default()
    };
    Step { op, when }
}
