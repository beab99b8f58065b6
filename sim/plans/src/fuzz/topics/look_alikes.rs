//! A workload with the [twins](crate::fuzz::twins) of the matrix. Unlike a cell, it has any faults, and several changes.

use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::ops::{
    add_role, change_password, grant_permission, grant_role, login_as, revoke_permission,
    revoke_role,
};
use crate::fuzz::steps::{after, in_batches, login_step, new_client, set_delay_if_absent};
use crate::fuzz::twins::{APP, APP_RANGE, Mix, Twins, write_all_keys};
use crate::plan::{PlanStep, RandomRange};
use crate::rng::Rng;
use gatehouse_judge::record::{GrantKind, Op};

const ROUNDS: u64 = 4;

/// Adds alice's client, which makes requests and keeps watches open, and root's, which takes her access and gives it back.
pub(in crate::fuzz) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let twins = Twins::draw(false, rng);
    // The plan has these users already.
    let is_new = |op: &Op| !matches!(op, Op::UserAdd { user, .. } if user == "bob");
    let maintenance = rng.one_of(&[
        "gatehouse:backup",
        "gatehouse:compact",
        "gatehouse:maintain",
    ]);
    let roles = twins
        .kept_roles()
        .chain([APP, maintenance])
        .map(|role| grant_role("alice", role));
    builder.add_setup_step(add_role(maintenance));
    for op in twins
        .setup()
        .into_iter()
        .map(|it| it.op)
        .filter(is_new)
        .chain(roles)
    {
        builder.add_setup_step(op);
    }
    let mix = Mix {
        administration: rng.one_of(&[4, 30]),
        is_auth_on: false,
        may_be_privileged: true,
        has_backups: false,
        has_queues: false,
        has_range_stream: true,
        has_sessions: true,
    };
    let (pause_ms, size) = (builder.duration_ms / ROUNDS, rng.one_of(&[1, 2, 4]));
    let (mut calls, mut changes) = (twins.logins(rng), Vec::new());
    for round in 0..ROUNDS {
        calls.push(after(0, pause_ms, login_as("alice")));
        let watches = Twins::open_watches(1, pause_ms.max(50), mix, rng);
        let lasting = watches
            .into_iter()
            .chain([PlanStep::plain(Op::Snapshot {})]);
        calls.extend(in_batches(size, lasting.chain(twins.shapes(5, mix, rng))));
        let (loss, gain) = change(rng.one_of(&[APP, maintenance]), rng);
        changes.extend([
            login_step("root"),
            after(0, pause_ms, loss),
            login_step("root"),
        ]);
        changes.push(PlanStep::plain(write_all_keys(&round.to_string())));
        changes.extend(gain.into_iter().map(|op| after(0, pause_ms / 4, op)));
    }
    // The cluster may have only one member.
    for step in &mut calls {
        if let Op::AlarmDisarm { of } = &mut step.op {
            *of = 1;
        }
    }
    let ms = RandomRange {
        low: 0,
        high: pause_ms / 2,
    };
    set_delay_if_absent(&mut builder.plan.windows, "backup-chunk-to-next", None, ms);
    let clients = [
        new_client("look-alikes", builder.random_member(rng), calls),
        new_client("changer", builder.up_to_date_members(), changes),
    ];
    builder.plan.clients.extend(clients);
}

/// Returns a call that takes access from alice, mostly that of the role `name`, and those that give it back.
fn change(name: &str, rng: &mut Rng) -> (Op, Vec<Op>) {
    let (key, end) = APP_RANGE;
    let (role, permission) = (
        grant_role("alice", name),
        grant_permission(name, GrantKind::Readwrite, key, end),
    );
    match rng.between(1, 5) {
        1 => (revoke_role("alice", name), vec![role]),
        2 => (revoke_permission(name, key, end), vec![permission]),
        3 => (
            grant_permission(
                name,
                rng.one_of(&[GrantKind::Read, GrantKind::Write]),
                key,
                end,
            ),
            vec![permission],
        ),
        4 => (
            Op::RoleDelete { role: name.into() },
            vec![add_role(name), permission, role],
        ),
        _ => (change_password("alice", "alice-1"), Vec::new()),
    }
}
