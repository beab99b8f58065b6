//! Workloads that change the membership.
//!
//! A broad plan adds a voter, adds a learner and promotes or removes it, removes a member, or replaces a dead member. A
//! user without permission also tries to remove members. Only one member changes at a time, so that the others keep a
//! quorum. In a focused plan, a member joins while another workload runs.

use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::profile::FuzzProfile;
use crate::fuzz::steps::{ANY_MEMBER, LEADER, after, exactly, login_step, new_client};
use crate::plan::{ClientSpec, ClusterSpec, Fault, FaultKind, FaultTime, MemberSelector, PlanStep};
use crate::rng::Rng;
use gatehouse_judge::record::Op;

/// Returns the probability that a plan generated for `profile` changes the cluster's membership.
fn seed_share(profile: FuzzProfile) -> f64 {
    match profile {
        FuzzProfile::Default => 0.2,
        FuzzProfile::Auth | FuzzProfile::Jwt => 0.1,
        FuzzProfile::Disk => 0.3,
        // The clients of this profile use only the v2 API, which cannot change the membership.
        FuzzProfile::V2 | FuzzProfile::Mirror | FuzzProfile::Greedy => 0.0,
    }
}

/// Number of times that a client attempts each membership change. One attempt is not enough, because the cluster
/// rejects the change while members are unreachable or lagging.
const ATTEMPTS: u64 = 3;

/// Longest pause between two steps, in milliseconds.
const PAUSE_MS_MAX: u64 = 800;

#[derive(Clone, Copy, PartialEq, Eq)]
enum MembershipChange {
    Grow,
    Shrink,
    Replace,
}

/// In a random share of the generated plans, adds a client that changes the cluster's membership. Also adds the faults
/// that the change needs, such as the start of the new member.
///
/// The client is appended to `clients`, so that the existing clients keep their positions, which seed their random
/// choices.
pub(in crate::fuzz) fn add_broad(
    profile: FuzzProfile,
    cluster: &mut ClusterSpec,
    (clients, faults): (&mut Vec<ClientSpec>, &mut Vec<Fault>),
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
    let kind = rng.one_of(kinds);
    // Remove disk corruption, because together with a removed member it could destroy the quorum permanently.
    faults.retain(|fault| !matches!(fault.kind, FaultKind::DiskRot { .. }));
    let mut steps = vec![login_step("root")];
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
            let promotion = repeated_attempts(&Op::MemberPromote { new }, rng);
            steps.extend(match rng.chance(0.3) {
                true => removal_while_down(new, faults, rng),
                false => promotion,
            });
        }
    }
    clients.push(client("steward", steps));
    // Skip this client if a member is dead. Its removals would succeed while auth is disabled, and destroy the quorum.
    if kind != MembershipChange::Replace && rng.chance(0.5) {
        clients.push(unauthorised_client(cluster, rng));
    }
}

/// Returns the steps that remove `member`, and adds a fault that stops it for a while before the first of them.
fn removal_while_down(member: u64, faults: &mut Vec<Fault>, rng: &mut Rng) -> Vec<PlanStep> {
    let label = Some("leaving".to_owned());
    let mut pause = after_random_pause(Op::AuthStatus {}, rng);
    pause.when.label.clone_from(&label);
    faults.push(Fault {
        kind: FaultKind::Kill {
            member: MemberSelector::One(member),
        },
        when: FaultTime {
            wait_for: label,
            for_ms: Some(exactly(rng.between(50, 2 * PAUSE_MS_MAX))),
            ..FaultTime::default()
        },
    });
    let removal = repeated_attempts(&Op::MemberRemove { old: member }, rng);
    std::iter::once(pause).chain(removal).collect()
}

/// Returns a fault that stops `member` permanently. The member loses power and never restarts. Sometimes its disk is
/// corrupted too.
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

/// Returns a client that logs in as the user `alice` and tries to remove members. That user is not an admin.
fn unauthorised_client(cluster: &ClusterSpec, rng: &mut Rng) -> ClientSpec {
    let mut steps = vec![login_step("alice")];
    for _ in 0..rng.between(1, 4) {
        let old = rng.between(1, cluster.members);
        steps.push(after_random_pause(Op::MemberRemove { old }, rng));
    }
    client("intruder", steps)
}

/// Returns `ATTEMPTS` steps that each send the membership change `op`. Once one step has succeeded, the cluster rejects
/// the remaining ones, which is harmless.
fn repeated_attempts(op: &Op, rng: &mut Rng) -> Vec<PlanStep> {
    (0..ATTEMPTS)
        .map(|_| after_random_pause(op.clone(), rng))
        .collect()
}

fn after_random_pause(op: Op, rng: &mut Rng) -> PlanStep {
    after(0, rng.between(50, PAUSE_MS_MAX), op)
}

fn client(name: &str, steps: Vec<PlanStep>) -> ClientSpec {
    ClientSpec {
        retry: true,
        ..new_client(name, ANY_MEMBER, steps)
    }
}

/// Makes a fourth member join the three-member cluster. In some plans, the new member restarts while it catches up.
pub(in crate::fuzz) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let (new, learner) = (4, rng.chance(0.5));
    let label = || Some("added".to_owned());
    builder.plan.cluster.spares = 1;
    let operator = builder.add_client("root", LEADER, Vec::new());
    let mut add = after(0, 300, Op::MemberAdd { new, learner });
    add.when.label = label();
    operator.steps.push(add);
    if learner && rng.chance(0.5) {
        operator
            .steps
            .push(after(300, 800, Op::MemberPromote { new }));
    }
    let at_ms = rng.between(0, 200);
    let joins = builder.add_fault(FaultKind::Join { member: new }, at_ms, 0);
    (joins.wait_for, joins.for_ms) = (label(), None);
    if rng.chance(0.4) {
        let kill = FaultKind::Kill {
            member: MemberSelector::One(new),
        };
        builder
            .add_fault(kill, at_ms + rng.between(20, 400), 20)
            .wait_for = label();
    }
    builder.starting_member = Some(new);
}

/// Adds a member, and promotes or removes it, with calls at any member. etcd accepts a new member only after the others
/// have been connected for 5 s.
pub(in crate::fuzz) fn add_late_join(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    let (new, learner, label) = (4, rng.chance(0.8), Some("added".to_owned()));
    let cluster = &mut builder.plan.cluster;
    (cluster.spares, cluster.heartbeat_ms, cluster.election_ms) = (1, 200, 1_000);
    builder.duration_ms = 6_000;
    let mut steps = vec![after(5_000, 5_200, Op::MemberAdd { new, learner })];
    steps[0].when.label.clone_from(&label);
    steps.extend(learner.then(|| after(800, 1_500, Op::MemberPromote { new })));
    steps.extend(
        rng.chance(0.3)
            .then(|| after(0, 500, Op::MemberRemove { old: new })),
    );
    let member = MemberSelector::One(rng.between(1, 3));
    builder
        .add_client("root", member, Vec::new())
        .steps
        .extend(steps);
    let joins = builder.add_fault(FaultKind::Join { member: new }, rng.between(0, 200), 0);
    (joins.wait_for, joins.for_ms) = (label, None);
}
