//! Constructors for the steps, clients and injected delays that several plan generators use. None of them uses an RNG.

use super::ops::login_as;
use crate::plan::{ClientSpec, DelayWindow, MemberRole, MemberSelector, PlanStep, RandomRange};
use gatehouse_judge::record::Op;

pub(super) const ANY_MEMBER: MemberSelector = MemberSelector::Named(MemberRole::Any);
pub(super) const LEADER: MemberSelector = MemberSelector::Named(MemberRole::Leader);

pub(super) fn exactly(number: u64) -> RandomRange {
    RandomRange {
        low: number,
        high: number,
    }
}

/// Returns a step that runs after a pause of `low` to `high` milliseconds.
pub(super) fn after(low: u64, high: u64, op: Op) -> PlanStep {
    after_pause(RandomRange { low, high }, op)
}

/// Returns a step that runs after a random pause within the bounds `pause`, in milliseconds.
pub(super) fn after_pause(pause: RandomRange, op: Op) -> PlanStep {
    let mut step = PlanStep::plain(op);
    step.when.after_ms = Some(pause);
    step
}

/// Returns a step that runs `times` times, each after a pause of up to `pause_ms`.
pub(super) fn repeated(op: Op, times: u64, pause_ms: u64) -> PlanStep {
    let mut step = PlanStep::plain(op);
    step.when.repeat = Some(times);
    step.when.after_ms = Some(RandomRange {
        low: 0,
        high: pause_ms,
    });
    step
}

/// Returns a step that logs in with `user`'s initial password, without a pause.
pub(super) fn login_step(user: &str) -> PlanStep {
    PlanStep::plain(login_as(user))
}

/// Inserts `op` into the set-up, just before the step that enables auth. Auth is still disabled at that point, so `op`
/// can be sent without a login.
pub(super) fn insert_before_auth_enable(setup: &mut Vec<PlanStep>, op: Op) {
    let is_last = |step: &PlanStep| step.op == Op::AuthEnable {};
    let at = setup.iter().position(is_last).unwrap_or(setup.len());
    setup.insert(at, PlanStep::plain(op));
}

/// Returns a client with default settings: it runs as a single instance, does not retry and has no TLS certificate.
pub(super) fn new_client(name: &str, member: MemberSelector, steps: Vec<PlanStep>) -> ClientSpec {
    ClientSpec {
        name: name.to_owned(),
        certificate: None,
        member,
        retry: false,
        copies: None,
        steps,
    }
}

/// Makes the server pause for `ms` milliseconds whenever it reaches the point called `name` in its code. The pause
/// applies to `member`, or to all members if `member` is `None`.
///
/// `windows` is the test plan's list of such pauses. The new entry replaces any entry for the same point.
pub(super) fn set_delay(
    windows: &mut Vec<DelayWindow>,
    name: &str,
    member: Option<u64>,
    ms: RandomRange,
) {
    windows.retain(|window| window.name != name);
    windows.push(DelayWindow {
        name: name.to_owned(),
        member,
        ms,
        chance: 1.0,
    });
}

/// Makes the server pause at the point called `name` in its code. Unlike [`set_delay`], does nothing if `windows`, the
/// test plan's list of such pauses, already has an entry for that point.
pub(super) fn set_delay_if_absent(
    windows: &mut Vec<DelayWindow>,
    name: &str,
    member: Option<u64>,
    ms: RandomRange,
) {
    if !windows.iter().any(|window| window.name == name) {
        set_delay(windows, name, member, ms);
    }
}
