//! Adds bursts of calls: several users and anonymous callers repeatedly call one member at the same time. This tests
//! that the member never applies one caller's state to another caller, and that it denies a caller without permission
//! every time.

use crate::fuzz::initial_state::{KEYS, ORDINARY_USERS};
use crate::fuzz::ops::{login_as, plain_put, serializable_get};
use crate::fuzz::steps::{after_pause, new_client, repeated, set_delay_if_absent};
use crate::plan::{ClientSpec, ClusterSpec, DelayWindow, MemberSelector, RandomRange};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Probability that a generated plan gets clients that send a burst of concurrent calls to one member.
const SEED_SHARE: f64 = 0.15;

/// Longest pause between a client's calls, in milliseconds. It is a few times the duration of a call.
const PAUSE_MS_MAX: u64 = 20;

/// In a random share of the generated plans, adds several clients that all send a burst of calls to one member at once.
///
/// They are appended to `clients`, so that the existing clients keep their positions, which seed their random choices.
pub(in crate::fuzz) fn add_broad(
    clients: &mut Vec<ClientSpec>,
    windows: &mut Vec<DelayWindow>,
    cluster: &ClusterSpec,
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
            serializable_get(rng.one_of(&KEYS))
        };
        clients.push(burst_client(number, member, start_ms, op, rng));
    }
    set_delay_if_absent(
        windows,
        DELAY_WINDOW,
        Some(member),
        RandomRange { low: 1, high: 10 },
    );
}

/// Name of the point in the server at which a delay is injected: after a read's permission check, and before its keys
/// are read.
const DELAY_WINDOW: &str = "check-to-read";

fn burst_client(number: u64, member: u64, start_ms: u64, op: Op, rng: &mut Rng) -> ClientSpec {
    let mut steps = Vec::new();
    let anonymous = rng.chance(0.2);
    let mut first = RandomRange {
        low: start_ms,
        high: start_ms + PAUSE_MS_MAX,
    };
    if !anonymous {
        let user = rng.one_of(&ORDINARY_USERS);
        steps.push(after_pause(first, login_as(user)));
        first = RandomRange::default();
    }
    steps.push(after_pause(first, op.clone()));
    steps.push(repeated(op, rng.between(5, 20), PAUSE_MS_MAX));
    for step in &mut steps {
        step.when.anonymous = anonymous;
    }
    new_client(
        &format!("crowd-{number}"),
        MemberSelector::One(member),
        steps,
    )
}

fn put(number: u64, rng: &mut Rng) -> Op {
    let key = rng.one_of(&KEYS);
    plain_put(key, &format!("crowd-{number}"))
}
