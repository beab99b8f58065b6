//! Adds a membership change to some generated plans: a voter is added, a learner is added and promoted, a member is
//! removed, or a dead member is replaced. Only one member changes at a time, so that the others keep a quorum. A user
//! without permission also tries to remove members.

use super::exactly;
use crate::fuzz::cast::login_as;
use crate::fuzz::profile::Profile;
use crate::plan::{
    Client, Cluster, Fault, FaultKind, FaultTime, MemberRole, MemberSelector, Span, Step,
    StepOptions,
};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Returns the fraction of the seeds that have a membership change.
fn seed_share(profile: Profile) -> f64 {
    match profile {
        Profile::Default => 0.2,
        Profile::Auth | Profile::Jwt => 0.1,
        Profile::Disk => 0.3,
        // The clients of this profile use only the v2 API, which cannot change the membership.
        Profile::V2 => 0.0,
    }
}

/// Number of attempts at each change. A change is rejected while members are unreachable or lagging.
const ATTEMPTS: u64 = 3;

/// Longest pause between two steps, in milliseconds.
const PAUSE_MS_MAX: u64 = 800;

#[derive(Clone, Copy, PartialEq, Eq)]
enum MembershipChange {
    Grow,
    Shrink,
    Replace,
}

/// For some seeds, adds a client that changes the membership, and the faults that go with the change. The client is
/// appended, so that the other clients keep their numbers.
pub(in crate::fuzz) fn add(
    profile: Profile,
    cluster: &mut Cluster,
    (clients, faults): (&mut Vec<Client>, &mut Vec<Fault>),
    rng: &mut Rng,
) {
    if !rng.chance(seed_share(profile)) {
        return;
    }
    let kinds = match cluster.members {
        1 => &[MembershipChange::Grow][..],
        _ => &[
            MembershipChange::Grow,
            MembershipChange::Shrink,
            MembershipChange::Replace,
            MembershipChange::Replace,
        ],
    };
    let kind = *rng.pick(kinds).expect("not empty");
    // Remove disk corruption, because together with a removed member it could destroy the quorum permanently.
    faults.retain(|fault| !matches!(fault.kind, FaultKind::DiskRot { .. }));
    let mut steps = vec![login("root")];
    let old = rng.between(1, cluster.members);
    if kind == MembershipChange::Replace {
        faults.push(permanent_failure(old, rng));
    }
    if kind != MembershipChange::Grow {
        steps.extend(repeated_attempts(&Op::MemberRemove { old }, rng));
    }
    if kind != MembershipChange::Shrink {
        cluster.spares = 1;
        let new = cluster.members + 1;
        let learner = rng.chance(0.5);
        let mut added = repeated_attempts(&Op::MemberAdd { new, learner }, rng);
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
            steps.extend(repeated_attempts(&Op::MemberPromote { new }, rng));
        }
    }
    clients.push(client("steward", steps));
    // Skip this client if a member is dead. Its removals would succeed while auth is disabled, and destroy the quorum.
    if kind != MembershipChange::Replace && rng.chance(0.5) {
        clients.push(unauthorised_client(cluster, rng));
    }
}

/// Returns a fault that stops `member` permanently: a power loss, sometimes with disk corruption.
fn permanent_failure(member: u64, rng: &mut Rng) -> Fault {
    let member = MemberSelector::One(member);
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

/// Returns a client that tries to remove members as alice, who is not an admin.
fn unauthorised_client(cluster: &Cluster, rng: &mut Rng) -> Client {
    let mut steps = vec![login("alice")];
    for _ in 0..rng.between(1, 4) {
        let old = rng.between(1, cluster.members);
        steps.push(after(Op::MemberRemove { old }, rng));
    }
    client("intruder", steps)
}

/// Returns several attempts at `op`. Attempts after the first success are rejected, which is harmless.
fn repeated_attempts(op: &Op, rng: &mut Rng) -> Vec<Step> {
    (0..ATTEMPTS).map(|_| after(op.clone(), rng)).collect()
}

fn after(op: Op, rng: &mut Rng) -> Step {
    let when = StepOptions {
        after_ms: Some(Span {
            low: 0,
            high: rng.between(50, PAUSE_MS_MAX),
        }),
        ..StepOptions::default()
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
        member: MemberSelector::Named(MemberRole::Any),
        retry: true,
        copies: None,
        steps,
    }
}
