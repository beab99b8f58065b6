//! Workload for the maintenance roles, such as `gatehouse:compact`, which let users other than root make maintenance
//! calls. Only focused plans have this workload. Three users make maintenance calls, and also calls that no maintenance
//! role allows. Meanwhile, root grants, revokes, deletes and recreates their roles.

use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::ops::{add_user, grant_role, plain_get, plain_put, revoke_role};
use crate::fuzz::steps::{LEADER, after, login_step};
use crate::plan::{MemberRole, MemberSelector, PlanStep};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// The users of the workload that tests maintenance roles, each with its initial role. A maintenance role is a
/// Gatehouse role that lets a non-admin make certain maintenance calls, such as Compact.
const HOLDERS: [(&str, &str); 3] = [
    ("compactor", "gatehouse:compact"),
    ("archivist", "gatehouse:backup"),
    ("maintainer", "gatehouse:maintain"),
];

const CALLS_PER_USER: usize = 14;

/// Number of times that `root` revokes a maintenance role, such as `gatehouse:compact`, from a user. It usually grants
/// the role again each time.
const ROUNDS: u64 = 5;

/// Adds the workload that tests maintenance roles. These are roles such as `gatehouse:compact`, with which Gatehouse
/// lets a non-admin make certain maintenance calls. The workload consists of:
///
/// - three users, each with one such role and one client;
/// - a `root` client that revokes and grants the roles;
/// - a `root` client that writes a key, so that there are revisions to compact.
pub(in crate::fuzz) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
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

/// Adds a client that tests whether a change of roles takes effect on all members at once.
///
/// As `root`, the client revokes or grants a maintenance role, such as `gatehouse:compact`, through the leader. It then
/// immediately makes a maintenance call as the affected user, through another member if there is one.
fn add_role_changes(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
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

/// Returns a random call that `role` permits. `role` is one of Gatehouse's roles for maintenance calls, such as
/// `gatehouse:compact`.
///
/// The call never raises an alarm. If the later call to disarm it were lost or denied, the alarm would stay active
/// forever.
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

/// Returns a random call that no maintenance role (such as `gatehouse:compact`) permits. Examples are a put, a role
/// grant and the removal of a member.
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
