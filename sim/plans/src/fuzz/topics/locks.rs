//! A workload in which clients compete for one lock or one election of etcd's Lock and Election services, while root
//! revokes the leases, keys and permissions of the waiting clients.

use crate::fuzz::focused_builder::SingleFeaturePlanBuilder;
use crate::fuzz::ops::{grant_permission, grant_role};
use crate::rng::Rng;
use gatehouse_judge::record::{GrantKind, Op};
use gatehouse_judge::text::Text;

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

/// Probability that the first waiter has a client certificate instead of a login. It is low because handshakes are slow.
const CERTIFICATE_SHARE: f64 = 0.15;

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
    let first_waiter = builder.plan.clients.len() - WAITERS.len();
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
    if rng.chance(CERTIFICATE_SHARE) {
        builder.plan.cluster.tls = true;
        let waiter = &mut builder.plan.clients[first_waiter];
        waiter.steps.remove(0);
        waiter.certificate = Some(WAITERS[0].0.to_owned());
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
