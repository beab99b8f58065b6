//! Workloads that detect stale reads. Only focused plans have them.

use crate::fuzz::calls::mix::WorkloadCallKind::{
    AuthQuery, Get, Lease, PermissionChange, Put, Txn,
};
use crate::fuzz::calls::mix::WorkloadGenerator;
use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::initial_state::{ALICES_ROLE, KEYS};
use crate::fuzz::ops::{
    add_user, grant_role, login_as, plain_delete, plain_get, plain_put, plain_txn, range_get,
    revoke_role, serializable_get,
};
use crate::fuzz::steps::{LEADER, after, repeated};
use crate::plan::{MemberRole, MemberSelector, PlanStep, RandomRange};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Adds clients that detect stale reads. They send reads of every kind shortly after other clients have written through
/// other members.
pub(in crate::fuzz) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let mut workload = WorkloadGenerator::new(0.0, rng);
    for _ in 0..2 {
        workload.add(
            builder,
            "root",
            14,
            &[(10, Put), (1, PermissionChange)],
            rng,
        );
    }
    for _ in 0..3 {
        let mix = [(5, Get), (2, Txn), (3, AuthQuery), (2, Lease), (1, Put)];
        workload.add(builder, "boss", 14, &mix, rng);
    }
}

const ROUNDS: u64 = 5;

/// Adds a client that makes a change through one member. The client then immediately calls another member, whose
/// response must reflect the change.
pub(in crate::fuzz) fn add_dependent_calls(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let lagging_member = builder.lagging_member.map_or(
        MemberSelector::Named(MemberRole::Follower),
        MemberSelector::One,
    );
    let pause = builder.duration_ms / ROUNDS;
    let client = builder.add_client("root", LEADER, Vec::new());
    for round in 0..ROUNDS {
        let (changes, dependent_call) = generate_round(round, rng);
        let mut changes = changes.into_iter();
        client
            .steps
            .extend(changes.next().map(|first| after(0, pause, first)));
        client.steps.extend(changes.map(PlanStep::plain));
        let mut step = PlanStep::plain(dependent_call);
        step.when.member = Some(lagging_member.clone());
        // Store the login in another session, so that the client keeps root's token.
        step.when.session = matches!(step.op, Op::Login { .. }).then(|| "other".to_owned());
        client.steps.push(step);
    }
}

/// Generates one test for a stale read. Returns the calls that change the cluster's state, and one later call that must
/// see those changes.
fn generate_round(round: u64, rng: &mut Rng) -> (Vec<Op>, Op) {
    let name = format!("new-{round}");
    let text = || name.as_str().into();
    let role = Op::RoleAdd { role: text() };
    let user = add_user(&name);
    let lease = 20 + round.cast_signed();
    let grant = Op::LeaseGrant { lease, ttl: 60 };
    match rng.between(1, 10) {
        1 | 2 => (vec![role, login_as("root")], plain_put("d", &name)),
        3 => (vec![role, login_as("root")], serializable_get("d")),
        4 => (vec![role], Op::RoleGet { role: text() }),
        5 => (vec![role], Op::AuthStatus {}),
        6 => (vec![user], login_as(&name)),
        7 => (vec![user], Op::UserList {}),
        8 => (vec![grant], Op::LeaseTimeToLive { lease, keys: true }),
        9 => (vec![grant], Op::LeaseKeepAlive { lease }),
        _ => (vec![grant], Op::Leases {}),
    }
}

/// Adds clients that each make a change at one member and then look for it at the lagging one, however long that takes. Some members
/// also serve reads without a pause.
pub(in crate::fuzz) fn add_reads_after_writes(
    builder: &mut SingleFeaturePlanBuilder,
    rng: &mut Rng,
) {
    let (members, duration_ms) = (builder.plan.cluster.members, builder.duration_ms);
    let lagging = builder.lagging_member.unwrap_or(1);
    for member in 1..=members {
        if rng.chance(if member == lagging { 0.1 } else { 0.9 }) {
            let reader = builder.add_client("root", MemberSelector::One(member), Vec::new());
            reader.copies = Some(rng.between(2, 3));
            reader.steps.push(repeated(plain_get("a"), 10, 0));
        }
    }
    for round in 0..rng.between(3, 5) {
        let (changes, dependent_call) = match rng.chance(0.3) {
            true => generate_round(round, rng),
            false => key_round(round, rng),
        };
        let mut steps = Vec::from_iter(changes.into_iter().map(PlanStep::plain));
        for step in &mut steps {
            step.when.member = Some(builder.up_to_date_members());
        }
        let (low, high) = (duration_ms * 2 / 3, duration_ms);
        steps[0].when.after_ms = Some(RandomRange { low, high });
        let mut last = PlanStep::plain(dependent_call);
        last.when.timeout_ms = Some(2 * duration_ms);
        let client = builder.add_client("root", MemberSelector::One(lagging), Vec::new());
        // The first call opens the connection before the faults begin.
        client.steps.push(PlanStep::plain(Op::Status {}));
        client.steps.extend(steps.into_iter().chain([last]));
    }
}

/// Like [`generate_round`], for the key-value calls.
fn key_round(round: u64, rng: &mut Rng) -> (Vec<Op>, Op) {
    let key = rng.one_of(&KEYS);
    let put = plain_put(key, &format!("v{round}"));
    let changes = match rng.between(1, 3) {
        1 => vec![put],
        2 => vec![plain_txn(vec![put])],
        _ => vec![put, plain_delete(key)],
    };
    let read = match rng.between(1, 3) {
        1 => plain_get(key),
        2 => plain_txn(vec![plain_get(key)]),
        _ => range_get("a", "z", 0),
    };
    (changes, read)
}

/// Adds clients that use a key all the time, and an administrator who changes it whenever they have lost their role.
pub(in crate::fuzz) fn add_writes_after_revocations(
    builder: &mut SingleFeaturePlanBuilder,
    rng: &mut Rng,
) {
    let mut requests = WorkloadGenerator::new(0.0, rng).requests;
    let admin = builder.add_client("root", LEADER, Vec::new());
    for round in 0..3 {
        admin.steps.extend([
            after(60, 120, revoke_role("alice", ALICES_ROLE)),
            PlanStep::plain(plain_put("a", &format!("secret-{round}"))),
            after(250, 350, plain_put("a", &format!("public-{round}"))),
            PlanStep::plain(grant_role("alice", ALICES_ROLE)),
        ]);
    }
    for op in [
        plain_get("a"),
        requests.single_access("a", "", rng),
        requests.single_access("a", "b", rng),
    ] {
        let user = builder.add_client("alice", builder.random_member(rng), Vec::new());
        user.steps.push(repeated(op, 24, 70));
    }
}
