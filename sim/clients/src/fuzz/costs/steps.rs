//! Helpers that build the steps, clients and faults of plans that focus on costs.

use crate::plan::{Client, Fault, FaultKind, FaultTime, MemberSelector, Plan, Span, Step};
use gatehouse_judge::record::Op;

pub(super) fn put(key: &str, value: String) -> Op {
    Op::Put {
        key: key.into(),
        value: value.into(),
        prev_kv: false,
        lease: 0,
    }
}

pub(super) fn get(key: &str) -> Op {
    Op::Get {
        key: key.into(),
        range_end: "".into(),
        serializable: false,
        limit: 0,
        revision: 0,
        count_only: false,
        in_parts: false,
    }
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

pub(super) fn labelled(op: Op, label: &str) -> Step {
    let mut step = Step::plain(op);
    step.when.label = Some(label.to_owned());
    step
}

pub(super) fn after(op: Op, ms: u64) -> Step {
    let mut step = Step::plain(op);
    step.when.after_ms = Some(exactly(ms));
    step
}

pub(super) fn add_client(plan: &mut Plan, name: &str, member: MemberSelector, steps: Vec<Step>) {
    plan.clients.push(Client {
        name: name.to_owned(),
        certificate: None,
        member,
        retry: false,
        copies: None,
        steps,
    });
}

/// Adds a client that writes and reads one small key, going round-robin over all members.
pub(super) fn add_small_calls(plan: &mut Plan, rounds: u64, pause_ms: u64) {
    let ops = (0..rounds).flat_map(|round| [put("small", round.to_string()), get("small")]);
    let steps = ops.map(|op| repeated(op, 1, pause_ms)).collect();
    let members = MemberSelector::Rotate((1..=plan.cluster.members).collect());
    add_client(plan, "small", members, steps);
}

/// Adds a fault that begins `at_ms` after the step `label` has returned or, without a label, after the clients have
/// started.
pub(super) fn add_fault(
    plan: &mut Plan,
    kind: FaultKind,
    label: Option<&str>,
    at_ms: u64,
    for_ms: u64,
) {
    let when = FaultTime {
        at_ms: exactly(at_ms),
        wait_for: label.map(str::to_owned),
        wait_for_start: None,
        for_ms: kind.lasts().then_some(exactly(for_ms)),
    };
    plan.faults.push(Fault { kind, when });
}

pub(super) fn exactly(number: u64) -> Span {
    Span {
        low: number,
        high: number,
    }
}

/// Returns the span from `high / divisor` to `high`.
pub(super) fn up_to(high: u64, divisor: u64) -> Span {
    let low = high / divisor;
    Span { low, high }
}
