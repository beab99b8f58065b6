//! Adds maintenance calls: `root` transfers leadership, defragments, compacts, and lists members and alarms. Other
//! clients try the same calls with fewer permissions.

use crate::chance::Rng;
use crate::fuzz::cast::{USERS, login_as};
use crate::fuzz::menu::Menu;
use crate::plan::{Client, Cluster, MemberName, Members, Span, Step, When};
use gatehouse_judge::record::Op;

/// Fraction of the seeds that have maintenance calls.
const SEEDS: f64 = 0.15;

/// Choices for a client's longest pause, in milliseconds.
const PAUSES_MS: [u64; 2] = [50, 800];

#[derive(Clone, Copy, Debug)]
enum Kind {
    MemberList,
    Alarms,
    MoveLeader,
    Defragment,
    Compact,
}

const KINDS: [(u64, Kind); 5] = [
    (2, Kind::MemberList),
    (2, Kind::Alarms),
    (4, Kind::MoveLeader),
    (1, Kind::Defragment),
    (2, Kind::Compact),
];

/// For some seeds, adds the maintenance clients. They are appended, so that the other clients keep their numbers.
pub(in crate::fuzz) fn add(clients: &mut Vec<Client>, cluster: &Cluster, rng: &mut Rng) {
    if !rng.chance(SEEDS) {
        return;
    }
    let menu = Menu::some_of(&KINDS, rng);
    clients.push(client("caretaker", Some("root"), &menu, cluster, rng));
    for number in 1..=rng.between(1, 3) {
        let user = rng
            .chance(0.7)
            .then(|| *rng.pick(&USERS).expect("not empty"));
        let name = format!("meddler-{number}");
        clients.push(client(&name, user, &menu, cluster, rng));
    }
}

/// Returns a client that logs in as `user`, or is anonymous if `user` is `None`.
fn client(
    name: &str,
    user: Option<&str>,
    menu: &Menu<Kind>,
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
        let kind = menu.draw(rng);
        steps.push(Step {
            op: op(kind, cluster, rng),
            when: When {
                after_ms: Some(pause),
                // Only the leader can transfer leadership.
                member: matches!(kind, Kind::MoveLeader)
                    .then_some(Members::Named(MemberName::Leader)),
                ..When::default()
            },
        });
    }
    Client {
        name: name.to_owned(),
        certificate: None,
        member: Members::Named(MemberName::Any),
        retry: user.is_some(),
        copies: None,
        steps,
    }
}

fn op(kind: Kind, cluster: &Cluster, rng: &mut Rng) -> Op {
    match kind {
        Kind::MemberList => Op::MemberList {
            serializable: false,
        },
        Kind::Alarms => Op::Alarms {},
        Kind::MoveLeader => Op::MoveLeader {
            to: rng.between(1, cluster.members),
        },
        Kind::Defragment => Op::Defragment {},
        // A short plan reaches about 40 revisions.
        Kind::Compact => Op::Compact {
            revision: i64::try_from(rng.between(1, 40)).expect("small"),
        },
    }
}
