//! Workloads in which clients compete for one lock or one election of etcd's Lock and Election services. In focused
//! plans, root also revokes the leases, keys and permissions of the waiting clients.

use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::ops::{grant_permission, grant_role};
use crate::fuzz::steps::{ANY_MEMBER, after, login_step, new_client};
use crate::plan::{ClientSpec, PlanStep};
use crate::rng::Rng;
use gatehouse_judge::record::{GrantKind, Op};
use gatehouse_judge::text::Text;

/// Probability that a broad plan (a generated test plan with many workloads) gets clients that compete for a lock or an
/// election.
const SEED_SHARE: f64 = 0.15;

/// Base of the lease IDs with which clients take the lock. A client's lease ID is this base plus the client's number.
/// The base is higher than the lease IDs that other workloads use.
const LEASE_ID_BASE: i64 = 100;

/// Timeouts from which the timeout of a Lock or Campaign call is chosen, in milliseconds. They differ so much that some
/// calls acquire the lock in time and other calls time out.
const ACQUIRE_TIMEOUTS_MS: [u64; 3] = [200, 1_000, 8_000];

/// Longest pause before a step, in milliseconds.
const PAUSE_MS: u64 = 400;

/// Probability that the competing clients of a generated plan use etcd's Election service (Campaign and Proclaim)
/// instead of its Lock service.
const ELECTION_SHARE: f64 = 0.4;

/// Probability that a client unlocks or resigns. Otherwise the lock is released when the client's lease expires.
const RELEASE_SHARE: f64 = 0.6;

/// In a random share of the plans, adds clients that compete for one lock or one election of etcd's Lock and Election
/// services. Some of the clients wait for their turn, some time out, and some let their leases expire.
pub(in crate::fuzz) fn add_broad(clients: &mut Vec<ClientSpec>, rng: &mut Rng) {
    if !rng.chance(SEED_SHARE) {
        return;
    }
    let is_election = rng.chance(ELECTION_SHARE);
    for number in 1..=rng.between(3, 6) {
        let lease = LEASE_ID_BASE + i64::try_from(number).expect("the client number fits in i64");
        clients.push(new_client(
            &format!("locker-{number}"),
            ANY_MEMBER,
            contender_steps(lease, is_election, rng),
        ));
    }
}

fn contender_steps(lease: i64, is_election: bool, rng: &mut Rng) -> Vec<PlanStep> {
    let ttl = rng.between_i64(2, 12);
    let mut steps = vec![
        login_step("root"),
        PlanStep::plain(Op::LeaseGrant { lease, ttl }),
    ];
    for _ in 0..rng.between(1, 2) {
        let timeout_ms = rng.one_of(&ACQUIRE_TIMEOUTS_MS);
        let value_for = |text: &str| format!("{lease} {text}");
        let values = is_election.then(|| ["wants to lead", "leads"].map(value_for));
        let mut ops = round_ops("lock", lease, values, 0);
        ops.truncate(ops.len() - usize::from(!rng.chance(RELEASE_SHARE)));
        let acquire = steps.len();
        steps.extend(ops.into_iter().map(|op| after(0, PAUSE_MS, op)));
        steps[acquire].when.timeout_ms = Some(timeout_ms);
    }
    steps
}

/// Returns the calls with which a client acquires and releases the lock or election called `name`.
///
/// - If `election_values` is `None`, the calls are Lock and Unlock.
/// - Otherwise they are Campaign (with the first value), Proclaim (with the second value) and Resign.
///
/// `elected` is used only by Resign, as the create revision of the leader key.
fn round_ops(
    name: &str,
    lease: i64,
    election_values: Option<[String; 2]>,
    elected: i64,
) -> Vec<Op> {
    let name = || Text::from(name);
    let Some([campaign, proclaim]) = election_values else {
        return vec![
            Op::Lock {
                name: name(),
                lease,
            },
            Op::Unlock {
                name: name(),
                lease,
            },
        ];
    };
    vec![
        Op::Campaign {
            name: name(),
            lease,
            value: campaign.into(),
        },
        Op::Proclaim {
            name: name(),
            lease,
            value: proclaim.into(),
            elected: 0,
        },
        Op::Resign {
            name: name(),
            lease,
            elected,
        },
    ]
}

/// Name of the lock or election that the clients compete for in a focused plan (a short generated test plan with one
/// workload). The role that gives access to the lock or election has the same name.
const NAME: &str = "queue";

/// The user and lease ID of each client that competes for the lock or election.
const WAITERS: [(&str, i64); 4] = [("alice", 1), ("bob", 2), ("boss", 3), ("boss", 4)];

/// Adds clients that wait for a lock, or for leadership of an election in etcd's Election service. Also adds a `root`
/// client that interferes with the waiting clients: it revokes their leases, deletes their keys and changes their
/// permissions.
pub(in crate::fuzz) fn add_focused(builder: &mut SingleFeaturePlanBuilder, rng: &mut Rng) {
    builder.add_setup_step(Op::RoleAdd { role: name() });
    builder.add_setup_step(grant_queue_permission(GrantKind::Readwrite));
    for user in ["alice", "bob"] {
        builder.add_setup_step(grant_role(user, NAME));
    }
    let is_election = rng.chance(0.5);
    for (user, lease) in WAITERS {
        builder.add_setup_step(Op::LeaseGrant { lease, ttl: 30 });
        let ops = (0..3)
            .flat_map(|round| acquire_and_release(is_election, lease, round, rng))
            .collect();
        let timeout_ms = builder.duration_ms * rng.between(1, 4) / 3;
        let waiter = builder.add_client(user, builder.random_member(rng), ops);
        waiter.retry = false;
        for step in &mut waiter.steps[1..] {
            step.when.timeout_ms = Some(timeout_ms);
        }
    }
    let ops = (0..rng.between(2, 8))
        .flat_map(|_| interference(rng))
        .collect();
    builder.add_client("root", builder.up_to_date_members(), ops);
    if is_election {
        let user = rng.one_of(&["boss", "alice", "dave"]);
        builder
            .add_client(
                user,
                builder.random_member(rng),
                vec![Op::Leader { name: name() }; 10],
            )
            .retry = false;
        let observe = Op::Observe {
            name: name(),
            for_ms: builder.duration_ms,
        };
        let user = rng.one_of(&["boss", "alice", "alice"]);
        builder.add_client(user, builder.random_member(rng), vec![observe]);
    }
}

/// Returns the calls with which a client acquires a lock and, in most cases, releases it again. If `is_election` is
/// set, the client uses etcd's Election service instead: it campaigns and, in most cases, resigns.
fn acquire_and_release(is_election: bool, lease: i64, round: u64, rng: &mut Rng) -> Vec<Op> {
    let value_for = |text: &str| format!("{lease} {text} {round}");
    let values = is_election.then(|| ["stands", "leads"].map(value_for));
    // Sometimes resign with the revision of a different leader key.
    let elected = i64::from(is_election && rng.chance(0.1));
    let mut ops = round_ops(NAME, lease, values, elected);
    // Sometimes send the first call twice, as a client does after a timeout.
    if rng.chance(0.3) {
        ops.insert(0, ops[0].clone());
    }
    ops.truncate(ops.len() - usize::from(rng.chance(0.15)));
    ops
}

fn interference(rng: &mut Rng) -> Vec<Op> {
    let (_, lease) = rng.one_of(&WAITERS);
    match rng.between(1, 4) {
        1 => vec![Op::LeaseRevoke { lease }, Op::LeaseGrant { lease, ttl: 30 }],
        2 => WAITERS
            .map(|(_, lease)| Op::Unlock {
                name: name(),
                lease,
            })
            .into(),
        _ => vec![
            grant_queue_permission(rng.one_of(&[GrantKind::Read, GrantKind::Write])),
            Op::Unlock {
                name: name(),
                lease,
            },
            grant_queue_permission(GrantKind::Readwrite),
        ],
    }
}

fn grant_queue_permission(kind: GrantKind) -> Op {
    grant_permission(NAME, kind, &format!("{NAME}/"), &format!("{NAME}0"))
}

fn name() -> Text {
    NAME.into()
}
