//! Adapts test plans to real clusters, which can be observed only through client responses.

use crate::plan::{ClusterSpec, Plan, PlanStep, RunExpectations, SimpleTokenConfig};
use gatehouse_judge::record::{Op, WatchRequest};
use std::ops::RangeInclusive;

/// The lease IDs that a plan may use on a real cluster. Each has a single hexadecimal digit, to preserve the order of
/// lock keys.
///
/// A lock key ends with a lease ID in hexadecimal, and the plan's lease IDs are mapped to other IDs before they are
/// sent. With single digits, the lock keys sort in the same order before and after that mapping.
pub const LIVE_LEASE_IDS: RangeInclusive<i64> = 1..=15;

/// Shortest TTL of a lease, in seconds. It is longer than any plan runs, because on a real cluster the clients cannot
/// observe the moment at which a lease expires.
pub(super) const LEASE_TTL_S: i64 = 600;

/// Whether a real cluster under test is shared with other users or was started only for the test. This determines which
/// calls a test plan may make.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SharedOrDisposableCluster {
    /// The cluster may hold other data. Plans stay within their own keys, users, roles and leases.
    Shared,
    /// The cluster was started for the test. Plans may also compact, defragment, use open-ended ranges, read all data,
    /// and make calls about membership and alarms.
    Disposable,
}

/// Adapts `plan` to a real cluster, keeping as many kinds of calls as possible. Returns the number of steps that were
/// removed or replaced.
///
/// Watches and lease, lock, election and maintenance calls are kept if both of these hold:
///
/// - [`gatehouse_judge::black_box`] can verify them;
/// - they are safe on the kind of cluster, shared or disposable, that `cluster_use` names.
///
/// The stricter function [`for_real_members`] always removes these calls.
pub fn adapt_to_cluster(plan: &mut Plan, cluster_use: SharedOrDisposableCluster) -> usize {
    let (is_supported, spares) = (supported_steps(plan, cluster_use), plan.cluster.spares);
    let omitted = adapt(plan, is_supported);
    plan.cluster.spares = spares;
    omitted
}

/// Names all that [`adapt_to_cluster`] removes from `plan`, or changes in it.
pub fn omitted_on_cluster(plan: &Plan, cluster_use: SharedOrDisposableCluster) -> Vec<String> {
    let is_supported = supported_steps(plan, cluster_use);
    let steps = plan.located_steps().flat_map(|(location, step)| {
        let mut adapted = step.clone();
        let parts = match adapt_step(&mut adapted, &is_supported) {
            false => vec![(true, "")],
            true => vec![
                (
                    step.op.is_about_leases() && adapted.op != step.op,
                    "the lease of ",
                ),
                (
                    !step.op.is_about_leases() && adapted.op != step.op,
                    "RangeStream in ",
                ),
                (step.when.expect.is_some(), "`expect` of "),
                (step.when.in_flight.is_some(), "`in_flight` of "),
                (step.when.concurrent, "`concurrent` of "),
                (step.when.json, "`json` of "),
            ],
        };
        let parts = parts.into_iter().filter(|(is_omitted, _)| *is_omitted);
        parts.map(move |(_, part)| format!("{part}{location}"))
    });
    let mut adapted = plan.clone();
    adapt_to_cluster(&mut adapted, cluster_use);
    let sections = [
        (plan.cluster != adapted.cluster, "the settings in [cluster]"),
        (plan.tokens != adapted.tokens, "the section [tokens]"),
        (plan.expect != adapted.expect, "the section [expect]"),
        (!plan.windows.is_empty(), "the delay windows"),
        (!plan.race.holds.is_empty(), "the holds"),
        (!plan.tuning.is_empty(), "the tuning values"),
        (!plan.checks.is_empty(), "the extra checks"),
        (!plan.stalls.is_empty(), "the stalls"),
        (!plan.etcd.is_empty(), "the section [etcd]"),
    ];
    let sections = sections.into_iter().filter(|(is_omitted, _)| *is_omitted);
    steps
        .chain(sections.map(|(_, name)| name.to_owned()))
        .collect()
}

/// Returns a test for the steps of `plan` that run unchanged on a real cluster, beyond those of [`for_real_members`].
pub(super) fn supported_steps(
    plan: &Plan,
    cluster_use: SharedOrDisposableCluster,
) -> impl Fn(&PlanStep) -> bool + use<> {
    let client_steps = plan.clients.iter().flat_map(|client| &client.steps);
    let has_checkable_leases = plan
        .setup
        .iter()
        .chain(client_steps)
        .all(|step| has_checkable_leases(&step.op));
    let members = plan.cluster.members;
    let is_disposable = cluster_use == SharedOrDisposableCluster::Disposable;
    move |step| match &step.op {
        // A plan's revision 1 maps to the cluster's last revision before the plan started, which other clients wrote.
        Op::Watch(WatchRequest {
            start_revision,
            options,
            ..
        }) => {
            let has_extras = options.progress || options.twin || options.twin_behind;
            *start_revision != 1 && !step.when.resume && !has_extras
        }
        Op::Status {} | Op::MemberList { .. } | Op::Alarms {} => true,
        Op::Compact { revision } => is_disposable && *revision > 1,
        Op::Snapshot {} | Op::Hash {} | Op::HashKv {} | Op::Defragment {} => is_disposable,
        // The machine must not be a member, so that the call changes nothing.
        Op::MemberAdd { new: machine, .. }
        | Op::MemberPromote { new: machine }
        | Op::MemberRemove { old: machine }
        | Op::MoveLeader { to: machine }
        | Op::AlarmDisarm { of: machine } => is_disposable && *machine > members,
        // Whether a user may list the leases depends on all leases in the cluster, including those of other clients.
        Op::Leases {} => is_disposable && has_checkable_leases,
        op => op.is_about_leases() && !op.has_options() && has_checkable_leases,
    }
}

/// Returns whether the checker can verify the leases in `op` on a real cluster. Every lease ID in `op` must be in
/// [`LIVE_LEASE_IDS`]. If `op` grants a lease, the TTL must be so long that the lease cannot expire during the plan.
fn has_checkable_leases(op: &Op) -> bool {
    match op {
        Op::LeaseGrant { lease, ttl } => LIVE_LEASE_IDS.contains(lease) && *ttl >= LEASE_TTL_S,
        Op::Put { lease, .. } => *lease == 0 || LIVE_LEASE_IDS.contains(lease),
        Op::LeaseRevoke { lease }
        | Op::LeaseKeepAlive { lease }
        | Op::LeaseTimeToLive { lease, .. }
        | Op::Lock { lease, .. }
        | Op::Unlock { lease, .. }
        | Op::Campaign { lease, .. }
        | Op::Proclaim { lease, .. }
        | Op::Resign { lease, .. } => LIVE_LEASE_IDS.contains(lease),
        Op::Txn {
            success, failure, ..
        } => success.iter().chain(failure).all(has_checkable_leases),
        _ => true,
    }
}

/// Adapts `plan` to a real cluster, and returns the number of steps that were removed or replaced.
///
/// Only logins, auth calls and key-value calls without leases are kept, because the linearizability check alone can
/// verify these calls. Settings that only the simulator supports are removed.
pub fn for_real_members(plan: &mut Plan) -> usize {
    adapt(plan, |_| false)
}

/// Adapts `plan` to a real cluster, and returns the number of steps that were removed or replaced. Settings that only
/// the simulator supports are removed. Each step is handled by the first case that applies:
///
/// - if `is_supported` returns `true` for the step, its operation is kept;
/// - if the operation can be simplified to one that the checker can verify, it is simplified;
/// - if the step has a label, which other steps may wait for, it becomes a plain read;
/// - otherwise the step is removed.
fn adapt(plan: &mut Plan, is_supported: impl Fn(&PlanStep) -> bool) -> usize {
    plan.cluster = ClusterSpec {
        members: plan.cluster.members,
        ..ClusterSpec::default()
    };
    plan.tokens = SimpleTokenConfig::default();
    plan.expect = RunExpectations::default();
    plan.windows.clear();
    plan.race.holds.clear();
    plan.tuning.clear();
    plan.stalls.clear();
    plan.etcd.clear();
    plan.checks.clear();
    let kept = plan.steps_mut().map(|step| adapt_step(step, &is_supported));
    let mut kept = kept.collect::<Vec<bool>>().into_iter();
    let omitted = plan.replace_steps(|_| kept.next() == Some(false));
    plan.clients.retain(|client| !client.steps.is_empty());
    omitted
}

/// Adapts `step` to a real cluster. Returns `false` if it cannot run there.
pub(super) fn adapt_step(step: &mut PlanStep, is_supported: &impl Fn(&PlanStep) -> bool) -> bool {
    step.when.expect = None;
    (step.when.in_flight, step.when.json, step.when.keep_stream) = (None, false, false);
    step.when.concurrent = false;
    // A relative revision can lie before the plan's first one.
    step.when.at_revision.is_none()
        && (is_supported(step) || make_checkable(&mut step.op) && step.when.issue.is_none())
}

/// Tries to make `op` checkable on a real cluster, where the checker sees only requests and responses. It removes the
/// lease from a put, and turns a RangeStream read into a plain Range read.
///
/// Returns whether the resulting operation is checkable.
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
        | Op::MemberUpdate { .. }
        | Op::MemberRemove { .. }
        | Op::AlarmRaise { .. }
        | Op::AlarmDisarm { .. } => false,
        op => !op.is_about_leases() && !op.is_maintenance(),
    }
}
