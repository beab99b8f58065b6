//! Adds clients that only watch to some generated plans.

use super::admin_calls::any_password;
use super::cast::{ORDINARY_USERS, RANGES};
use crate::plan::{Client, MemberRole, MemberSelector, Span, Step, StepOptions};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Fraction of the seeds that have watches.
const SEED_SHARE: f64 = 0.3;

/// Maximum duration of a watch, in milliseconds. It spans several auth changes by a busy admin.
const FOR_MS_MAX: u64 = 3_000;

/// For some seeds, adds clients that watch. They are appended, so that the other clients keep their numbers.
pub(super) fn add(clients: &mut Vec<Client>, rng: &mut Rng) {
    if !rng.chance(SEED_SHARE) {
        return;
    }
    for number in 1..=rng.between(1, 4) {
        clients.push(watcher(number, rng));
    }
}

fn watcher(number: u64, rng: &mut Rng) -> Client {
    let mut steps = Vec::new();
    let is_anonymous = rng.chance(0.1);
    let borrows = !is_anonymous && rng.chance(0.4);
    for _ in 0..rng.between(1, 3) {
        if !is_anonymous && !borrows {
            let user = *rng.pick(&ORDINARY_USERS).expect("not empty");
            steps.push(Step::plain(Op::Login {
                user: user.into(),
                password: any_password(user, rng),
            }));
        }
        let when = StepOptions {
            after_ms: Some(Span { low: 0, high: 400 }),
            anonymous: is_anonymous,
            use_token_of: borrows.then(|| "alice-in".to_owned()),
            ..StepOptions::default()
        };
        let op = watch(rng);
        steps.push(Step { op, when });
    }
    Client {
        name: format!("watcher-{number}"),
        member: MemberSelector::Named(MemberRole::Any),
        retry: false,
        copies: None,
        certificate: None,
        steps,
    }
}

fn watch(rng: &mut Rng) -> Op {
    let (key, range_end) = *rng.pick(&RANGES).expect("not empty");
    // The start revision may be far in the past, recent, or in the future.
    let start = if rng.chance(0.4) {
        rng.between(1, 40)
    } else {
        0
    };
    Op::Watch {
        key: key.into(),
        range_end: range_end.into(),
        start_revision: i64::try_from(start).expect("the revision fits in i64"),
        for_ms: rng.between(50, FOR_MS_MAX),
    }
}
