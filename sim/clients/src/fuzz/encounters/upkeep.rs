//! Adds maintenance calls: `root` transfers leadership, defragments, compacts, and lists members and alarms. Other
//! clients try the same calls with fewer permissions.

use crate::fuzz::cast::{USERS, login_as};
use crate::fuzz::menu::WeightedChoices;
use crate::plan::{Client, Cluster, MemberRole, MemberSelector, Span, Step, StepOptions};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Fraction of the seeds that have maintenance calls.
const SEED_SHARE: f64 = 0.15;

/// Choices for a client's longest pause, in milliseconds.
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

/// For some seeds, adds the maintenance clients. They are appended, so that the other clients keep their numbers.
pub(in crate::fuzz) fn add(clients: &mut Vec<Client>, cluster: &Cluster, rng: &mut Rng) {
    if !rng.chance(SEED_SHARE) {
        return;
    }
    let choices = WeightedChoices::random_subset(&KIND_WEIGHTS, rng);
    clients.push(client("caretaker", Some("root"), &choices, cluster, rng));
    for number in 1..=rng.between(1, 3) {
        let user = rng
            .chance(0.7)
            .then(|| *rng.pick(&USERS).expect("not empty"));
        let name = format!("meddler-{number}");
        clients.push(client(&name, user, &choices, cluster, rng));
    }
}

/// Returns a client that logs in as `user`, or is anonymous if `user` is `None`.
fn client(
    name: &str,
    user: Option<&str>,
    choices: &WeightedChoices<MaintenanceCallKind>,
    cluster: &Cluster,
    rng: &mut Rng,
) -> Client {
    let login = user.map(|user| Step::plain(login_as(user)));
    let mut steps: Vec<Step> = login.into_iter().collect();
    let pause = Span {
        low: 0,
        high: *rng.pick(&PAUSES_MS).expect("not empty"),
    };
    for _ in 0..rng.between(2, 8) {
        let kind = choices.choose(rng);
        steps.push(Step {
            op: op(kind, cluster, rng),
            when: StepOptions {
                after_ms: Some(pause),
                // Only the leader can transfer leadership.
                member: matches!(kind, MaintenanceCallKind::MoveLeader)
                    .then_some(MemberSelector::Named(MemberRole::Leader)),
                ..StepOptions::default()
            },
        });
    }
    Client {
        name: name.to_owned(),
        certificate: None,
        member: MemberSelector::Named(MemberRole::Any),
        retry: user.is_some(),
        copies: None,
        steps,
    }
}

fn op(kind: MaintenanceCallKind, cluster: &Cluster, rng: &mut Rng) -> Op {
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
            revision: i64::try_from(rng.between(1, 40)).expect("the revision fits in i64"),
        },
    }
}
