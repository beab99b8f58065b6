//! Constructors for the steps, clients and injected delays that several plan generators use. None of them uses an RNG.

use super::ops::login_as;
use crate::plan::{ClientSpec, DelayWindow, MemberRole, MemberSelector, PlanStep, RandomRange};
use gatehouse_judge::record::Op;

pub(crate) const ANY_MEMBER: MemberSelector = MemberSelector::Named(MemberRole::Any);
pub(crate) const LEADER: MemberSelector = MemberSelector::Named(MemberRole::Leader);

pub(crate) fn exactly(number: u64) -> RandomRange {
    RandomRange {
        low: number,
        high: number,
    }
}

impl PlanStep {
    pub(crate) fn labelled(mut self, label: &str) -> PlanStep {
        self.when.label = Some(label.to_owned());
        self
    }

    pub(crate) fn waiting_for(mut self, label: &str) -> PlanStep {
        self.when.wait_for = Some(label.to_owned());
        self
    }

    pub(crate) fn with_token_of(mut self, label: &str) -> PlanStep {
        self.when.use_token_of = Some(label.to_owned());
        self
    }

    pub(crate) fn in_session(mut self, session: &str) -> PlanStep {
        self.when.session = Some(session.to_owned());
        self
    }

    pub(crate) fn anonymous(mut self) -> PlanStep {
        self.when.anonymous = true;
        self
    }

    pub(crate) fn at(mut self, member: MemberSelector) -> PlanStep {
        self.when.member = Some(member);
        self
    }

    pub(crate) fn within_ms(mut self, timeout_ms: u64) -> PlanStep {
        self.when.timeout_ms = Some(timeout_ms);
        self
    }
}

/// Returns `steps` in batches of `size` that each run at the same time.
pub(crate) fn in_batches(size: usize, steps: impl IntoIterator<Item = PlanStep>) -> Vec<PlanStep> {
    let mut steps = Vec::from_iter(steps);
    for (position, step) in steps.iter_mut().enumerate() {
        step.when.concurrent = position % size > 0;
    }
    steps
}

/// Returns `steps` as one batch.
pub(crate) fn together(steps: impl IntoIterator<Item = PlanStep>) -> Vec<PlanStep> {
    in_batches(usize::MAX, steps)
}

/// Returns a step that runs after a pause of `low` to `high` milliseconds.
pub(crate) fn after(low: u64, high: u64, op: Op) -> PlanStep {
    after_pause(RandomRange { low, high }, op)
}

/// Returns a step that runs after a random pause within the bounds `pause`, in milliseconds.
pub(crate) fn after_pause(pause: RandomRange, op: Op) -> PlanStep {
    let mut step = PlanStep::plain(op);
    step.when.after_ms = Some(pause);
    step
}

/// Returns a step that runs `times` times, each after a pause of up to `pause_ms`.
pub(crate) fn repeated(op: Op, times: u64, pause_ms: u64) -> PlanStep {
    let mut step = PlanStep::plain(op);
    step.when.repeat = Some(times);
    step.when.after_ms = Some(RandomRange {
        low: 0,
        high: pause_ms,
    });
    step
}

/// Returns a step that logs in with `user`'s initial password, without a pause.
pub(crate) fn login_step(user: &str) -> PlanStep {
    PlanStep::plain(login_as(user))
}

/// Inserts `op` into the set-up, just before the step that enables auth. Auth is still disabled at that point, so `op`
/// can be sent without a login.
pub(crate) fn insert_before_auth_enable(setup: &mut Vec<PlanStep>, op: Op) {
    let is_last = |step: &PlanStep| step.op == Op::AuthEnable {};
    let at = setup.iter().position(is_last).unwrap_or(setup.len());
    setup.insert(at, PlanStep::plain(op));
}

/// Returns a client with default settings: it runs as a single instance, does not retry and has no TLS certificate.
pub(crate) fn new_client(name: &str, member: MemberSelector, steps: Vec<PlanStep>) -> ClientSpec {
    ClientSpec {
        name: name.to_owned(),
        user: None,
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
pub(crate) fn set_delay(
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
pub(crate) fn set_delay_if_absent(
    windows: &mut Vec<DelayWindow>,
    name: &str,
    member: Option<u64>,
    ms: RandomRange,
) {
    if !windows.iter().any(|window| window.name == name) {
        set_delay(windows, name, member, ms);
    }
}
