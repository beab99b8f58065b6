//! Adds clients that use their tokens just as the tokens are about to expire, so that the report of the use races with
//! the expiry. For some seeds, the clients come back only after the tokens must have expired.

use crate::fuzz::cast::login_as;
use crate::fuzz::data_calls::{plain_put, serializable_get};
use crate::plan::{Client, MemberRole, MemberSelector, SimpleTokenConfig, Span, Step, StepOptions};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Fraction of the seeds that have these clients.
const SEED_SHARE: f64 = 0.1;

/// Token TTL in these plans, in milliseconds.
const TTL_MS: u64 = 2_000;

/// Idle time after which a use of the token races with its expiry. One tick is a tenth of the TTL.
const IDLE_UNTIL_EXPIRY_MS: Span = Span {
    low: TTL_MS * 11 / 10,
    high: TTL_MS * 12 / 10 + 50,
};

/// Idle time after which the token must have expired. Expiry is due 1.5 TTLs after the last use, unless the leader has
/// changed since.
const IDLE_PAST_EXPIRY_MS: Span = Span {
    low: TTL_MS * 2,
    high: TTL_MS * 3,
};

/// Fraction of these plans in which the clients come back after the expiry.
const PAST_EXPIRY_SHARE: f64 = 0.3;

/// For some seeds, adds the clients and shortens the token TTL.
pub(in crate::fuzz) fn add(
    clients: &mut Vec<Client>,
    tokens: &mut SimpleTokenConfig,
    rng: &mut Rng,
) {
    if !rng.chance(SEED_SHARE) {
        return;
    }
    tokens.ttl_ms = TTL_MS;
    let copies = rng.between(4, 12);
    // Test for expiry with a put, because a serializable read may be served from a stale view and so proves nothing.
    let (op, idle_ms) = if rng.chance(PAST_EXPIRY_SHARE) {
        (put(), IDLE_PAST_EXPIRY_MS)
    } else {
        (serializable_get("a"), IDLE_UNTIL_EXPIRY_MS)
    };
    let login = login_as("alice");
    let steps = vec![
        step(login, Span { low: 0, high: 300 }, None),
        step(op.clone(), idle_ms, None),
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
        member: MemberSelector::Named(MemberRole::Any),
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
    let when = StepOptions {
        after_ms: Some(pause),
        repeat,
        ..StepOptions::default()
    };
    Step { op, when }
}
