//! What a reader must know of a run, in a dozen steps.

use super::data::{Call, Data};
use gatehouse_judge::words;
use serde::Serialize;

/// Most steps of a story.
const STEPS_MAX: usize = 12;

/// Most faults, auth changes and writes, each, in the story of a long run.
const EACH_MAX: usize = 3;

/// One of them.
#[derive(Serialize)]
pub(super) struct Step {
    /// Virtual time, as it is told.
    pub(super) at: String,
    pub(super) what: String,
    /// Whether the verdict names it.
    named: bool,
}

/// The calls that the verdict names, and what came closest before their end: faults, auth changes and writes, then other calls.
pub(super) fn of(data: &Data, named: &[u64]) -> Vec<Step> {
    let (blamed, mut others): (Vec<&Call>, Vec<&Call>) = data
        .calls
        .iter()
        .partition(|call| named.contains(&call.number));
    let ends = blamed.iter().map(|call| call.to.unwrap_or(call.from));
    let last = ends.max().unwrap_or(u64::MAX);
    others.retain(|call| call.from <= last && is_planned(call));
    // Without a call to blame, the verdict is about a member, and the story is what happened to that one.
    let member = data
        .sentence
        .split(' ')
        .next()
        .filter(|word| blamed.is_empty() && is_member(word));
    let faults = data.faults.iter().filter(|(at, what)| {
        // The first start of each member is none of it.
        *at <= last
            && !what.ends_with("starts at index 0")
            && member.is_none_or(|member| what.contains(member))
    });
    let mut faults = faults.rev().map(|(at, what)| {
        let step = Step {
            at: words::seconds(*at),
            what: what.clone(),
            named: *what == data.sentence,
        };
        (*at, step)
    });
    let mut steps: Vec<(u64, Step)> = blamed.iter().map(|call| step(call, true)).collect();
    steps.extend(faults.by_ref().take(if blamed.is_empty() {
        STEPS_MAX
    } else {
        EACH_MAX
    }));
    others.reverse();
    for matters in [changes_auth, changes_keys] {
        let closest = others.extract_if(.., |call| matters(call)).take(EACH_MAX);
        steps.extend(closest.map(|call| step(call, false)));
    }
    // A plan that was made smaller is told in full.
    if others.len() <= STEPS_MAX {
        steps.extend(others.iter().map(|call| step(call, false)));
        steps.extend(faults);
    }
    steps.truncate(STEPS_MAX);
    steps.sort_by_key(|(at, _)| *at);
    steps.into_iter().map(|(_, step)| step).collect()
}

fn is_member(word: &str) -> bool {
    word.strip_prefix('n')
        .is_some_and(|number| number.parse::<u64>().is_ok())
}

/// Whether a client of the plan made it: not the set-up, the final check, or a member for a client that waits for a lock.
fn is_planned(call: &Call) -> bool {
    call.client != "setup" && !call.client.starts_with("liveness") && !call.client.contains(" by n")
}

/// Whether it is a write that took place.
fn changes_keys(call: &Call) -> bool {
    let kinds = [
        "put",
        "delete",
        "txn",
        "unlock",
        "resign",
        "compact",
        "lease-revoke",
    ];
    call.outcome.starts_with("done") && kinds.iter().any(|kind| call.op.starts_with(kind))
}

/// Whether it is an auth change that took place.
fn changes_auth(call: &Call) -> bool {
    let kinds = ["user-", "role-", "grant-", "revoke-", "change-", "auth-"];
    let reads = [
        "user-get",
        "user-list",
        "role-get",
        "role-list",
        "auth-status",
    ];
    call.outcome.starts_with("done")
        && kinds.iter().any(|kind| call.op.starts_with(kind))
        && !reads.iter().any(|kind| call.op.starts_with(kind))
}

fn step(call: &Call, named: bool) -> (u64, Step) {
    let token = call.token.map(|login| format!(", token of call {login}"));
    let end = call.to.map(|to| format!(", until {}", words::seconds(to)));
    let what = format!(
        "{} asks n{}: {} (call {}{}{}): {}",
        call.client,
        call.member,
        call.op,
        call.number,
        token.unwrap_or_default(),
        end.unwrap_or_default(),
        call.outcome
    );
    let at = words::seconds(call.from);
    (call.from, Step { at, what, named })
}
