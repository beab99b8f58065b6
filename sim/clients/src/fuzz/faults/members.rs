//! Members that come and go in drawn plans, one at a time, so that the others remain a majority: a cluster grows by a voter or by a
//! learner that is promoted, a member leaves, or one that is dead is replaced. Somebody without the right tries the same.

use super::exactly;
use crate::chance::Rng;
use crate::fuzz::cast::login_as;
use crate::fuzz::profile::Profile;
use crate::plan::{
    Client, Cluster, Fault, FaultKind, FaultTime, MemberName, Members, Span, Step, When,
};
use gatehouse_judge::record::Op;

/// Share of the seeds in which members come or go.
fn seeds(profile: Profile) -> f64 {
    match profile {
        Profile::Default => 0.2,
        Profile::Auth | Profile::Jwt => 0.1,
        Profile::Disk => 0.3,
        // Its clients use the v2 API only, which cannot change the members.
        Profile::V2 => 0.0,
    }
}

/// How often each step is asked for: it is refused while members are away, or have not caught up.
const TRIES: u64 = 3;

/// Longest pause between two steps, milliseconds.
const PAUSE_MS_MAX: u64 = 800;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Grow,
    Shrink,
    Replace,
}

/// Adds who changes the members, and what strikes meanwhile; or leaves everything as it is. It comes last, so that the others
/// stay who they are.
pub(in crate::fuzz) fn add(
    profile: Profile,
    cluster: &mut Cluster,
    (clients, faults): (&mut Vec<Client>, &mut Vec<Fault>),
    rng: &mut Rng,
) {
    if !rng.chance(seeds(profile)) {
        return;
    }
    let kinds = match cluster.members {
        1 => &[Kind::Grow][..],
        _ => &[Kind::Grow, Kind::Shrink, Kind::Replace, Kind::Replace],
    };
    let kind = *rng.pick(kinds).expect("not empty");
    // A majority must be left for good, whoever else leaves.
    faults.retain(|fault| !matches!(fault.kind, FaultKind::DiskRot { .. }));
    let mut steps = vec![login("root")];
    let old = rng.between(1, cluster.members);
    if kind == Kind::Replace {
        faults.push(death(old, rng));
    }
    if kind != Kind::Grow {
        steps.extend(tries(&Op::MemberRemove { old }, rng));
    }
    if kind != Kind::Shrink {
        cluster.spares = 1;
        let new = cluster.members + 1;
        let learner = rng.chance(0.5);
        let mut added = tries(&Op::MemberAdd { new, learner }, rng);
        let label = Some("newcomer".to_owned());
        added[0].when.label.clone_from(&label);
        steps.extend(added);
        faults.push(Fault {
            kind: FaultKind::Join { member: new },
            when: FaultTime {
                at_ms: exactly(rng.between(0, PAUSE_MS_MAX)),
                wait_for: label,
                ..FaultTime::default()
            },
        });
        if learner {
            steps.extend(tries(&Op::MemberPromote { new }, rng));
        }
    }
    clients.push(client("steward", steps));
    // Auth may be off just then: with one member dead, nobody else's removal would leave a majority.
    if kind != Kind::Replace && rng.chance(0.5) {
        clients.push(intruder(cluster, rng));
    }
}

/// The end of a member: it has no power any more, and what it stored may have rotted.
fn death(member: u64, rng: &mut Rng) -> Fault {
    let member = Members::One(member);
    let kind = if rng.chance(0.3) {
        FaultKind::DiskRot {
            member,
            bytes: 20,
            running: false,
        }
    } else {
        FaultKind::Kill { member }
    };
    Fault {
        kind,
        when: FaultTime {
            at_ms: exactly(rng.between(0, 2_000)),
            ..FaultTime::default()
        },
    }
}

/// Alice, who has no say in this.
fn intruder(cluster: &Cluster, rng: &mut Rng) -> Client {
    let mut steps = vec![login("alice")];
    for _ in 0..rng.between(1, 4) {
        let old = rng.between(1, cluster.members);
        steps.push(after(Op::MemberRemove { old }, rng));
    }
    client("intruder", steps)
}

/// The same step again and again. Once it is done, it is refused, which does no harm.
fn tries(op: &Op, rng: &mut Rng) -> Vec<Step> {
    (0..TRIES).map(|_| after(op.clone(), rng)).collect()
}

fn after(op: Op, rng: &mut Rng) -> Step {
    let when = When {
        after_ms: Some(Span {
            low: 0,
            high: rng.between(50, PAUSE_MS_MAX),
        }),
        ..When::default()
    };
    Step { op, when }
}

fn login(user: &str) -> Step {
    Step::plain(login_as(user))
}

fn client(name: &str, steps: Vec<Step>) -> Client {
    Client {
        name: name.to_owned(),
        certificate: None,
        member: Members::Named(MemberName::Any),
        retry: true,
        copies: None,
        steps,
    }
}
