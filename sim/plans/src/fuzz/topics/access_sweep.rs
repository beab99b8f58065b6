//! A workload that makes one change to a user or a role at a time, and looks at its effect before the next, as
//! [`sweeps`](super::sweeps) does for watches and leases.

use crate::fuzz::calls::auth::auth_edge_case;
use crate::fuzz::calls::requests::RequestGenerator;
use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::initial_state::{ALICES_ROLE, random_grant};
use crate::fuzz::ops::{
    add_user, grant_role, leased_put, login_as, password, plain_get, plain_put, plain_txn,
    revoke_role,
};
use crate::fuzz::steps::{after, new_client, together};
use crate::plan::{FaultKind, MemberSelector, PlanStep};
use crate::rng::Rng;
use gatehouse_judge::record::{Grant, GrantKind, Op};

const ACCESS_ROUNDS: u64 = 6;

/// A user who shares the role of each round, and whose name begins like that of its user.
const BYSTANDER: &str = "subject";

/// Adds rounds that each have their own user and role. The user makes calls with two tokens, before and after one change.
/// At the end, the member restarts, and each user looks again.
pub(in crate::fuzz) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let mut requests = RequestGenerator::new(0.0, rng);
    let (mut steps, mut after_restart) = (Vec::new(), Vec::new());
    builder.add_setup_step(add_user(BYSTANDER));
    for round in 0..ACCESS_ROUNDS {
        let name = format!("{BYSTANDER}-{round}");
        let (own, lease) = (add_subject(builder, &name, rng), 20 + round.cast_signed());
        // Each auth change makes a JWT invalid.
        steps.extend(
            [
                login_as("root"),
                grant_role(BYSTANDER, &name),
                login_as("root"),
            ]
            .map(PlanStep::plain),
        );
        steps.extend(
            [(0, &*name), (1, &name), (2, BYSTANDER)]
                .map(|(session, user)| in_session(session, login_as(user))),
        );
        for _ in 0..5 {
            steps.push(in_session(0, call_near(&own, &mut requests, rng)));
        }
        steps.extend(use_of_lease(lease, &own, rng));
        steps.extend(calls_of_admin(&name, rng).map(|op| in_session(0, op)));
        let mut change = Vec::from_iter(change(&name, &own, rng).into_iter().map(PlanStep::plain));
        change[0].when.label = Some(name.clone());
        steps.extend(change);
        steps.extend(together(
            [0, 1, 2].map(|session| in_session(session, call_within(&own))),
        ));
        steps.push(in_session(1, call_near(&own, &mut requests, rng)));
        steps.push(in_session(1, call_of_other_service(lease, rng)));
        let (user, role) = (name.as_str().into(), name.as_str().into());
        let queries = [Op::UserGet { user }, Op::RoleGet { role }];
        steps.push(in_session(0, queries[0].clone()));
        steps.push(PlanStep::plain(queries[1].clone()));
        steps.extend([login_as("root"), revoke_role(BYSTANDER, &name)].map(PlanStep::plain));
        after_restart.extend([login_as(&name), call_within(&own)].map(|op| in_session(0, op)));
        after_restart.extend(queries.map(PlanStep::plain));
        // This login races with the change.
        let mut login = after(0, 4, login_as(&name));
        login.when.wait_for_start = Some(name.clone());
        let racer = vec![login, after(30, 40, call_within(&own))];
        let racer = new_client(&name, builder.random_member(rng), racer);
        builder.plan.clients.push(racer);
    }
    let edge_cases =
        (0..ACCESS_ROUNDS).flat_map(|_| [vec![login_as("root")], auth_edge_case(rng)].concat());
    steps.extend(edge_cases.map(PlanStep::plain));
    steps.extend(
        rng.chance(0.2)
            .then(|| [login_as("root"), Op::AuthDisable {}].map(PlanStep::plain))
            .into_iter()
            .flatten(),
    );
    let member = builder.random_member(rng);
    if let MemberSelector::One(_) = member {
        // The pause lets etcd commit its database, so that it cannot repair it from the log.
        let mut last = after(150, 150, Op::Status {});
        last.when.label = Some("swept".to_owned());
        let kill = FaultKind::Kill {
            member: member.clone(),
        };
        builder.add_fault(kill, 0, 10).wait_for = last.when.label.clone();
        steps.extend([
            last,
            after(800, 800, login_as("root")),
            PlanStep::plain(Op::AuthStatus {}),
        ]);
        steps.extend(after_restart);
    }
    builder
        .plan
        .clients
        .push(new_client("sweeper", member, steps));
}

/// Adds a user and a role called `name`, and returns the role's main permission. A second one may adjoin or overlap it.
fn add_subject(builder: &mut SingleFeaturePlanBuilder, name: &str, rng: &mut Rng) -> Grant {
    let mut grant = |keys: [&str; 3], ends: [&str; 3]| Grant {
        kind: rng.one_of(&[GrantKind::Read, GrantKind::Write, GrantKind::Readwrite]),
        key: rng.one_of(&keys).into(),
        range_end: rng.one_of(&ends).into(),
    };
    let own = grant(["a", "a1", "b"], ["", "b0", "c"]);
    let second = grant([&own.key, "b0", "c"], ["d", "d", "\0"]);
    builder.add_setup_step(add_user(name));
    builder.add_setup_step(Op::RoleAdd { role: name.into() });
    builder.add_setup_step(grant_role(name, name));
    builder.add_setup_step(grant_to(name, own.clone()));
    if rng.chance(0.4) {
        builder.add_setup_step(grant_to(name, second));
    }
    own
}

/// Returns steps in which root attaches keys within and outside `own` to a lease, and the user then uses that lease.
fn use_of_lease(lease: i64, own: &Grant, rng: &mut Rng) -> Vec<PlanStep> {
    let keys = [own.key.as_str(), rng.one_of(&[own.key.as_str(), "0", "z"])];
    let mut steps = vec![PlanStep::plain(Op::LeaseGrant { lease, ttl: 60 })];
    steps.extend(keys.map(|key| PlanStep::plain(leased_put(key, lease))));
    let put = leased_put(&own.key, lease);
    let uses = [
        plain_txn(vec![put.clone()]),
        put,
        Op::LeaseKeepAlive { lease },
        Op::LeaseTimeToLive { lease, keys: true },
        Op::Leases {},
        Op::LeaseRevoke { lease },
    ];
    steps.extend(
        uses.into_iter()
            .filter(|_| rng.chance(0.4))
            .map(|op| in_session(0, op)),
    );
    steps
}

/// Returns calls that the user called `name` may not make.
fn calls_of_admin(name: &str, rng: &mut Rng) -> [Op; 2] {
    [(); 2].map(|()| match rng.between(1, 10) {
        1 => add_user("intruder"),
        2 => Op::RoleAdd {
            role: "intruder".into(),
        },
        3 => grant_role(name, "root"),
        4 => Op::UserGet {
            user: "dave".into(),
        },
        5 => Op::RoleGet {
            role: ALICES_ROLE.into(),
        },
        6 if rng.chance(0.5) => Op::UserList {},
        6 => Op::RoleList {},
        _ => change(name, &random_grant(rng), rng).swap_remove(0),
    })
}

/// Returns a change to the user or the role called `name`, which has the permission `own`.
fn change(name: &str, own: &Grant, rng: &mut Rng) -> Vec<Op> {
    let (user, role) = (name.into(), name.into());
    match rng.between(1, 10) {
        1 | 2 => {
            let password = password(name, 2).into();
            vec![Op::ChangePassword { user, password }]
        }
        3 => vec![Op::UserDelete { user }],
        4 => vec![Op::UserDelete { user }, add_user(name)],
        5 => vec![revoke_role(name, name)],
        6 if rng.chance(0.5) => vec![Op::RoleDelete { role }],
        6 => vec![
            Op::RoleDelete { role },
            Op::RoleAdd { role: name.into() },
            grant_to(name, own.clone()),
        ],
        7 => vec![Op::RevokePermission {
            role,
            key: own.key.clone(),
            range_end: own.range_end.clone(),
        }],
        8 => vec![Op::AuthDisable {}, Op::AuthEnable {}, login_as("root")],
        9 => vec![grant_to(name, random_grant(rng))],
        _ => {
            let kind = rng.one_of(&[GrantKind::Read, GrantKind::Write]);
            let range_end = rng.one_of(&[own.range_end.as_str(), "d"]).into();
            let key = own.key.clone();
            let overlapping = Grant {
                kind,
                key,
                range_end,
            };
            vec![grant_to(name, overlapping)]
        }
    }
}

/// Returns a call that needs a valid token, but no permission for a key.
fn call_of_other_service(lease: i64, rng: &mut Rng) -> Op {
    match rng.between(1, 8) {
        1 => Op::LeaseGrant { lease, ttl: 60 },
        2 => Op::LeaseRevoke { lease },
        3 => Op::LeaseKeepAlive { lease },
        4 => Op::LeaseTimeToLive { lease, keys: true },
        5 => Op::Leases {},
        6 => Op::MemberList {
            serializable: false,
        },
        7 => Op::Alarms {},
        _ => Op::Status {},
    }
}

fn grant_to(role: &str, grant: Grant) -> Op {
    let role = role.into();
    Op::GrantPermission { role, grant }
}

/// Returns a step with one of the user's tokens. Its pause lets every member apply the login.
fn in_session(session: u64, op: Op) -> PlanStep {
    let mut step = after(5, 8, op);
    step.when.session = Some(format!("token-{session}"));
    step
}

/// Returns a call that `grant` allows.
fn call_within(grant: &Grant) -> Op {
    match grant.kind {
        GrantKind::Write => plain_put(&grant.key, "allowed"),
        _ => plain_get(&grant.key),
    }
}

/// Returns a random call with a single access. It begins at the first key of `grant`, and may end beyond it.
fn call_near(grant: &Grant, requests: &mut RequestGenerator, rng: &mut Rng) -> Op {
    let range_end = rng.one_of(&["", grant.range_end.as_str(), "d", "\0"]);
    requests.single_access(&grant.key, range_end, rng)
}
