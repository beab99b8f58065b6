//! A workload of long watches that use all watch options.

use crate::fuzz::calls::mix::WorkloadCallKind::{
    Admin, Compact, Delete, PermissionChange, Put, ShortWatch, Txn,
};
use crate::fuzz::calls::mix::{OVERDUE_MS, WorkloadGenerator, grant_leases};
use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::initial_state::ORDINARY_USERS;
use crate::fuzz::ops::watch_with_progress;
use crate::fuzz::steps::after;
use crate::plan::MemberSelector;
use crate::rng::Rng;

/// Adds watches that stay open during writes, permission changes and compactions.
pub(in crate::fuzz) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    grant_leases(builder, rng.between_i64(1, 3));
    let mut workload = WorkloadGenerator::new(0.15, rng);
    let mix = [
        (10, Put),
        (3, Delete),
        (3, Txn),
        (rng.between(0, 2), Compact),
    ];
    let first = builder.plan.clients.len();
    workload.add(builder, "root", 24, &mix, rng);
    workload.add(
        builder,
        "root",
        rng.between(1, 4),
        &[(2, Admin), (1, PermissionChange)],
        rng,
    );
    workload.add(builder, "boss", 6, &[(1, ShortWatch)], rng);
    let is_fault_free = builder.plan.faults.is_empty();
    let for_ms = builder.duration_ms
        + if is_fault_free || rng.chance(0.6) {
            2 * OVERDUE_MS + 500
        } else {
            800
        };
    for user in [
        "root",
        "boss",
        "alice",
        "alice",
        rng.one_of(&ORDINARY_USERS),
    ] {
        let watch = after(0, 400, workload.requests.watch(for_ms, rng));
        let watcher = builder.add_client(user, builder.random_member(rng), Vec::new());
        watcher.steps.push(watch);
    }
    // This client moves from member to member, and resumes its watch each time.
    let everywhere = MemberSelector::Rotate((1..=builder.plan.cluster.members).collect());
    let mut resumed = after(0, 20, watch_with_progress(builder.duration_ms / 5));
    (resumed.when.resume, resumed.when.repeat) = (true, Some(6));
    builder
        .add_client("root", everywhere, Vec::new())
        .steps
        .push(resumed);
    // The checker requires a watch event to be delivered only if no fault happened shortly before the event. Start
    // these clients late, so that this is the case.
    for client in builder.plan.clients[first..]
        .iter_mut()
        .filter(|_| is_fault_free)
    {
        client.steps[0] = after(OVERDUE_MS, OVERDUE_MS, client.steps[0].op.clone());
    }
}
