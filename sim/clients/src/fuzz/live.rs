//! Plans for clusters of which nothing is known but what clients are told: no calls whose answers others than clients decide.

use super::{Profile, broad_plan};
use crate::plan::{Cluster, Expect, Plan, Span, Step, Tokens};
use gatehouse_judge::record::Op;

/// How much shorter pauses are than in a simulation, where a message takes ten times as long as on a real network nearby.
const HASTE: u64 = 10;

/// Longest time for one plan, milliseconds: many times what it takes.
const LIMIT_MS: u64 = 60_000;

/// The plan of `seed` for clients that somebody sends to real members; it passes [`Plan::check`].
pub fn live_plan(seed: u64) -> Plan {
    let mut plan = broad_plan(Profile::Auth, seed);
    plan.name = "live".to_owned();
    plan.why = format!("Drawn from seed {seed}, for clusters that tell clients alone.");
    plan.limit_ms = LIMIT_MS;
    plan.faults.clear();
    for_real_members(&mut plan);
    for step in plan.clients.iter_mut().flat_map(|client| &mut client.steps) {
        hurry(step);
    }
    plan
}

/// Leaves out what real members cannot be told, and calls whose answers are no word of other clients' calls. Gives how many steps
/// that are.
pub fn for_real_members(plan: &mut Plan) -> usize {
    plan.cluster = Cluster {
        members: plan.cluster.members,
        ..Cluster::default()
    };
    plan.tokens = Tokens::default();
    plan.expect = Expect::default();
    plan.windows.clear();
    let mut left_out = 0;
    let mut fit = |step: &mut Step| {
        let (is_told, has_place) = fit(step);
        left_out += usize::from(!is_told);
        has_place
    };
    plan.setup.retain_mut(&mut fit);
    for client in &mut plan.clients {
        client.steps.retain_mut(&mut fit);
    }
    plan.clients.retain(|client| !client.steps.is_empty());
    left_out
}

/// Whether the step is one to be told of, and whether it keeps its place: others may wait for one with a label, so that a plain
/// read stands in for it.
fn fit(step: &mut Step) -> (bool, bool) {
    step.when.expect = None;
    (step.when.in_flight, step.when.json) = (None, false);
    if is_told(&mut step.op) && step.when.issue.is_none() {
        return (true, true);
    }
    step.when.issue = None;
    step.when.resume = false;
    step.op = Op::Get {
        key: "a".into(),
        range_end: "".into(),
        serializable: false,
        limit: 0,
        revision: 0,
        count_only: false,
        in_parts: false,
    };
    (false, step.when.label.is_some())
}

/// Whether the answer hangs on what clients do and on nothing else, once the operation has been made plain.
fn is_told(op: &mut Op) -> bool {
    match op {
        op if op.has_options() => false,
        Op::Put { lease, .. } => {
            *lease = 0;
            true
        }
        // Not every release has it.
        Op::Get { in_parts, .. } => {
            *in_parts = false;
            true
        }
        Op::Txn {
            success, failure, ..
        } => {
            let mut told = true;
            for op in success.iter_mut().chain(failure) {
                told &= is_told(op);
            }
            told
        }
        // Which releases answer it to whom differs.
        Op::AuthStatus {}
        | Op::Compact { .. }
        | Op::Watch { .. }
        | Op::V2 { .. }
        | Op::MemberAdd { .. }
        | Op::MemberPromote { .. }
        | Op::MemberRemove { .. }
        | Op::AlarmRaise { .. }
        | Op::AlarmDisarm { .. } => false,
        op => !op.is_about_leases() && !op.is_maintenance(),
    }
}

fn hurry(step: &mut Step) {
    if let Some(pause) = &mut step.when.after_ms {
        *pause = Span {
            low: pause.low / HASTE,
            high: pause.high / HASTE,
        };
    }
}
