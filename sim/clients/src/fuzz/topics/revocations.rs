//! A workload in which access ends while one member cannot hear of it, and clients keep calling that member.

use crate::fuzz::focused_builder::{ANONYMOUS, SingleFeaturePlanBuilder};
use crate::fuzz::initial_state::ALICES_ROLE;
use crate::fuzz::ops::{login_as, password, plain_put, revoke_role, serializable_get};
use crate::fuzz::steps::after;
use crate::plan::{FaultKind, LinkDirection, MaxStaleness, MemberSelector, PlanStep, RandomRange};
use crate::rng::Rng;
use gatehouse_judge::record::{Op, V2Ask, WatchOptions, WatchRequest};

/// The fault begins after the clients' logins.
const FAULT_AT_MS: u64 = 600;

const FAULT_MS: u64 = 1_600;

/// Only the one large put exceeds this quota.
const QUOTA_BYTES: usize = 6_000;

/// Adds the workload and its fault to a focused plan of three members.
pub(in crate::fuzz) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let lagging = rng.between(1, 3);
    (builder.lagging_member, builder.duration_ms) = (Some(lagging), FAULT_AT_MS + FAULT_MS);
    builder.add_fault(fault(lagging, rng), FAULT_AT_MS, FAULT_MS);
    builder.plan.cluster.max_staleness_ms = rng
        .chance(0.5)
        .then(|| MaxStaleness::Ms(rng.between(0, 300)));

    let change = match rng.between(1, 7) {
        1 => Op::UserDelete {
            user: "alice".into(),
        },
        2 => revoke_role("alice", ALICES_ROLE),
        3 => Op::ChangePassword {
            user: "alice".into(),
            password: password("alice", 2).into(),
        },
        4 | 5 => Op::AuthEnable {},
        _ => Op::MemberRemove { old: lagging },
    };
    let (at_ms, member) = (
        FAULT_AT_MS + rng.between(300, 700),
        MemberSelector::One(lagging),
    );
    let (admin, user) = match change {
        Op::AuthEnable {} => (ANONYMOUS, ANONYMOUS),
        _ => ("root", "alice"),
    };
    builder.plan.setup.retain(|step| step.op != change);
    builder.add_setup_step(plain_put("b", "last"));
    let mut change = after(at_ms, at_ms, change);
    change.when.label = Some("changed".to_owned());
    let mut late = after(0, 100, plain_put("a", "late"));
    late.when.wait_for.clone_from(&change.when.label);
    builder
        .add_client(user, member.clone(), Vec::new())
        .steps
        .push(late);
    let admin = builder.add_client(admin, builder.up_to_date_members(), Vec::new());
    admin.steps.extend([
        change,
        PlanStep::plain(login_as("root")),
        after(0, 300, plain_put("a", "secret")),
    ]);

    add_readers(builder, (user, &member), rng);
    if rng.chance(0.6) {
        builder.plan.cluster.quota_bytes = Some(QUOTA_BYTES as u64);
        let put = after(
            at_ms - 700,
            at_ms + 100,
            plain_put("a", &"x".repeat(QUOTA_BYTES)),
        );
        builder.add_client(user, member, Vec::new()).steps.push(put);
    } else {
        // The key never changes, so the responses are linearizable even with this setting.
        builder.plan.cluster.v2_checked_by_receiver = true;
        let ask = V2Ask::Get {
            key: "/missing".into(),
            quorum: false,
        };
        builder.add_client(
            ANONYMOUS,
            member,
            vec![
                Op::V2 {
                    user: "".into(),
                    password: "".into(),
                    ask
                };
                8
            ],
        );
    }
}

/// Adds clients whose calls `member` decides alone.
fn add_readers(
    builder: &mut SingleFeaturePlanBuilder,
    (user, member): (&str, &MemberSelector),
    rng: &mut Rng,
) {
    let watcher = builder.add_client(user, member.clone(), Vec::new());
    watcher
        .steps
        .push(after(0, FAULT_AT_MS, watch(FAULT_AT_MS + FAULT_MS)));
    for _ in 0..3 {
        let call = |_| match rng.between(1, 8) {
            1 => Op::Status {},
            2 => Op::MemberList { serializable: true },
            3 => Op::Snapshot {},
            4 => watch(50),
            _ => serializable_get("a"),
        };
        builder
            .add_client(user, member.clone(), (0..8).map(call).collect())
            .retry = false;
    }
}

fn fault(lagging: u64, rng: &mut Rng) -> FaultKind {
    let (member, others) = (
        MemberSelector::One(lagging),
        MemberSelector::group((1..=3).filter(|it| *it != lagging)),
    );
    let (ms, direction) = (
        RandomRange {
            low: 100,
            high: 250,
        },
        LinkDirection::OneWay,
    );
    match rng.between(1, 6) {
        1 => FaultKind::CutOff {
            member,
            direction: LinkDirection::Both,
        },
        2 => FaultKind::Pause { member },
        3 => FaultKind::SlowLink {
            a: vec![member],
            b: others,
            ms,
            direction,
        },
        _ => FaultKind::SlowLink {
            a: others,
            b: vec![member],
            ms,
            direction,
        },
    }
}

fn watch(for_ms: u64) -> Op {
    Op::Watch(WatchRequest {
        key: "b".into(),
        range_end: "".into(),
        start_revision: 0,
        for_ms,
        options: WatchOptions::default(),
    })
}
