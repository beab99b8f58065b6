//! Generates test plans for real clusters, which can be observed only through client responses. These plans omit calls
//! whose results the checker cannot predict from the clients' calls alone, such as lease calls.

use super::broad::broad_plan;
use super::ops::plain_get;
use super::profile::FuzzProfile;
use crate::plan::{ClusterSpec, Plan, PlanStep, RandomRange, RunExpectations, SimpleTokenConfig};
use gatehouse_judge::record::Op;

/// Number by which the pauses between a plan's steps are divided when the plan runs on a real cluster. The pauses can
/// be shorter, because a real local network delivers a message about ten times as fast as the simulated network.
const PAUSE_DIVISOR: u64 = 10;

/// Time limit of one plan, in milliseconds. It is many times the usual duration.
const LIMIT_MS: u64 = 60_000;

/// Generates the plan of `seed` for a real cluster. The result passes [`Plan::check`].
pub fn live_plan(seed: u64) -> Plan {
    let mut plan = broad_plan(FuzzProfile::Auth, seed);
    plan.name = "live".to_owned();
    plan.why = format!(
        "Generated from seed {seed} for a real cluster, which is checked by its responses alone."
    );
    plan.limit_ms = LIMIT_MS;
    plan.faults.clear();
    for_real_members(&mut plan);
    for step in plan.clients.iter_mut().flat_map(|client| &mut client.steps) {
        shorten_pause(step);
    }
    plan
}

/// Adapts `plan` to a real cluster, and returns the number of steps that were removed or replaced.
///
/// Two things are removed. The first is every setting that only simulated members accept. The second is every call that
/// the checker cannot verify from client requests and responses alone, such as a lease call.
pub fn for_real_members(plan: &mut Plan) -> usize {
    plan.cluster = ClusterSpec {
        members: plan.cluster.members,
        ..ClusterSpec::default()
    };
    plan.tokens = SimpleTokenConfig::default();
    plan.expect = RunExpectations::default();
    plan.windows.clear();
    let mut omitted = 0;
    let mut adapt = |step: &mut PlanStep| {
        let (is_checkable, is_kept) = adapt_step(step);
        omitted += usize::from(!is_checkable);
        is_kept
    };
    plan.setup.retain_mut(&mut adapt);
    for client in &mut plan.clients {
        client.steps.retain_mut(&mut adapt);
    }
    plan.clients.retain(|client| !client.steps.is_empty());
    omitted
}

/// Adapts `step` to a real cluster. Returns two flags: whether the checker can verify the step's result, and whether
/// the step stays in the plan.
///
/// A step whose result cannot be verified is normally dropped. If such a step has a label, other steps may wait for it.
/// The step then stays in the plan, and its operation is replaced by a plain read.
fn adapt_step(step: &mut PlanStep) -> (bool, bool) {
    step.when.expect = None;
    (step.when.in_flight, step.when.json) = (None, false);
    if make_checkable(&mut step.op) && step.when.issue.is_none() {
        return (true, true);
    }
    step.when.issue = None;
    step.when.resume = false;
    step.op = plain_get("a");
    (false, step.when.label.is_some())
}

/// Simplifies `op` for a real cluster, and returns whether the checker can verify the simplified operation from client
/// requests and responses alone. A put loses its lease, and a RangeStream read becomes a plain Range read.
fn make_checkable(op: &mut Op) -> bool {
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
            let mut all_checkable = true;
            for op in success.iter_mut().chain(failure) {
                all_checkable &= make_checkable(op);
            }
            all_checkable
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

fn shorten_pause(step: &mut PlanStep) {
    if let Some(pause) = &mut step.when.after_ms {
        *pause = RandomRange {
            low: pause.low / PAUSE_DIVISOR,
            high: pause.high / PAUSE_DIVISOR,
        };
    }
}
