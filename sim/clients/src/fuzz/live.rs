//! Plans for real clusters, which can be observed only through client responses. These plans omit calls whose results
//! depend on anything other than the clients' own calls.

use super::{Profile, broad_plan};
use crate::plan::{Cluster, Expect, Plan, Span, Step, Tokens};
use gatehouse_judge::record::Op;

/// Factor by which pauses are shortened. A simulated message takes about ten times as long as one on a real local
/// network.
const HASTE: u64 = 10;

/// Time limit of one plan, in milliseconds. It is many times the usual duration.
const LIMIT_MS: u64 = 60_000;

/// Generates the plan of `seed` for a real cluster. The result passes [`Plan::check`].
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

/// Adapts `plan` to a real cluster. Removes the settings that only simulated members accept, and the calls whose
/// results do not follow from the clients' calls alone. Returns the number of steps that were removed or replaced.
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

/// Adapts `step` to a real cluster. Returns whether its call is checkable, and whether the step stays in the plan. An
/// uncheckable step with a label stays as a plain read, because other steps may wait for the label.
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

/// Removes leases and streaming from `op`. Returns whether its result then depends on the clients' calls alone.
fn is_told(op: &mut Op) -> bool {
    match op {
        op if op.has_options() => false,
        Op::Put { lease, .. } => {
            *lease = 0;
            true
        }
        // Not every etcd release supports RangeStream.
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
        // Releases of etcd differ in which users may call AuthStatus.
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
