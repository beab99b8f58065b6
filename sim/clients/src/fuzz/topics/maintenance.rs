//! Maintenance workloads, sent by root and by callers without permission. In broad plans, clients transfer leadership,
//! defragment, compact, and list members and alarms. In focused plans, clients make calls that manage alarms and
//! learners, in random order.

use crate::fuzz::calls::requests::{RequestGenerator, lease_call};
use crate::fuzz::choices::WeightedChoices;
use crate::fuzz::focused_builder::{ANONYMOUS, SingleFeaturePlanBuilder};
use crate::fuzz::initial_state::USERS;
use crate::fuzz::steps::{ANY_MEMBER, LEADER, after_pause, login_step, new_client};
use crate::plan::{ClientSpec, ClusterSpec, MemberSelector, PlanStep, RandomRange};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Probability that a broad plan (a generated test plan with many workloads) gets clients that make maintenance calls.
const SEED_SHARE: f64 = 0.15;

/// Upper bounds on the pause between a client's calls, in milliseconds. Each client picks one of these bounds at
/// random.
const PAUSES_MS: [u64; 2] = [50, 800];

#[derive(Clone, Copy, Debug)]
enum MaintenanceCallKind {
    MemberList,
    Alarms,
    MoveLeader,
    Defragment,
    Compact,
}

const KIND_WEIGHTS: [(u64, MaintenanceCallKind); 5] = [
    (2, MaintenanceCallKind::MemberList),
    (2, MaintenanceCallKind::Alarms),
    (4, MaintenanceCallKind::MoveLeader),
    (1, MaintenanceCallKind::Defragment),
    (2, MaintenanceCallKind::Compact),
];

/// In a random share of the generated plans, adds clients that make maintenance calls.
///
/// They are appended to `clients`, so that the existing clients keep their positions, which seed their random choices.
pub(in crate::fuzz) fn add_broad(
    clients: &mut Vec<ClientSpec>,
    cluster: &ClusterSpec,
    rng: &mut Rng,
) {
    if !rng.chance(SEED_SHARE) {
        return;
    }
    let choices = WeightedChoices::random_subset(&KIND_WEIGHTS, rng);
    clients.push(client("caretaker", Some("root"), &choices, cluster, rng));
    for number in 1..=rng.between(1, 3) {
        let user = rng.chance(0.7).then(|| rng.one_of(&USERS));
        let name = format!("meddler-{number}");
        clients.push(client(&name, user, &choices, cluster, rng));
    }
}

/// Returns a client that makes random maintenance calls, chosen from `choices`. The client logs in as `user`, or is
/// anonymous if `user` is `None`.
fn client(
    name: &str,
    user: Option<&str>,
    choices: &WeightedChoices<MaintenanceCallKind>,
    cluster: &ClusterSpec,
    rng: &mut Rng,
) -> ClientSpec {
    let mut steps: Vec<PlanStep> = user.map(login_step).into_iter().collect();
    let pause = RandomRange {
        low: 0,
        high: rng.one_of(&PAUSES_MS),
    };
    for _ in 0..rng.between(2, 8) {
        let kind = choices.choose(rng);
        let mut step = after_pause(pause, op(kind, cluster, rng));
        // Only the leader can transfer leadership.
        step.when.member = matches!(kind, MaintenanceCallKind::MoveLeader).then_some(LEADER);
        steps.push(step);
    }
    ClientSpec {
        retry: user.is_some(),
        ..new_client(name, ANY_MEMBER, steps)
    }
}

fn op(kind: MaintenanceCallKind, cluster: &ClusterSpec, rng: &mut Rng) -> Op {
    match kind {
        MaintenanceCallKind::MemberList => Op::MemberList {
            serializable: false,
        },
        MaintenanceCallKind::Alarms => Op::Alarms {},
        MaintenanceCallKind::MoveLeader => Op::MoveLeader {
            to: rng.between(1, cluster.members),
        },
        MaintenanceCallKind::Defragment => Op::Defragment {},
        // A short plan reaches about 40 revisions.
        MaintenanceCallKind::Compact => Op::Compact {
            revision: rng.between_i64(1, 40),
        },
    }
}

/// Adds clients that make maintenance and membership calls to a plan with a single member. The clients add learners to
/// the cluster, but those learners never start. The single member therefore remains a quorum on its own.
pub(in crate::fuzz) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    builder.plan.cluster.spares = 2;
    let learner = |new| Op::MemberAdd { new, learner: true };
    let calls = [
        learner(2),
        learner(3),
        Op::MemberPromote { new: 3 },
        Op::MemberPromote { new: 2 },
        Op::MemberList {
            serializable: false,
        },
        Op::MoveLeader { to: 2 },
        Op::Defragment {},
        Op::Alarms {},
        Op::AlarmRaise { of: 1 },
        Op::AlarmDisarm { of: 1 },
    ];
    for user in ["root", "alice", ANONYMOUS] {
        let mut ops: Vec<Op> = (0..14).filter_map(|_| rng.pick(&calls).cloned()).collect();
        ops.extend([2, 2, 1].map(|old| Op::MemberRemove { old }));
        ops.push(Op::AlarmDisarm { of: 1 });
        let client = builder.add_client(user, MemberSelector::One(1), ops);
        client.retry = user == "root";
    }
    let mut requests = RequestGenerator::new(0.1, rng);
    let ops = (0..40).map(|_| match rng.between(1, 5) {
        1 => requests.put(rng),
        2 => RequestGenerator::delete(rng),
        3 => lease_call(rng),
        _ => requests.txn(1, rng),
    });
    builder.add_client("boss", MemberSelector::One(1), ops.collect());
}
