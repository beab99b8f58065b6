//! Helpers that build the steps, clients and faults of plans for slow networks, disks and CPUs.

use crate::fuzz::ops::{plain_get, plain_put};
use crate::fuzz::steps::{exactly, new_client, repeated};
use crate::plan::{Fault, FaultKind, FaultTime, MemberSelector, Plan, PlanStep, RandomRange};
use gatehouse_judge::record::Op;

pub(super) fn labelled(op: Op, label: &str) -> PlanStep {
    let mut step = PlanStep::plain(op);
    step.when.label = Some(label.to_owned());
    step
}

pub(super) fn add_client(
    plan: &mut Plan,
    name: &str,
    member: MemberSelector,
    steps: Vec<PlanStep>,
) {
    plan.clients.push(new_client(name, member, steps));
}

/// Adds a client that writes and reads one small key, going round-robin over all members.
pub(super) fn add_small_calls(plan: &mut Plan, rounds: u64, pause_ms: u64) {
    let ops =
        (0..rounds).flat_map(|round| [plain_put("small", &round.to_string()), plain_get("small")]);
    let steps = ops.map(|op| repeated(op, 1, pause_ms)).collect();
    let members = MemberSelector::Rotate((1..=plan.cluster.members).collect());
    add_client(plan, "small", members, steps);
}

/// Adds a fault that begins `at_ms` milliseconds after the step labelled `label` has returned. If `label` is `None`,
/// `at_ms` counts from the start of the clients.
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

/// Returns the inclusive range from `high / divisor` to `high`.
pub(super) fn up_to(high: u64, divisor: u64) -> RandomRange {
    let low = high / divisor;
    RandomRange { low, high }
}
