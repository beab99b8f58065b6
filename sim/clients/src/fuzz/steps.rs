//! Constructors for the steps, clients and delay windows that several generators use. None of them uses an RNG.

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

/// Returns a step that runs after `pause`, in milliseconds.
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

/// Inserts a set-up step before auth is enabled, while the anonymous set-up client still has all permissions.
pub(super) fn insert_before_auth_enable(setup: &mut Vec<Step>, op: Op) {
    let is_last = |step: &Step| step.op == Op::AuthEnable {};
    let at = setup.iter().position(is_last).unwrap_or(setup.len());
    setup.insert(at, Step::plain(op));
}

/// Returns a client without retries, copies or a certificate.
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

/// Delays every pass through the delay window `name` by `ms`, on `member` or on all members. Replaces any other delay
/// in that window.
pub(super) fn set_delay(windows: &mut Vec<DelayWindow>, name: &str, member: Option<u64>, ms: Span) {
    windows.retain(|window| window.name != name);
    windows.push(DelayWindow {
        name: name.to_owned(),
        member,
        ms,
        chance: 1.0,
    });
}

/// Calls [`set_delay`] unless the delay window `name` already has a delay.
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
