//! Watch workloads. Broad plans get clients that do nothing but watch. Focused plans get long watches that use all
//! watch options.

use crate::fuzz::calls::admin::any_password;
use crate::fuzz::calls::mix::WorkloadCallKind::{
    Admin, Compact, Delete, PermissionChange, Put, ShortWatch, Txn,
};
use crate::fuzz::calls::mix::{OVERDUE_MS, WorkloadGenerator, grant_leases};
use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::initial_state::{ORDINARY_USERS, RANGES};
use crate::fuzz::ops::watch_with_progress;
use crate::fuzz::steps::{ANY_MEMBER, after, new_client};
use crate::plan::{ClientSpec, MemberSelector, PlanStep, RandomRange, StepOptions};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Probability that a broad plan (a generated test plan with many workloads) gets clients that watch keys.
const SEED_SHARE: f64 = 0.3;

/// Maximum duration of a watch in a broad plan (a generated test plan with many workloads), in milliseconds. The
/// duration is long enough for a busy admin client to make several auth changes while the watch is open.
const FOR_MS_MAX: u64 = 3_000;

/// In a random share of the generated plans, adds clients that watch keys.
///
/// They are appended to `clients`, so that the existing clients keep their positions, which seed their random choices.
pub(in crate::fuzz) fn add_broad(clients: &mut Vec<ClientSpec>, rng: &mut Rng) {
    if !rng.chance(SEED_SHARE) {
        return;
    }
    for number in 1..=rng.between(1, 4) {
        clients.push(watcher(number, rng));
    }
}

fn watcher(number: u64, rng: &mut Rng) -> ClientSpec {
    let mut steps = Vec::new();
    let is_anonymous = rng.chance(0.1);
    let borrows = !is_anonymous && rng.chance(0.4);
    for _ in 0..rng.between(1, 3) {
        if !is_anonymous && !borrows {
            let user = rng.one_of(&ORDINARY_USERS);
            steps.push(PlanStep::plain(Op::Login {
                user: user.into(),
                password: any_password(user, rng),
            }));
        }
        let when = StepOptions {
            after_ms: Some(RandomRange { low: 0, high: 400 }),
            anonymous: is_anonymous,
            use_token_of: borrows.then(|| "alice-in".to_owned()),
            ..StepOptions::default()
        };
        let op = watch(rng);
        steps.push(PlanStep { op, when });
    }
    new_client(&format!("watcher-{number}"), ANY_MEMBER, steps)
}

fn watch(rng: &mut Rng) -> Op {
    let (key, range_end) = rng.one_of(&RANGES);
    // The start revision may be far in the past, recent, or in the future.
    let start_revision = if rng.chance(0.4) {
        rng.between_i64(1, 40)
    } else {
        0
    };
    Op::Watch {
        key: key.into(),
        range_end: range_end.into(),
        start_revision,
        for_ms: rng.between(50, FOR_MS_MAX),
    }
}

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
