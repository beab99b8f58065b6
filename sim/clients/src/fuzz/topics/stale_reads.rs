//! Workloads that detect stale reads. Only focused plans have them.

use crate::fuzz::calls::mix::WorkloadCallKind::{
    AuthQuery, Get, Lease, PermissionChange, Put, Txn,
};
use crate::fuzz::calls::mix::WorkloadGenerator;
use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::ops::{add_user, login_as, plain_put, serializable_get};
use crate::fuzz::steps::{LEADER, after};
use crate::plan::{MemberRole, MemberSelector, PlanStep};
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
