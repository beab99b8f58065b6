//! Workloads that make one change at a time, and look at its effect before the next. Random calls rarely do so, and a
//! later change often repairs what an earlier one has left wrong. Only plans for etcd have these workloads.

use crate::fuzz::calls::requests::RequestGenerator;
use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::initial_state::{KEYS, random_grant};
use crate::fuzz::ops::{
    add_user, grant_role, login_as, password, plain_delete, plain_get, plain_put, range_get,
    revoke_role,
};
use crate::fuzz::steps::{ANY_MEMBER, LEADER, after, login_step, new_client, repeated};
use crate::plan::{FaultKind, MemberSelector, PlanStep};
use crate::rng::Rng;
use gatehouse_judge::record::{Grant, GrantKind, Op};

const ACCESS_ROUNDS: u64 = 8;

/// Adds rounds that each have their own user and role. The user makes calls with two tokens, before and after one change.
pub(in crate::fuzz) fn add_access(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let mut requests = RequestGenerator::new(0.0, rng);
    let mut steps = Vec::new();
    for round in 0..ACCESS_ROUNDS {
        let name = format!("subject-{round}");
        let own = Grant {
            kind: rng.one_of(&[GrantKind::Read, GrantKind::Write, GrantKind::Readwrite]),
            key: rng.one_of(&["a", "a1", "b"]).into(),
            range_end: rng.one_of(&["", "b0", "c"]).into(),
        };
        builder.add_setup_step(add_user(&name));
        builder.add_setup_step(Op::RoleAdd {
            role: name.as_str().into(),
        });
        builder.add_setup_step(grant_role(&name, &name));
        builder.add_setup_step(grant_to(&name, own.clone()));
        steps.push(login_step("root"));
        steps.extend([0, 1].map(|session| in_session(session, login_as(&name))));
        for _ in 0..5 {
            steps.push(in_session(0, call_near(&own, &mut requests, rng)));
        }
        let mut change = Vec::from_iter(change(&name, &own, rng).into_iter().map(PlanStep::plain));
        change[0].when.label = Some(name.clone());
        steps.extend(change);
        steps.extend([0, 1].map(|session| in_session(session, call_within(&own))));
        steps.push(in_session(1, call_near(&own, &mut requests, rng)));
        let (user, role) = (name.as_str().into(), name.as_str().into());
        steps.push(in_session(0, Op::UserGet { user }));
        steps.push(in_session(1, call_of_other_service(round, rng)));
        steps.push(PlanStep::plain(Op::RoleGet { role }));
        // This login races with the change.
        let mut login = after(0, 4, login_as(&name));
        login.when.wait_for_start = Some(name.clone());
        let racer = vec![login, after(30, 40, call_within(&own))];
        let racer = new_client(&name, builder.random_member(rng), racer);
        builder.plan.clients.push(racer);
    }
    let sweeper = new_client("sweeper", builder.random_member(rng), steps);
    builder.plan.clients.push(sweeper);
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
        6 => vec![Op::RoleDelete { role }],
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
fn call_of_other_service(round: u64, rng: &mut Rng) -> Op {
    let lease = 20 + round.cast_signed();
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

/// Duration of a watch, in milliseconds. The last writes come after its duplicate is cancelled halfway, and are overdue
/// before it ends.
const WATCH_MS: u64 = 4_600;
const WATCH_ROUND_MS: u64 = 200;
const WATCH_ROUNDS: u64 = 4;

/// Adds rounds of writes and a compaction. After each, watches start around the compacted and the current revision.
pub(in crate::fuzz) fn add_watches(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let requests = RequestGenerator::new(0.0, rng);
    let puts = builder.plan.setup.iter();
    let puts = puts.filter(|step| matches!(step.op, Op::Put { .. }));
    let (mut revision, mut compacted) = (puts.fold(1, |revision, _| revision + 1), 1);
    let mut steps = vec![login_step("root")];
    for round in 0..WATCH_ROUNDS {
        let (label, mut ops) = (format!("round-{round}"), Vec::new());
        for _ in 0..rng.between(2, 4) {
            let key = rng.one_of(&KEYS);
            ops.push(plain_put(key, &label));
            ops.extend(rng.chance(0.4).then(|| plain_delete(key)));
        }
        revision = ops.iter().fold(revision, |revision, _| revision + 1);
        if rng.chance(0.6) {
            compacted = revision - rng.between_i64(0, 1);
            let revision = compacted;
            ops.push(Op::Compact { revision });
        }
        steps.extend(ops.into_iter().map(PlanStep::plain));
        let mut pause = after(0, 0, plain_get("a"));
        pause.when.label = Some(label.clone());
        steps.extend([pause, after(0, WATCH_ROUND_MS, plain_get("a"))]);
        for _ in 0..4 {
            let mut watch = after(0, 20, requests.watch(WATCH_MS, rng));
            if let Op::WatchWith { start_revision, .. } = &mut watch.op {
                let near = rng.one_of(&[compacted, revision]) + rng.one_of(&[-1, 0, 0, 1, 3]);
                *start_revision = if rng.chance(0.2) { 0 } else { near };
            }
            watch.when.wait_for = Some(label.clone());
            let watcher = builder.add_client("root", builder.random_member(rng), Vec::new());
            watcher.steps.push(watch);
        }
    }
    steps.push(after(WATCH_MS / 2, WATCH_MS / 2, plain_get("a")));
    steps.extend(KEYS.map(|key| after(5, 10, plain_put(key, "last"))));
    steps.push(PlanStep::plain(plain_delete(rng.one_of(&KEYS))));
    let writer = new_client("writer", builder.up_to_date_members(), steps);
    builder.plan.clients.push(writer);
}

const LEASES: [i64; 5] = [1, 2, 3, 4, 5];

/// Time for which leases are observed, in milliseconds. By then, one that was left alone after the fault is overdue.
const LEASE_MS: u64 = 10_000;
const LEASE_POLLS: u64 = 30;

/// Adds leases that are renewed, abandoned or revoked, one early fault, and a client that keeps asking every member about
/// them. The plan must have no faults yet.
pub(in crate::fuzz) fn add_leases(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let cluster = &mut builder.plan.cluster;
    (cluster.members, cluster.heartbeat_ms, cluster.election_ms) = (3, 100, 500);
    let (at_ms, for_ms) = (rng.between(700, 1_400), rng.between(20, 200));
    if rng.chance(0.7) {
        let member = rng.one_of(&[1, 2, 3]);
        let member = match rng.chance(0.5) {
            true => LEADER,
            false => MemberSelector::One(member),
        };
        builder.add_fault(FaultKind::Kill { member }, at_ms, for_ms);
    }
    for lease in LEASES {
        let owner = builder.add_client("root", ANY_MEMBER, Vec::new());
        owner.steps.extend(lease_life(lease, rng));
    }
    let polls = (0..LEASE_POLLS).map(|_| {
        let (lease, keys) = (rng.one_of(&LEASES), rng.chance(0.7));
        let op = match rng.between(1, 5) {
            1 => range_get("k", "l", 0),
            2 => Op::Leases {},
            _ => Op::LeaseTimeToLive { lease, keys },
        };
        after(LEASE_MS / LEASE_POLLS, LEASE_MS / LEASE_POLLS, op)
    });
    let observer = builder.add_client("root", MemberSelector::Rotate(vec![1, 2, 3]), Vec::new());
    observer.steps.extend(polls);
}

fn lease_life(lease: i64, rng: &mut Rng) -> Vec<PlanStep> {
    let ttl = rng.between_i64(2, 3);
    let mut steps = vec![after(0, 100, Op::LeaseGrant { lease, ttl })];
    for number in 0..rng.between(0, 3) {
        // The keys are shared, so a put also moves a key from another lease, or detaches it.
        let put = Op::Put {
            key: format!("k{}", rng.between(1, 4)).into(),
            value: format!("{lease}-{number}").into(),
            prev_kv: false,
            lease: if rng.chance(0.8) { lease } else { 0 },
        };
        steps.push(after(0, 100, put));
    }
    let renewals = match rng.between(1, 4) {
        1 => LEASE_MS / 500,
        2 => rng.between(1, 4),
        3 => 0,
        _ => {
            steps.push(after(0, 300, Op::LeaseRevoke { lease }));
            0
        }
    };
    steps.extend((renewals > 0).then(|| repeated(Op::LeaseKeepAlive { lease }, renewals, 1_000)));
    steps
}
