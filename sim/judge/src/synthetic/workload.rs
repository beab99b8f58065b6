//! Workload of the fake clients. Each user has one role, and each role has access to one part of the key space.

use super::cluster::FakeCluster;
use super::recorder::Recorder;
use crate::random::Rng;
use crate::record::{Compare, Grant, GrantKind, Op, Operand};
use crate::text::Text;

/// Number of concurrent clients.
pub(super) const CLIENTS: u64 = 64;

/// Number of roles, and of parts of the key space.
const PARTS: u64 = 16;

/// Number of keys in each part.
const KEYS: u64 = 32;

/// Returns the user name of a client. Client 0 is root.
pub(super) fn user(client: u64) -> Text {
    if client == 0 {
        return "root".into();
    }
    format!("u{client}").into()
}

fn role(part: u64) -> Text {
    format!("r{part}").into()
}

fn key(part: u64, number: u64) -> Text {
    format!("/p{part:02}/k{number:02}").into()
}

/// Returns the permission for one part of the key space.
fn grant(part: u64) -> Grant {
    Grant {
        kind: GrantKind::Readwrite,
        key: format!("/p{part:02}/").into(),
        range_end: format!("/p{part:02}0").into(),
    }
}

/// Returns a password that has not been used before.
fn password(recorder: &Recorder) -> Text {
    format!("p{}", recorder.calls).into()
}

/// Returns root's setup calls, which create the users and roles, enable auth and log in.
pub(super) fn set_up() -> Vec<Op> {
    let mut ops = Vec::new();
    for part in 0..PARTS {
        ops.push(Op::RoleAdd { role: role(part) });
        ops.push(Op::GrantPermission {
            role: role(part),
            grant: grant(part),
        });
    }
    for client in 0..CLIENTS {
        ops.push(Op::UserAdd {
            user: user(client),
            password: "first".into(),
        });
        let role = if client == 0 {
            "root".into()
        } else {
            role(client % PARTS)
        };
        ops.push(Op::GrantRole {
            user: user(client),
            role,
        });
    }
    ops.push(Op::AuthEnable {});
    ops.push(log_in(&user(0), "first"));
    ops
}

fn log_in(user: &Text, password: &str) -> Op {
    Op::Login {
        user: user.clone(),
        password: password.into(),
    }
}

/// Returns the next operation of a client with this user and token, and the token to send with it.
pub(super) fn next(
    user: &Text,
    token: Option<u64>,
    cluster: &FakeCluster,
    recorder: &Recorder,
    rng: &mut Rng,
) -> (Op, Option<u64>) {
    if token.is_none() || rng.chance_per_mille(15) {
        let known = cluster.model.accounts().user(user);
        let correct = known.map_or("none", |user| user.password.as_str());
        let password = if rng.chance(10) { "wrong" } else { correct };
        return (log_in(user, password), None);
    }
    // Only root may change users and roles. Like every client, it has one call in progress at a time.
    if user == "root" && rng.chance(60) {
        return (admin_op(recorder, rng), token);
    }
    let part = part(user, rng);
    (data_op(recorder, rng, part), token)
}

/// Chooses the part of the key space for a call: usually the part of the user's initial role.
fn part(user: &Text, rng: &mut Rng) -> u64 {
    let number = user.trim_start_matches('u').parse::<u64>();
    match number {
        Ok(number) if rng.chance(90) => number % PARTS,
        _ => rng.between(0, PARTS - 1),
    }
}

/// Returns a random admin call. Grants outnumber revocations, so that most calls stay allowed.
fn admin_op(recorder: &Recorder, rng: &mut Rng) -> Op {
    let number = rng.between(1, CLIENTS - 1);
    let part = number % PARTS;
    match rng.between(0, 39) {
        0 => Op::UserDelete { user: user(number) },
        1..=4 => Op::UserAdd {
            user: user(number),
            password: password(recorder),
        },
        5..=10 => Op::ChangePassword {
            user: user(number),
            password: password(recorder),
        },
        11 => Op::RevokeRole {
            user: user(number),
            role: role(part),
        },
        12..=23 => Op::GrantRole {
            user: user(number),
            role: role(part),
        },
        24 => Op::RevokePermission {
            role: role(part),
            key: grant(part).key,
            range_end: grant(part).range_end,
        },
        25..=34 => Op::GrantPermission {
            role: role(part),
            grant: grant(part),
        },
        35..=36 => Op::RoleGet { role: role(part) },
        37..=38 => Op::UserGet { user: user(number) },
        _ => Op::UserList {},
    }
}

fn data_op(recorder: &Recorder, rng: &mut Rng, part: u64) -> Op {
    let key = key(part, rng.between(0, KEYS - 1));
    let value: Text = format!("v{}", recorder.calls).into();
    match rng.between(0, 99) {
        0..=4 => Op::Delete {
            key,
            range_end: "".into(),
            prev_kv: rng.chance(50),
        },
        5..=9 => Op::Txn {
            compare: vec![Compare {
                key: key.clone(),
                equals: Operand::Version(0),
            }],
            success: vec![put(key.clone(), value, false), get(key.clone(), "", false)],
            failure: vec![get(key, "", false)],
        },
        10..=49 => put(key, value, rng.chance(10)),
        50..=51 => get(grant(part).key, &grant(part).range_end, false),
        52..=61 => get(key, "", true),
        _ => get(key, "", false),
    }
}

fn put(key: Text, value: Text, prev_kv: bool) -> Op {
    Op::Put {
        key,
        value,
        prev_kv,
        lease: 0,
    }
}

fn get(key: Text, range_end: &str, serializable: bool) -> Op {
    Op::Get {
        key,
        range_end: range_end.into(),
        serializable,
        limit: if range_end.is_empty() { 0 } else { 4 },
        revision: 0,
        count_only: false,
        in_parts: false,
    }
}

/// Returns whether the operation is served without a log entry.
pub(super) fn is_read(op: &Op) -> bool {
    matches!(
        op,
        Op::Get { .. } | Op::UserGet { .. } | Op::UserList {} | Op::RoleGet { .. }
    )
}
