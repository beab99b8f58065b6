//! Generates users who wait for a lock or an election while root revokes their leases, deletes their keys and changes
//! their permissions.

use super::stage::Stage;
use crate::chance::Rng;
use gatehouse_judge::record::{Grant, GrantKind, Op};
use gatehouse_judge::text::Text;

/// Name of the lock or election, and of the role that may use it.
const NAME: &str = "queue";

/// The user and lease ID of each waiting client.
const WAITERS: [(&str, i64); 4] = [("alice", 1), ("bob", 2), ("boss", 3), ("boss", 4)];

pub(super) fn add(stage: &mut Stage, rng: &mut Rng) {
    stage.prepare(Op::RoleAdd { role: name() });
    stage.prepare(permit(GrantKind::Readwrite));
    for user in ["alice", "bob"] {
        stage.prepare(Op::GrantRole {
            user: user.into(),
            role: name(),
        });
    }
    let is_election = rng.chance(0.5);
    for (user, lease) in WAITERS {
        stage.prepare(Op::LeaseGrant { lease, ttl: 30 });
        let ops = (0..3)
            .flat_map(|round| turn(is_election, lease, round, rng))
            .collect();
        let patience = stage.lasts_ms * rng.between(1, 4) / 3;
        let waiter = stage.client(user, stage.somewhere(rng), ops);
        waiter.retry = false;
        for step in &mut waiter.steps[1..] {
            step.when.timeout_ms = Some(patience);
        }
    }
    let ops = (0..rng.between(2, 8))
        .flat_map(|_| interference(rng))
        .collect();
    stage.client("root", stage.ahead(), ops);
    if is_election {
        let user = rng.one_of(&["boss", "alice", "dave"]);
        stage
            .client(
                user,
                stage.somewhere(rng),
                vec![Op::Leader { name: name() }; 10],
            )
            .retry = false;
        let observe = Op::Observe {
            name: name(),
            for_ms: stage.lasts_ms,
        };
        let user = rng.one_of(&["boss", "alice", "alice"]);
        stage.client(user, stage.somewhere(rng), vec![observe]);
    }
}

/// Returns one round of calls that acquire the lock or leadership, use it, and usually release it.
fn turn(is_election: bool, lease: i64, round: u64, rng: &mut Rng) -> Vec<Op> {
    let says = |what: &str| Text::from(format!("{lease} {what} {round}"));
    let mut ops = if is_election {
        vec![
            Op::Campaign {
                name: name(),
                lease,
                value: says("stands"),
            },
            Op::Proclaim {
                name: name(),
                lease,
                value: says("leads"),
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
            permit(rng.one_of(&[GrantKind::Read, GrantKind::Write])),
            Op::Unlock {
                name: name(),
                lease,
            },
            permit(GrantKind::Readwrite),
        ],
    }
}

fn permit(kind: GrantKind) -> Op {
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
