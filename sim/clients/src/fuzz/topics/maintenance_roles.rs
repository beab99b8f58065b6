//! Workload for the maintenance roles. Only focused plans have it. Three users make maintenance calls, and calls that
//! no maintenance role allows, while root grants, revokes, deletes and recreates their roles.

use crate::fuzz::focused_builder::FocusedPlanBuilder;
use crate::fuzz::ops::{add_user, grant_role, plain_get, plain_put, revoke_role};
use crate::fuzz::steps::{LEADER, after, login_step};
use crate::plan::{MemberRole, MemberSelector, PlanStep};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Each user, with the maintenance role that it holds at the start.
const HOLDERS: [(&str, &str); 3] = [
    ("compactor", "gatehouse:compact"),
    ("archivist", "gatehouse:backup"),
    ("maintainer", "gatehouse:maintain"),
];

const CALLS_PER_USER: usize = 14;

/// Number of times that root changes who holds a role.
const ROUNDS: u64 = 5;

/// Adds the users, their clients, the client that changes their roles, and a writer whose revisions they can compact.
pub(in crate::fuzz) fn add_focused(builder: &mut FocusedPlanBuilder, rng: &mut Rng) {
    let members = builder.plan.cluster.members;
    for (user, role) in HOLDERS {
        builder.add_setup_step(add_user(user));
        builder.add_setup_step(Op::RoleAdd { role: role.into() });
        builder.add_setup_step(grant_role(user, role));
        let ops = (0..CALLS_PER_USER).map(|_| match rng.between(1, 4) {
            1 => call_without_role(user, rng),
            2 => call_allowed_by(rng.one_of(&HOLDERS).1, members, rng),
            _ => call_allowed_by(role, members, rng),
        });
        let ops = ops.collect();
        let member = builder.random_member(rng);
        builder.add_client(user, member, ops);
    }
    let puts = (0..10).map(|value| plain_put("a", &format!("m{value}")));
    builder.add_client("root", LEADER, puts.collect());
    add_role_changes(builder, rng);
}

/// Adds a client that changes roles as root. Right after each change, it makes a call as the affected user at another
/// member, whose decision must reflect the change.
fn add_role_changes(builder: &mut FocusedPlanBuilder, rng: &mut Rng) {
    let other_member = match (builder.lagging_member, builder.plan.cluster.members) {
        (Some(member), _) | (None, member @ 1) => MemberSelector::One(member),
        (None, _) => MemberSelector::Named(MemberRole::Follower),
    };
    let (members, pause) = (builder.plan.cluster.members, builder.duration_ms / ROUNDS);
    let client = builder.add_client("root", LEADER, Vec::new());
    for (user, _) in HOLDERS {
        let mut login = login_step(user);
        login.when.session = Some(user.to_owned());
        client.steps.push(login);
    }
    for round in 0..ROUNDS {
        // The last holder's role allows the most kinds of calls, so it gets every second round.
        let (user, own_role) = match round % 2 {
            0 => HOLDERS[2],
            _ => rng.one_of(&HOLDERS),
        };
        let role = match rng.chance(0.8) {
            true => own_role,
            false => rng.one_of(&HOLDERS).1,
        };
        let removal = match rng.chance(0.7) {
            true => vec![revoke_role(user, role)],
            false => vec![
                Op::RoleDelete { role: role.into() },
                Op::RoleAdd { role: role.into() },
            ],
        };
        let grant = rng.chance(0.8).then(|| grant_role(user, role));
        for change in removal.into_iter().chain(grant) {
            let mut call = PlanStep::plain(call_allowed_by(role, members, rng));
            call.when.session = Some(user.to_owned());
            call.when.member = Some(other_member.clone());
            client.steps.extend([after(0, pause / 2, change), call]);
        }
    }
}

/// Returns a call that the maintenance role `role` allows. No call raises an alarm: it would stay active for ever if
/// the call that disarms it were lost or denied.
fn call_allowed_by(role: &str, members: u64, rng: &mut Rng) -> Op {
    let member = rng.between(1, members);
    match (role, rng.between(1, 5)) {
        ("gatehouse:compact", _) => Op::Compact {
            revision: rng.between_i64(1, 20),
        },
        ("gatehouse:backup", _) => Op::Snapshot {},
        (_, 1) => Op::Defragment {},
        (_, 2) => Op::MoveLeader { to: member },
        (_, 3) => Op::Hash {},
        (_, 4) => Op::HashKv {},
        _ => Op::AlarmDisarm { of: member },
    }
}

/// Returns a call on keys, users or members, which no maintenance role allows.
fn call_without_role(user: &str, rng: &mut Rng) -> Op {
    match rng.between(1, 6) {
        1 => plain_get("a"),
        2 => plain_put("a", user),
        3 => Op::UserList {},
        4 => grant_role(user, "root"),
        5 => grant_role(user, rng.one_of(&HOLDERS).1),
        _ => Op::MemberRemove { old: 1 },
    }
}
