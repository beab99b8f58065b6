//! Generates users who wait for a lock or an election while root revokes their leases, deletes their keys and changes
//! their permissions.

use super::stage::FocusedPlanBuilder;
use crate::rng::Rng;
use gatehouse_judge::record::{Grant, GrantKind, Op};
use gatehouse_judge::text::Text;

/// Name of the lock or election, and of the role that may use it.
const NAME: &str = "queue";

/// The user and lease ID of each waiting client.
const WAITERS: [(&str, i64); 4] = [("alice", 1), ("bob", 2), ("boss", 3), ("boss", 4)];

pub(super) fn add(builder: &mut FocusedPlanBuilder, rng: &mut Rng) {
    builder.add_setup_step(Op::RoleAdd { role: name() });
    builder.add_setup_step(grant_permission(GrantKind::Readwrite));
    for user in ["alice", "bob"] {
        builder.add_setup_step(Op::GrantRole {
            user: user.into(),
            role: name(),
        });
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

/// Returns one round of calls that acquire the lock or leadership, use it, and usually release it.
fn acquire_and_release(is_election: bool, lease: i64, round: u64, rng: &mut Rng) -> Vec<Op> {
    let value_for = |text: &str| Text::from(format!("{lease} {text} {round}"));
    let mut ops = if is_election {
        vec![
            Op::Campaign {
                name: name(),
                lease,
                value: value_for("stands"),
            },
            Op::Proclaim {
                name: name(),
                lease,
                value: value_for("leads"),
                elected: 0,
            },
            // Sometimes resign with the revision of a different leader key.
            Op::Resign {
                name: name(),
                lease,
                elected: i64::from(rng.chance(0.1)),
            },
        ]
    } else {
        vec![
            Op::Lock {
                name: name(),
                lease,
            },
            Op::Unlock {
                name: name(),
                lease,
            },
        ]
    };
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
            grant_permission(rng.one_of(&[GrantKind::Read, GrantKind::Write])),
            Op::Unlock {
                name: name(),
                lease,
            },
            grant_permission(GrantKind::Readwrite),
        ],
    }
}

fn grant_permission(kind: GrantKind) -> Op {
    let (key, range_end) = (format!("{NAME}/").into(), format!("{NAME}0").into());
    Op::GrantPermission {
        role: name(),
        grant: Grant {
            kind,
            key,
            range_end,
        },
    }
}

fn name() -> Text {
    NAME.into()
}
