//! Constructors for the steps, clients and injected delays that several plan generators use. None of them uses an RNG.

use super::ops::login_as;
use crate::plan::{Client, DelayWindow, MemberRole, MemberSelector, Span, Step};
use gatehouse_judge::record::Op;

pub(super) const ANY_MEMBER: MemberSelector = MemberSelector::Named(MemberRole::Any);
pub(super) const LEADER: MemberSelector = MemberSelector::Named(MemberRole::Leader);

pub(super) fn exactly(number: u64) -> Span {
    Span {
        low: number,
        high: number,
    }
}

/// Returns a step that runs after a pause of `low` to `high` milliseconds.
pub(super) fn after(low: u64, high: u64, op: Op) -> Step {
    after_pause(Span { low, high }, op)
}

/// Returns a step that runs after a random pause within the bounds `pause`, in milliseconds.
pub(super) fn after_pause(pause: Span, op: Op) -> Step {
    let mut step = Step::plain(op);
    step.when.after_ms = Some(pause);
    step
}

/// Returns a step that runs `times` times, each after a pause of up to `pause_ms`.
pub(super) fn repeated(op: Op, times: u64, pause_ms: u64) -> Step {
    let mut step = Step::plain(op);
    step.when.repeat = Some(times);
    step.when.after_ms = Some(Span {
        low: 0,
        high: pause_ms,
    });
    step
}

/// Returns a step that logs in with `user`'s initial password, without a pause.
pub(super) fn login_step(user: &str) -> Step {
    Step::plain(login_as(user))
}

/// Inserts `op` into the set-up ahead of the step that enables auth. Until that step, the set-up client needs no login.
pub(super) fn insert_before_auth_enable(setup: &mut Vec<Step>, op: Op) {
    let is_last = |step: &Step| step.op == Op::AuthEnable {};
    let at = setup.iter().position(is_last).unwrap_or(setup.len());
    setup.insert(at, Step::plain(op));
}

/// Returns a client with default settings: it runs as a single instance, does not retry and has no TLS certificate.
pub(super) fn new_client(name: &str, member: MemberSelector, steps: Vec<Step>) -> Client {
    Client {
        name: name.to_owned(),
        certificate: None,
        member,
        retry: false,
        copies: None,
        steps,
    }
}

/// Injects a delay of `ms` each time that the server reaches the delay window `name` (a named point in its code). The
/// delay applies to `member`, or to all members if `member` is `None`. It replaces any delay already set for that
/// window.
pub(super) fn set_delay(windows: &mut Vec<DelayWindow>, name: &str, member: Option<u64>, ms: Span) {
    windows.retain(|window| window.name != name);
    windows.push(DelayWindow {
        name: name.to_owned(),
        member,
        ms,
        chance: 1.0,
    });
}

/// Calls [`set_delay`], unless `windows` already has a delay for the point in the server called `name`.
pub(super) fn set_delay_if_absent(
    windows: &mut Vec<DelayWindow>,
    name: &str,
    member: Option<u64>,
    ms: Span,
) {
    if !windows.iter().any(|window| window.name == name) {
        set_delay(windows, name, member, ms);
    }
}
